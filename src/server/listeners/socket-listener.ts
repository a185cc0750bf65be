import type { Clock, Timer } from '../../base/clock.ts';
import { unguarded } from '../../common/guard.ts';
import type { Logger } from '../../base/logger.ts';
import type { Peer } from '../service/access/peer.ts';
import type { Admission } from './admission.ts';
import type { ClientConnection } from './client-connection.ts';
import type { ClientPort, ClientPortOptions, ClientStream, StreamHandler } from './client-port.ts';
import { GuardedStream } from './guarded-stream.ts';
import type { Listener } from './listener.ts';
import { SocketPort } from './socket-port.ts';
import type { Divert } from './socket-stream.ts';
import type { ClientThreads } from './threads/client-threads.ts';
import type { TlsAcceptor } from './tls-acceptor.ts';

/** The options common to the listeners of all protocols. */
export interface ListenerOptions extends ClientPortOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Shared by all listeners of the server. */
  readonly admission: Admission;
  /** Null if clients do not use TLS. */
  readonly tls?: TlsAcceptor | null;
  /** The client threads that hold the sockets, or null if this thread holds them. */
  readonly threads?: ClientThreads | null;
  /** Provides the connections, instead of a new port. */
  readonly source?: ClientPort;
  /** Only without `threads`. */
  readonly divert?: Divert;
  /** Determines the user of a client that has not logged in, whatever its certificate says. */
  readonly identity?: Pick<Peer, 'certificate' | 'isLegacyPort' | 'redisRules'>;
  /** Returns false if the connection must be closed at once, whatever its protocol. */
  readonly admits?: ((peer: Peer) => boolean) | undefined;
  /** Returns the message with which to refuse a client, or null to accept it. Only a `SocketListener` calls it. */
  readonly screen?: (peer: Peer) => Uint8Array | null;
}

/** The writes to TLS connections, as a fraction of the memory for requests and replies. Each connection keeps a buffer of that size. */
const TLS_WRITE_PART = 1 / 8;

/** Creates a port on the client threads if there are any, and on this thread otherwise. Its streams are guarded. */
export function clientPort({
  threads = null,
  tls = null,
  identity,
  admits,
  source,
  ...options
}: ListenerOptions): ClientPort {
  const { onException, inFlightBytesMax } = options.admission;
  const portOptions = { ...options, tlsWriteBytes: TLS_WRITE_PART * inFlightBytesMax };
  const port = source ?? threads?.port(portOptions) ?? new SocketPort({ ...portOptions, tls });
  return {
    get port() {
      return port.port;
    },
    open: (accept) =>
      port.open((stream) => {
        if (admits?.(stream.peer) !== false)
          return accept(new GuardedStream(stream, onException, tls?.usage, identity));
        stream.destroy();
        return false;
      }),
    close: (closed) => port.close(closed),
  };
}

export interface SocketListenerOptions extends ListenerOptions {
  /** Creates the protocol logic for a connection. */
  readonly connect: (stream: ClientStream) => ClientConnection;
  /** The message sent to a client beyond the connection limit before its connection is closed. */
  readonly refusal: Uint8Array;
}

/** The grace period for connections on shutdown, so that a client that neither reads nor closes cannot block it. */
export const stoppingMsMax = 1_000;

const nothing = (): void => undefined;
/** A handler that ignores all input. */
export const ignoreInput: StreamHandler = { received: nothing, ended: nothing, drained: nothing };

/** Accepts clients on one port and enforces the connection limit. The connections implement the protocol. */
export class SocketListener implements Listener {
  readonly #options: SocketListenerOptions;
  readonly #port: ClientPort;
  readonly #connections = new Map<ClientStream, ClientConnection>();
  /** Connections beyond the limit, which are sent the refusal and closed. */
  readonly #refused = new Set<ClientStream>();
  /** True once the port is released and all sockets are closed. */
  #isClosed = false;
  #onClosed = nothing;
  /** Set while the listener is suspended. It destroys the connections that did not close in time. */
  #suspension: Timer | null = null;

  constructor(options: SocketListenerOptions) {
    this.#options = options;
    this.#port = clientPort(options);
  }

  get connections(): number {
    return this.#connections.size;
  }

  get port(): number {
    return this.#port.port;
  }

  start(): Promise<void> {
    return this.#port.open((stream) => this.#accept(stream));
  }

  /** See `Listener.stop`. Connections that are still open after `stoppingMsMax` are destroyed. */
  stop(done: () => void): void {
    this.#suspension?.cancel();
    const timer = this.#destroyLater();
    this.#onClosed = () => {
      timer.cancel();
      done();
    };
    this.#port.close(() => {
      this.#isClosed = true;
      this.#checkClosed();
    });
    this.#stopConnections();
  }

  suspend(isSuspended: boolean): void {
    if (isSuspended === (this.#suspension !== null)) return;
    this.#suspension?.cancel();
    this.#suspension = isSuspended ? this.#destroyLater() : null;
    if (isSuspended) this.#stopConnections();
  }

  #stopConnections(): void {
    for (const [{ guard = unguarded }, connection] of this.#connections) guard.run(() => connection.stop());
  }

  #destroyLater(): Timer {
    return this.#options.clock.setTimer(stoppingMsMax, () => {
      for (const stream of [...this.#connections.keys(), ...this.#refused]) stream.destroy();
    });
  }

  #checkClosed(): void {
    if (!this.#isClosed || this.#connections.size > 0) return;
    this.#onClosed();
    this.#onClosed = nothing;
  }

  #accept(stream: ClientStream): boolean {
    if (this.#suspension !== null) {
      stream.destroy();
      return false;
    }
    const denial = this.#options.screen?.(stream.peer) ?? null;
    if (denial !== null) {
      this.#refuse(stream, denial);
      return false;
    }
    const { guard = unguarded } = stream;
    const connection = this.#options.connect(stream);
    if (!this.#options.admission.join(connection, guard)) {
      this.#refuse(stream, this.#options.refusal);
      return false;
    }
    this.#connections.set(stream, connection);
    guard.run(() => connection.opened?.());
    stream.serve(connection, () => {
      this.#connections.delete(stream);
      this.#options.admission.leave(connection);
      guard.run(() => connection.closed());
      this.#checkClosed();
    });
    return true;
  }

  #refuse(stream: ClientStream, message: Uint8Array): void {
    if (!this.#options.admission.refuse()) {
      stream.destroy();
      return;
    }
    this.#refused.add(stream);
    stream.serve(ignoreInput, () => {
      this.#refused.delete(stream);
      this.#options.admission.dismiss();
    });
    stream.write(message);
    stream.end();
  }
}
