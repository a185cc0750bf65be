import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { afterInput } from '../../../base/after-input.ts';
import { KvraftError, messageOf } from '../../../common/errors.ts';
import { nodeClock } from '../../../base/node-clock.ts';
import { errorBody } from './error-body.ts';
import type { Http1Request } from './http1-request.ts';
import { SocketRequest } from './socket-request.ts';
import { WebSocketRequest } from './websocket-request.ts';

/** The HTTP/1.1 settings of a port. */
export interface Http1Options {
  /** Connections that start with these Latin-1 bytes use another protocol. If absent, all use HTTP/1.1. */
  readonly otherPrefix?: string;
  /** How long a client can take to send a request. Defaults to one minute. */
  readonly receiveMsMax?: number | undefined;
  /** Enables WebSocket upgrades, with this limit on the size of a message. */
  readonly webSocketBytesMax?: number;
}

/** The keep-alive timeout. It exceeds the idle timeout of load balancers, which is usually one minute. */
const keepMsMax = 75_000;

/** The limit on pipelined requests, each of which takes several kilobytes. A client that exceeds it is disconnected. */
const aheadMax = 64;

/** Node.js's default is too small for the longest key, which takes 24 KiB when it is percent-encoded. */
const headBytesMax = 32 * 1_024;

/** The statuses for Node.js parser errors that are not reported as 400. */
const inputStatuses: Readonly<Record<string, string>> = {
  HPE_HEADER_OVERFLOW: '431 Request Header Fields Too Large',
  ERR_HTTP_REQUEST_TIMEOUT: '408 Request Timeout',
};

interface Connection {
  readonly requested: (request: Http1Request) => void;
  /** The open requests. The first one is in progress. */
  readonly requests: SocketRequest[];
  /** If true, the connection closes after its last request. */
  hasInputEnded: boolean;
  /** The latest request whose head has arrived. */
  latest: IncomingMessage | null;
}

/**
 * Wraps a Node.js HTTP server that does not listen itself but is handed sockets. The requests of a connection
 * are delivered one at a time, so that they take effect in order.
 */
export class Http1Server {
  /** See `Http1Options`. Empty if all clients use HTTP/1.1. */
  readonly otherPrefix: Buffer;
  readonly #server: Server;
  readonly #connections = new Map<Socket, Connection>();

