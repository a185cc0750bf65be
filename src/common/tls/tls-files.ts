/** The paths of the PEM files for TLS. */
export interface TlsFiles {
  /** The certificates of the trusted CAs. Default: the CAs that Node.js trusts. */
  readonly ca?: string;
  /** The certificate to present to the peer, followed by those of any intermediate CAs. */
  readonly cert?: string;
  /** The private key of `cert`, without a passphrase. */
  readonly key?: string;
}

/** How a client uses TLS. */
export interface ClientTls extends TlsFiles {
  /** With `false`, any certificate that `ca` has signed is accepted for any server, as by Redis's replicas and `redis-cli`. */
  readonly checksHost?: boolean;
}
