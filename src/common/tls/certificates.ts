/** Reads parsed certificates. This file does not load the TLS module. */
import { X509Certificate } from 'node:crypto';
import { isIPv6 } from 'node:net';

/** The common name of a CA from `kvraft init --secure` starts with this. */
export const GENERATED_CA_NAME = 'kvraft CA';

/** The wall-clock time of a certificate's `validFrom` or `validTo`. */
// oxlint-disable-next-line no-restricted-globals -- reads a date, and not the time
export const timeOf = (date: string): number => Date.parse(date);

/** Matches a PEM certificate, even a truncated one. */
const PEM_CERTIFICATE = /-----BEGIN (?:\w+ )?CERTIFICATE-----[^-]*(?:-----END (?:\w+ )?CERTIFICATE-----)?/g;

/** Throws if there is none, or a truncated one. */
export const certificatesIn = (pem: Buffer | string): X509Certificate[] =>
  (pem.toString('latin1').match(PEM_CERTIFICATE) ?? ['']).map((text) => new X509Certificate(text));

export const isIssuedBy = (certificate: X509Certificate, authority: X509Certificate): boolean =>
  certificate.checkIssued(authority) && certificate.verify(authority.publicKey);

/** The host names and addresses for which a certificate is valid. */
export const hostsOf = ({ subjectAltName = '' }: Pick<X509Certificate, 'subjectAltName'>): string[] =>
  Array.from(subjectAltName.matchAll(/(?:DNS|IP Address):([^,]+)/g), ([, host = '']) =>
    // Certificates spell IPv6 addresses in full.
    isIPv6(host) ? new URL(`http://[${host}]`).hostname.slice(1, -1) : host,
  );
