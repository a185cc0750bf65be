/*
 * Translates the error codes of Node.js and the messages of OpenSSL into messages that say what to do. "The
 * peer" is the other end of the connection, whether it is the client or the server.
 */

const notTrusted =
  "the peer's certificate is not from a trusted CA: check the local CA file and the peer's certificate file";
const notTls =
  'the peer does not use TLS: configure "tls" on both ends, or change tls.mode one step at a time';
const otherUse =
  "the peer's certificate has the wrong purpose: its extendedKeyUsage must allow serverAuth, and clientAuth for outgoing connections";
const notTaken =
  "the peer rejected the local certificate: check the local certificate file and the peer's CA file";

/** Permanent errors, which a retry does not fix. */
const faults: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: "the peer's certificate has expired: renew it",
  CERT_NOT_YET_VALID: "the peer's certificate is not valid yet: compare the clocks of both machines",
  DEPTH_ZERO_SELF_SIGNED_CERT: notTrusted,
  SELF_SIGNED_CERT_IN_CHAIN: notTrusted,
  UNABLE_TO_GET_ISSUER_CERT: notTrusted,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: notTrusted,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: notTrusted,
  CERT_SIGNATURE_FAILURE: notTrusted,
  INVALID_PURPOSE: otherUse,
  ERR_SSL_WRONG_VERSION_NUMBER: notTls,
  ERR_SSL_PACKET_LENGTH_TOO_LONG: notTls,
  ERR_SSL_HTTP_REQUEST: notTls,
  ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE:
    'the peer presented no certificate: configure a certificate and its key on the peer',
  ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED:
    'the peer requires a client certificate: configure one, and its key',
  ERR_SSL_TLSV1_ALERT_UNKNOWN_CA: notTaken,
  ERR_SSL_SSLV3_ALERT_BAD_CERTIFICATE: notTaken,
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_EXPIRED: notTaken,
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_UNKNOWN: notTaken,
};

/** The error for a certificate that does not match the requested host. */
interface NameError extends Error {
  readonly host: string;
  readonly cert: { readonly subjectaltname?: string };
}

/** Extracts the reason from a verbose OpenSSL message. */
const opensslReason = (error: Error): string | undefined =>
  /:SSL routines:[^:]*:([^:]+):/.exec(error.message)?.[1];

/**
 * Returns the error code. Node reports TLS errors during a write only as `EPROTO`, so derive a code from the message.
 */
function codeOf(error: Error): string {
  const code = 'code' in error ? String(error.code) : '';
  return code === 'EPROTO' ? `ERR_SSL_${opensslReason(error)?.toUpperCase().replaceAll(' ', '_')}` : code;
}

/** Describes a permanent TLS error. Returns null for other errors, such as network failures, which may be temporary. */
export function tlsFault(error: unknown): string | null {
  if (!(error instanceof Error)) return null;
  const code = codeOf(error);
  if (code !== 'ERR_TLS_CERT_ALTNAME_INVALID') return faults[code] ?? null;
  const { host, cert } = error as NameError;
  const names = cert.subjectaltname ?? 'no host';
  return `the peer's certificate is for ${names}, not for ${host}: issue one with that host in its subjectAltName`;
}

/** Replaces an error's message with a readable one. Keeps its code, or sets the one derived by `codeOf`. */
export function explainFault(error: Error): void {
  const reason = opensslReason(error);
  const message = tlsFault(error) ?? (reason === undefined ? error.message : `TLS failed: ${reason}`);
  const code = codeOf(error);
  Object.assign(error, { message, ...(code !== '' && { code }) });
}

/** Describes a certificate verification error, for which Node.js provides only a code. */
export const certificateFault = (code: string): string =>
  faults[code] ?? `the peer's certificate was rejected: ${code}`;

/** Messages for a server that closed the connection without sending any data. */
export const silenceFaults = {
  handshake:
    'the peer closed the connection during the TLS handshake: it has stopped, is at its connection limit or does not use TLS',
  secured:
    'the peer closed the connection after the TLS handshake: unless it is starting or stopping, the client certificate may be missing or untrusted',
} as const;

/** Whether a message, which may describe several connections, includes a TLS failure that a retry does not fix. */
export const namesTlsFault = (message: string): boolean =>
  [...Object.values(faults), silenceFaults.secured, "the peer's certificate is for "].some((fault) =>
    message.includes(fault),
  );