  private constructor(server: Server, { otherPrefix = '', webSocketBytesMax }: Http1Options) {
    this.otherPrefix = Buffer.from(otherPrefix, 'latin1');
    this.#server = server;
    server.on('request', (request, response) => this.#take(request, response));
    server.on('clientError', (error: NodeJS.ErrnoException, socket) => {
      if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT') this.#refuseIfIncomplete(error, socket as Socket);
      else this.#refuse(error, socket as Socket);
    });
    server.on('timeout', (socket: Socket) => this.#closeIfIdle(socket));
    if (webSocketBytesMax !== undefined)
      server.on('upgrade', (request, _socket, input) => this.#upgrade(request, input, webSocketBytesMax));
    // This event starts the timer with which Node.js detects incomplete requests.
    server.emit('listening');
  }

  /** Loads `node:http` on demand, because it takes a megabyte of memory. */
  static async open(options: Http1Options): Promise<Http1Server> {
    const { receiveMsMax = 60_000, webSocketBytesMax } = options;
    const http = await import('node:http');
    const server = http.createServer({
      // curl and Java offer `h2c` with ordinary requests, which must still be served.
      shouldUpgradeCallback: ({ headers }) =>
        webSocketBytesMax !== undefined && headers.upgrade?.toLowerCase() === 'websocket',
      maxHeaderSize: headBytesMax,
      keepAliveTimeout: keepMsMax,
      headersTimeout: receiveMsMax,
      requestTimeout: receiveMsMax,
      connectionsCheckingInterval: receiveMsMax / 10,
    });
    // Without this long-standing but undocumented option, Node.js closes its side when the client
    // half-closes, before another thread can respond.
    Object.assign(server, { httpAllowHalfOpen: true });
    return new Http1Server(server, options);
  }

  /** Starts reading requests from the socket. */
  serve(socket: Socket, requested: (request: Http1Request) => void): void {
    const connection: Connection = { requested, requests: [], hasInputEnded: false, latest: null };
    const { requests } = connection;
    this.#connections.set(socket, connection);
    socket.once('end', () => endInput(connection));
    // Close the request before other listeners see the connection close.
    socket.prependOnceListener('close', () => {
      this.#connections.delete(socket);
      requests.splice(0)[0]?.closed();
    });
    this.#server.emit('connection', socket);
  }

  /** Must be called after all sockets have closed. */
  close(): void {
    this.#server.close();
  }

  #take(incoming: IncomingMessage, response: ServerResponse): void {
    const { socket } = incoming;
    const connection = this.#connections.get(socket);
    if (connection === undefined || connection.hasInputEnded) return;
    connection.latest = incoming;
    const { requests, requested } = connection;
    if (requests.length === aheadMax) return void socket.destroy();
    // Do not execute a request that can no longer be answered.
    const begin = (): void => {
      if (requests[0] !== undefined && socket.writable) requested(requests[0]);
    };
    response.once('close', () => {
      requests.shift()?.closed();
      if (requests.length === 0 && connection.hasInputEnded) socket.destroySoon();
      else begin();
    });
    if (requests.push(new SocketRequest(incoming, response)) === 1) begin();
  }

  /** Node.js has detached the socket from its parser. `input` is what followed the request head. */
  #upgrade(incoming: IncomingMessage, input: Buffer, messageBytesMax: number): void {
    const { socket } = incoming;
    const connection = this.#connections.get(socket);
    if (connection === undefined || connection.requests.length > 0 || !socket.writable)
      return void socket.destroy();
    connection.latest = incoming;
    if (input.length > 0) socket.unshift(input);
    const request = new WebSocketRequest(incoming, messageBytesMax);
    socket.prependOnceListener('close', () => request.closed());
    connection.requested(request);
  }

  /** Handles the keep-alive timeout. The next request may be waiting in the socket. */
  #closeIfIdle(socket: Socket): void {
    // An open request handles its own timeout.
    if (this.#connections.get(socket)?.requests[0] !== undefined) return;
    const { bytesRead } = socket;
    afterInput(nodeClock, () => {
      if (socket.bytesRead === bytesRead) socket.destroy();
    });
  }

  /** Handles the timeout for receiving a request. The rest of it may be waiting in the socket. */
  #refuseIfIncomplete(error: Error, socket: Socket): void {
    const connection = this.#connections.get(socket);
    if (connection === undefined) return this.#refuse(error, socket);
    if (connection.requests[0]?.takeWasPaused() === true)
      return this.#extendTimeout(error, socket, connection);
    const previous = connection.latest?.complete === true ? connection.latest : null;
    afterInput(nodeClock, () => {
      const { latest } = connection;
      if (latest === previous || latest?.complete !== true) this.#refuse(error, socket);
    });
  }

  /** The client could not send while the server had paused its request. Node.js reports the timeout of a request only once. */
  #extendTimeout(error: Error, socket: Socket, connection: Connection): void {
    const { latest } = connection;
    const timer = nodeClock.setTimer(this.#server.requestTimeout, () => {
      socket.off('close', cancel);
      if (connection.latest === latest && latest?.complete !== true) this.#refuseIfIncomplete(error, socket);
    });
    const cancel = (): void => timer.cancel();
    socket.once('close', cancel);
  }

  /** Closes a connection whose input is malformed or timed out, after responding to its earlier requests. */
  #refuse(error: NodeJS.ErrnoException, socket: Socket): void {
    const connection = this.#connections.get(socket);
    // The client would mistake an error sent now for the response to a request that may still execute.
    if (connection !== undefined && connection.requests.length > 0) return endInput(connection);
    if (socket.writable) {
      const status = inputStatuses[error.code ?? ''] ?? '400 Bad Request';
      const body = errorBody(new KvraftError('PROTOCOL', messageOf(error))).toString();
      const fields = 'Content-Type: application/json\r\nCache-Control: no-store';
      socket.write(
        `HTTP/1.1 ${status}\r\nConnection: close\r\n${fields}\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
      );
    }
    socket.destroySoon();
  }
}

function endInput(connection: Connection): void {
  connection.hasInputEnded = true;
  for (const request of connection.requests) request.inputEnded();
}
