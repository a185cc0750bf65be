import type { ClientConnection, ConnectionStream } from './client-connection.ts';
import type { Peer } from '../service/access/peer.ts';
import type { Http1Options } from './http1/http1-server.ts';

/** What a connection is told of by its stream. */
export type StreamHandler = Pick<ClientConnection, 'received' | 'requested' | 'ended' | 'drained'>;

/** The connection of a client who has come in. */
export interface ClientStream extends ConnectionStream {
  readonly peer: Peer;
  /** Tells the handler of everything from now on, and calls `closed` last. To be called in the turn in which the stream came. */
  serve(handler: StreamHandler, closed: () => void): void;
}

/** Whether a client was admitted. */
export type Accept = (stream: ClientStream) => boolean;

/** Where clients connect. */
export interface ClientPort {
  /** Where it listens, while it does. */
  readonly port: number;
  /** Resolves once clients can connect. Rejects with INVALID_CONFIG if the port cannot be had. */
  open(accept: Accept): Promise<void>;
  /** Takes no new connections, and calls back when the others have ended. */
  close(closed: () => void): void;
}

/** What a port is opened with. */
export interface ClientPortOptions {
  /** 0: any free one. */
  readonly port: number;
  /** The address or name of this machine to listen at; null: all of them. */
  readonly host: string | null;
  /** What clients who speak TLS may be told that is spoken here. */
  readonly alpn?: readonly string[];
  /** Clients may speak HTTP/1.1: their streams bring requests then, and of the other methods only `end` and `destroy` count. */
  readonly http1?: Http1Options;
}
