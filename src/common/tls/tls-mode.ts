import type { ClientTls } from './tls-files.ts';

/**
 * The steps from plaintext to TLS. With `allow` and `prefer`, all ports accept both. A server connects to its
 * peers in plaintext with `allow`, and otherwise with TLS. See docs/adr/0038-tls-modes.md.
 */
export const tlsModes = ['allow', 'prefer', 'require'] as const;
export type TlsMode = (typeof tlsModes)[number];

export interface TlsSettings extends ClientTls {
  /** Default: `require`. */
  readonly mode?: TlsMode;
}

/** Returns `tls` if outgoing connections use it, or null if they use plaintext. */
export const outgoingTls = <T extends { readonly mode: TlsMode }>(tls: T | null): T | null =>
  tls?.mode === 'allow' ? null : tls;

/**
 * Whether a connection that starts with these bytes uses TLS, or null if more bytes are needed. A handshake
 * record starts with 22 and a version from 3.1 to 3.4, and none of our protocols does. The third byte matters
 * on the peer port, where the first two could be the length of a hello.
 */
export function startsTls([type, major, minor]: Uint8Array): boolean | null {
  if ((type ?? 22) !== 22 || (major ?? 3) !== 3) return false;
  return minor === undefined ? null : minor >= 1 && minor <= 4;
}
