/**
 * The messages of a connection over a message port. For flow control, the client acknowledges the bytes that
 * it has consumed, and the server limits how many unacknowledged bytes it posts. The client limits its own
 * requests.
 */
export type PortMessage =
  | { readonly type: 'opened' }
  | { readonly type: 'chunk'; readonly bytes: Uint8Array<ArrayBuffer> }
  | { readonly type: 'taken'; readonly bytes: number }
  /** The server ends the connection. No data follows. */
  | { readonly type: 'end' };

/**
 * Copies bytes for posting, because posting a view would clone its whole underlying buffer. The copy is then
 * cloned instead of transferred, because a detached buffer slows down all typed-array code in its thread (see
 * `LmdbWriter`).
 */
export const ownCopy = (bytes: Uint8Array): Uint8Array<ArrayBuffer> => new Uint8Array(bytes);
