import type { Clock } from '../base/clock.ts';
import { unguarded } from '../base/guard.ts';
import type { Logger } from '../base/logger.ts';
import type { Admission } from './admission.ts';
import type { ClientConnection } from './client-connection.ts';
import type { ClientPort, ClientPortOptions, ClientStream, StreamHandler } from './client-port.ts';
import { GuardedStream } from './guarded-stream.ts';
import type { Listener } from './listener.ts';
import { SocketPort } from './socket-port.ts';
import type { ClientThreads } from './threads/client-threads.ts';
import type { TlsEntrance } from './tls-acceptor.ts';

/** What the listener of every protocol is created with. */
export interface ListenerOptions extends ClientPortOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Shared by all listeners of the server. */
  readonly admission: Admission;
  /** Null: clients do not speak TLS. */
  readonly tls?: TlsEntrance | null;
  /** They hold the sockets; null: this thread does. */
  readonly threads?: ClientThreads | null;
}

/** A port of the threads for clients, if there are any, or else of this thread. Its streams are guarded. */
export function clientPort({ threads = null, tls = null, ...options }: ListenerOptions): ClientPort {
  const port = threads === null ? new SocketPort({ ...options, tls }) : threads.port(options);
  const { onException } = options.admission;
  return {
    get port() {
      return port.port;
    },
    open: (accept) => port.open((stream) => accept(new GuardedStream(stream, onException))),
    close: (closed) => port.close(closed),
  };
}

export interface SocketListenerOptions extends ListenerOptions {
  /** Makes the logic of a connection. */
  readonly connect: (stream: ClientStream) => ClientConnection;
  /** What a client is told that the server has no room for; its connection ends with it. */
  readonly refusal: Uint8Array;
}

/** How long connections may take to end when the server stops: a client that neither reads nor closes does not hold it up. */
export const stoppingMsMax = 1_000;

const nothing = (): void => undefined;
/** Of a client whose bytes mean nothing. */
export const deaf: StreamHandler = { received: nothing, ended: nothing, drained: nothing };

/** Serves clients on one port: decides who is admitted, and leaves what is said to the connections. */
export class SocketListener implements Listener {
  readonly #options: SocketListenerOptions;
  readonly #port: ClientPort;
  readonly #connections = new Map<ClientStream, ClientConnection>();
  /** Connections beyond the limit, which are told so and closed. */
  readonly #refused = new Set<ClientStream>();
  /** The port is free, and all sockets are closed. */
  #isClosed = false;
  #onClosed = nothing;

  constructor(options: SocketListenerOptions) {
    this.#options = options;
    this.#port = clientPort(options);
  }

  /** Connections of this listener. */
  get connections(): number {
    return this.#connections.size;
  }

  /** Where it listens, while it does. */
  get port(): number {
    return this.#port.port;
  }

  /** Resolves once clients can connect. Rejects with INVALID_CONFIG if the port cannot be had. */
  start(): Promise<void> {
    return this.#port.open((stream) => this.#accept(stream));
  }

  /**
   * Takes no new connections and requests, answers the requests that were received, and calls back when all
   * connections are closed: `stoppingMsMax` from now at the latest.
   */
  stop(done: () => void): void {
    const patience = this.#options.clock.setTimer(stoppingMsMax, () => {
      for (const stream of [...this.#connections.keys(), ...this.#refused]) stream.destroy();
    });
    this.#onClosed = () => {
      patience.cancel();
      done();
    };
    this.#port.close(() => {
      this.#isClosed = true;
      this.#checkClosed();
    });
    for (const [{ guard = unguarded }, connection] of this.#connections) guard.run(() => connection.stop());
  }

  #checkClosed(): void {
    if (!this.#isClosed || this.#connections.size > 0) return;
    this.#onClosed();
    this.#onClosed = nothing;
  }

  #accept(stream: ClientStream): boolean {
    const { guard = unguarded } = stream;
    const connection = this.#options.connect(stream);
    if (!this.#options.admission.join(connection, guard)) {
      this.#refuse(stream);
      return false;
    }
    this.#connections.set(stream, connection);
    stream.serve(connection, () => {
      this.#connections.delete(stream);
      this.#options.admission.leave(connection);
      guard.run(() => connection.closed());
      this.#checkClosed();
    });
    return true;
  }

  #refuse(stream: ClientStream): void {
    if (!this.#options.admission.refuse()) {
      stream.destroy();
      return;
    }
    this.#refused.add(stream);
    stream.serve(deaf, () => {
      this.#refused.delete(stream);
      this.#options.admission.dismiss();
    });
    stream.write(this.#options.refusal);
    stream.end();
  }
}
