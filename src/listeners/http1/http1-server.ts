import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { KvraftError, messageOf } from '../../base/errors.ts';
import { errorBody } from './error-body.ts';
import type { Http1Request } from './http1-request.ts';
import { SocketRequest } from './socket-request.ts';

/** How HTTP/1.1 is spoken at a port. */
export interface Http1Options {
  /** Clients whose first bytes are these, in Latin-1, speak something else. Absent: all speak HTTP/1.1. */
  readonly otherPrefix?: string;
  /** How long a client may take to send a request, a minute unless it is said. */
  readonly receiveMsMax?: number | undefined;
}

/** How long a connection is kept for the next request: longer than load balancers keep theirs, which is a minute, as a rule. */
const keepMsMax = 75_000;

/** Requests that a client may send ahead of their answers. Whoever sends more is cut off: each takes some kilobytes. */
const aheadMax = 64;

/** What Node's parser says of input that is no request, where it is not 400. */
const inputStatuses: Readonly<Record<string, string>> = {
  HPE_HEADER_OVERFLOW: '431 Request Header Fields Too Large',
  ERR_HTTP_REQUEST_TIMEOUT: '408 Request Timeout',
};

interface Connection {
  readonly requested: (request: Http1Request) => void;
  /** Those that are not closed; the first one is under way. */
  readonly requests: SocketRequest[];
  /** It ends with the last of them. */
  hasInputEnded: boolean;
}

/**
 * Node's server for HTTP/1.1, which listens nowhere itself: it is given sockets. The requests of a connection are passed on one after
 * the other, so that they take effect in their order.
 */
export class Http1Server {
  /** As the options have it; empty: all clients speak HTTP/1.1. */
  readonly otherPrefix: Buffer;
  readonly #server: Server;
  readonly #connections = new Map<Socket, Connection>();

  private constructor(server: Server, otherPrefix: string) {
    this.otherPrefix = Buffer.from(otherPrefix, 'latin1');
    this.#server = server;
    server.on('request', (request, response) => this.#take(request, response));
    server.on('clientError', (error, socket) => this.#refuse(error, socket as Socket));
    // It looks for clients that do not send the rest of a request from here on.
    server.emit('listening');
  }

  /** Node's server is loaded only where it is wanted: it takes a megabyte. */
  static async open({ otherPrefix = '', receiveMsMax = 60_000 }: Http1Options): Promise<Http1Server> {
    const { createServer } = await import('node:http');
    const server = createServer({
      keepAliveTimeout: keepMsMax,
      headersTimeout: receiveMsMax,
      requestTimeout: receiveMsMax,
      connectionsCheckingInterval: receiveMsMax / 10,
    });
    // Else Node ends its side with the client's, before another thread could answer. It has always had this, and does not document it.
    Object.assign(server, { httpAllowHalfOpen: true });
    return new Http1Server(server, otherPrefix);
  }

  /** Reads the socket from now on. */
  serve(socket: Socket, requested: (request: Http1Request) => void): void {
    const connection: Connection = { requested, requests: [], hasInputEnded: false };
    const { requests } = connection;
    this.#connections.set(socket, connection);
    socket.once('end', () => endInput(connection));
    // Before those who hear of the end of the connection.
    socket.prependOnceListener('close', () => {
      this.#connections.delete(socket);
      requests.splice(0)[0]?.closed();
    });
    this.#server.emit('connection', socket);
  }

  /** When all its sockets are closed. */
  close(): void {
    this.#server.close();
  }

  #take(incoming: IncomingMessage, response: ServerResponse): void {
    const { socket } = incoming;
    const connection = this.#connections.get(socket);
    if (connection === undefined || connection.hasInputEnded) return;
    const { requests, requested } = connection;
    if (requests.length === aheadMax) return void socket.destroy();
    // What cannot be answered any more is not executed.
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

  /** Ends a connection whose input is no request, or does not come: once the requests before that are answered. */
  #refuse(error: NodeJS.ErrnoException, socket: Socket): void {
    const connection = this.#connections.get(socket);
    // The client would take what is said here for the answer to a request that may be executed.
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
