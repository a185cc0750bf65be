import type { PortOptions } from '../../base/listening-port.ts';
import type { ClientConnection, ConnectionStream } from './client-connection.ts';
import type { Peer } from '../service/access/peer.ts';
import type { Http1Options } from './http1/http1-server.ts';

/** The events that a stream delivers to its connection. */
export type StreamHandler = Pick<ClientConnection, 'received' | 'requested' | 'ended' | 'drained'>;

/** The stream of an accepted client. */
export interface ClientStream extends ConnectionStream {
  readonly peer: Peer;
  /**
   * Starts delivering events to `handler`, and calls `closed` last. Must be called in the event-loop
   * iteration in which the stream was accepted.
   */
  serve(handler: StreamHandler, closed: () => void): void;
}

/** Handles a new stream. Returns true if the client was admitted. */
export type Accept = (stream: ClientStream) => boolean;

/** A port that accepts client connections. */
export interface ClientPort {
  /** The port number, while the port is open. */
  readonly port: number;
  /** Resolves once clients can connect. Rejects with INVALID_CONFIG if the port cannot be bound. */
  open(accept: Accept): Promise<void>;
  /** Stops accepting connections, and calls back when the existing ones have closed. */
  close(closed: () => void): void;
}

export interface ClientPortOptions extends Pick<PortOptions, 'ipv6Only' | 'path' | 'backlog'> {
  /** 0 selects any free port. */
  readonly port: number;
  /** The local address or host name to bind to, or null for all interfaces. */
  readonly host: string | null;
  /** The idle time before a TCP keep-alive probe, or 0 for no probes. */
  readonly keepAliveMs?: number;
  /** The protocols offered to TLS clients through ALPN. */
  readonly alpn?: readonly string[];
  /** The size of the writes that the TLS connections of a thread share. Without it, each gets the full size. */
  readonly tlsWriteBytes?: number | undefined;
  /**
   * Enables HTTP/1.1. The stream of an HTTP client delivers parsed requests, and only its `end` and `destroy`
   * methods apply.
   */
  readonly http1?: Http1Options;
}
