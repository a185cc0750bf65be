import type { Guard } from '../../base/guard.ts';

/** Who is at the other end of a connection. */
export interface Peer {
  /** Empty where there is none. */
  readonly address: string;
  /** The common name of the certificate that the client has shown; null: none that the server trusts. */
  readonly certificate: string | null;
  /** The program that the server is a part of: it may do everything, unless it says that it is somebody else. */
  readonly isOwner?: true;
  /** Of the connection; absent where exceptions are not caught. */
  readonly guard?: Guard;
}

export const UNKNOWN_PEER: Peer = { address: '', certificate: null };
