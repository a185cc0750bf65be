import type { ServerAddress } from './address.ts';

/** A stream's event callbacks. They are never called synchronously from `dial` or a method of the stream. */
export interface StreamHandler {
  /** Called when the connection is established, before any data is received. */
  opened(): void;
  /** Called with received bytes. The handler takes ownership of the buffer. */
  received(chunk: Buffer): void;
  /**
   * The last callback: the connection has closed or could not be established. `error` is null if the server
   * closed it. `hasOthers` is true if the host has untried addresses, which the next attempt will use first.
   */
  closed(error: Error | null, hasOthers?: boolean): void;
}

/** A bidirectional byte stream to a server. */
export interface ClientStream {
  /** Bytes written before the connection is established are buffered. */
  write(bytes: Uint8Array): void;
  /** Closes the connection immediately. The `closed` callback follows. */
  close(): void;
}

/** Starts connecting. Failures are reported through `closed`, never thrown. */
export type Dial = (address: ServerAddress, handler: StreamHandler) => ClientStream;
