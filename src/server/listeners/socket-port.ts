import { createServer, type Server, type Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { promisify } from 'node:util';
import type { Clock } from '../../base/clock.ts';
import { withDirectReads } from '../../base/direct-socket.ts';
import { messageOf, refusedBySystem } from '../../common/errors.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { shareWrites } from '../../common/tls/tls-buffers.ts';
import { ListeningPort } from '../../base/listening-port.ts';
import type { Logger } from '../../base/logger.ts';
import { acceptedConnection } from '../../base/node-clock.ts';
import type { Accept, ClientPort, ClientPortOptions } from './client-port.ts';
import { Http1Server } from './http1/http1-server.ts';
import { SocketStream, type Divert } from './socket-stream.ts';
import type { TlsAcceptor } from './tls-acceptor.ts';

export interface SocketPortOptions extends ClientPortOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Null if clients do not use TLS. */
  readonly tls: Pick<TlsAcceptor, 'createServer'> | null;
  /** `close` does not wait for the sockets of a port that has this. */
  readonly divert?: Divert;
  /** True if other threads of this process listen on the same port. */
  readonly reusesPort?: boolean;
  /** Functions that return the sockets of an already open port, to use instead of binding new ones. */
  readonly copies?: readonly (() => Promise<Server>)[] | undefined;
}

/** TCP keep-alive detects a client that vanished without closing after about this long. */
export const keepAliveDelayMs = 60_000;

/** The number of connections that the kernel queues until they are accepted. */
export const backlogOf = ({ backlog = 0 }: Pick<ClientPortOptions, 'backlog'>): number =>
  Math.max(1_024, backlog);

/** HTTP/2 forbids TLS renegotiation (RFC 9113, section 9.2.1). Node.js reports an attempt as an error. */
function refuseRenegotiation(socket: TLSSocket): void {
  if (socket.alpnProtocol !== 'h2') return;
  socket.disableRenegotiation();
  socket.once('error', () => socket.destroy());
}

/** A port whose sockets this thread holds. */
export class SocketPort implements ClientPort {
  readonly #options: SocketPortOptions;
  readonly #server: Server;
  readonly #listening: ListeningPort;
  #http1: Http1Server | null = null;
  #accept: Accept = () => false;

  constructor(options: SocketPortOptions) {
    this.#options = options;
    const { tls, alpn, keepAliveMs = keepAliveDelayMs } = options;
    const serverOptions = {
      allowHalfOpen: true,
      noDelay: true,
      keepAlive: keepAliveMs > 0,
      keepAliveInitialDelay: keepAliveMs,
    };
    this.#server =
      tls === null
        ? createServer(serverOptions, this.#onSocket)
        : tls.createServer({ ...serverOptions, ...(alpn && { ALPNProtocols: [...alpn] }) }, this.#onSocket);
    this.#listening = new ListeningPort(this.#server, serverOptions);
  }

  get port(): number {
    return this.#listening.port;
  }

  /** See `ListeningPort`. */
  get descriptors(): number[] {
    return this.#listening.descriptors;
  }

  async open(accept: Accept): Promise<void> {
    const { clock, logger, http1, port, path = `port ${port}` } = this.#options;
    if (http1 !== undefined) this.#http1 = await Http1Server.open(http1);
    this.#accept = accept;
    try {
      await this.#listen();
    } catch (error) {
      this.close(() => undefined);
      throw refusedBySystem(`cannot listen for clients on ${path}: ${messageOf(error)}`, error);
    }
    const failures = FailureLog.of(logger, clock);
    this.#server.on('error', (error) => {
      failures.failed('accept', 'cannot accept a client', { port: this.port, error: messageOf(error) });
    });
  }

  close(closed: () => void): void {
    if (this.#options.divert !== undefined) {
      this.#listening.close(() => undefined);
      return closed();
    }
    this.#listening.close(() => {
      this.#http1?.close();
      closed();
    });
  }

  readonly #onSocket = (accepted: Socket): void => {
    // The HTTP/1.1 parser of Node.js reads the socket itself, so `SocketStream` waits for the first bytes.
    const socket = this.#http1 === null ? withDirectReads(accepted) : accepted;
    // A client that disconnects abruptly is not a server error. `close` follows.
    socket.on('error', () => undefined);
    if ('encrypted' in socket) {
      refuseRenegotiation(socket as TLSSocket);
      shareWrites(socket, this.#options.tlsWriteBytes ?? Infinity);
    }
    const { clock, divert } = this.#options;
    if (this.#accept(new SocketStream(socket, clock, this.#http1, divert))) acceptedConnection();
  };

  async #listen(): Promise<void> {
    const options = { ...this.#options, backlog: backlogOf(this.#options) };
    const { copies } = this.#options;
    if (copies === undefined) return promisify(this.#listening.open.bind(this.#listening))(options);
    const takeOver = promisify(this.#listening.takeOver.bind(this.#listening));
    for (const copy of copies) await takeOver(await copy(), options);
  }
}
