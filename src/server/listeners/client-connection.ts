import type { Guard } from '../../common/guard.ts';
import type { Peer } from '../service/access/peer.ts';
import type { AdmittedConnection } from './admission.ts';
import type { Http1Request } from './http1/http1-request.ts';

/** The transport of a connection, as its protocol logic uses it. No method calls back synchronously. */
export interface ConnectionStream {
  /** Absent if the peer is unknown. */
  readonly peer?: Peer;
  /** Absent if exceptions are not caught. */
  readonly guard?: Guard;
  /** Bytes that were written but not yet handed to the network. */
  readonly unsentBytes: number;
  write(bytes: Uint8Array): void;
  /** Stops delivering input until `resume`. */
  pause(): void;
  resume(): void;
  /** Closes the connection after flushing all output. No writes can follow. */
  end(): void;
  /** Closes the connection immediately. */
  destroy(): void;
}

/**
 * The protocol logic of one client connection, independent of sockets. Its listener registers it with
 * `Admission` and delivers its events.
 */
export interface ClientConnection extends AdmittedConnection {
  /** Called once the connection is admitted, before any input. `closed` will follow. */
  opened?(): void;
  /** Delivers a chunk of input. The connection takes ownership of the buffer. */
  received(chunk: Buffer): void;
  /** Replaces `received`, `ended` and `drained` for an HTTP/1.1 client (`ClientPortOptions.http1`). */
  requested?(request: Http1Request): void;
  /** Called when the client has half-closed: it sends nothing more, but may still read. */
  ended(): void;
  /** Called when some output was flushed. Not called for bytes that never counted as unsent. */
  drained(): void;
  /** Called when the connection has closed. */
  closed(): void;
  /** Called on shutdown: responds to the requests already received, then closes the connection. */
  stop(): void;
}
