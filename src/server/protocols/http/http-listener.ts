import { HttpConnection, type HttpConnectionSetup } from './http-connection.ts';
import { HttpExchange } from './http-exchange.ts';
import type { HttpHosts } from './http-hosts.ts';
import { accessRoutes } from './http-access.ts';
import { batchRoute, limitsRoute } from './http-batches.ts';
import { redisRoute } from './http-redis.ts';
import { changesRoute } from './http-changes.ts';
import { withDescription } from './http-description.ts';
import { keyRoutes } from './http-key-routes.ts';
import type { HttpStore } from './http-store.ts';
import type { HttpRoute } from './http-route.ts';
import { HttpRouter } from './http-router.ts';
import { lockRoutes } from './http-lock-routes.ts';
import { loginRoutes } from './http-login-routes.ts';
import { HttpLogins } from './http-logins.ts';
import type { Listener } from '../../listeners/listener.ts';
import type { ClientPort, ClientStream } from '../../listeners/client-port.ts';
import type { Http1Request } from '../../listeners/http1/http1-request.ts';
import {
  clientPort,
  ignoreInput,
  stoppingMsMax,
  type ListenerOptions,
} from '../../listeners/socket-listener.ts';

export interface HttpListenerOptions extends ListenerOptions, HttpStore, HttpConnectionSetup {
  /** The server's host names, or null to skip the Host check. TLS connections always skip it. */
  readonly hosts: HttpHosts | null;
  /** Routes to serve in addition to the built-in ones. */
  readonly routes: readonly HttpRoute[];
  /** How long a client can take to send a request. Defaults to one minute. */
  readonly receiveMsMax?: number;
}

/** Connections accepted beyond the server's limit, so that monitoring still works when the server is full. */
export const excessConnectionsMax = 32;

/** All routes of an HTTP port. */
const httpRoutes = (options: HttpListenerOptions, logins: HttpLogins): readonly HttpRoute[] =>
  withDescription([
    ...options.routes,
    ...keyRoutes(options),
    changesRoute(options),
    batchRoute(options),
    limitsRoute(options),
    redisRoute(options),
    ...lockRoutes(options),
    ...loginRoutes(logins),
    ...accessRoutes(options),
  ]);

/** Serves a route table over HTTP on one port. */
export class HttpListener implements Listener {
  readonly #options: HttpListenerOptions;
  readonly #router: HttpRouter;
  readonly #logins: HttpLogins;
  readonly #connections = new Set<HttpConnection>();
  readonly #port: ClientPort;
  #excess = 0;
  /** Called for each connection that closes after the port has closed. */
  #onClosed: (() => void) | null = null;

  constructor(options: HttpListenerOptions) {
    this.#options = options;
    const { receiveMsMax } = options;
    this.#port = clientPort({ ...options, alpn: ['http/1.1', 'http/1.0'], http1: { receiveMsMax } });
    this.#logins = new HttpLogins(options);
    this.#router = new HttpRouter(httpRoutes(options, this.#logins), options);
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

  stop(done: () => void): void {
    const timer = this.#options.clock.setTimer(stoppingMsMax, () => {
      for (const connection of this.#connections) connection.cut();
    });
    this.#port.close(() => {
      this.#onClosed = () => {
        if (this.#connections.size > 0) return;
        timer.cancel();
        done();
      };
      this.#onClosed();
    });
    for (const connection of this.#connections) connection.stop();
  }

  #accept(stream: ClientStream): boolean {
    const isEncrypted = stream.peer.isEncrypted === true;
    const hosts = isEncrypted ? null : this.#options.hosts;
    const connection = new HttpConnection(stream, this.#options, this.#logins, isEncrypted);
    if (!connection.isAdmitted && this.#excess === excessConnectionsMax) {
      stream.destroy();
      return false;
    }
    this.#connections.add(connection);
    if (!connection.isAdmitted) this.#excess++;
    const requested = (request: Http1Request): void => {
      connection.take(request);
      this.#router.answer(new HttpExchange(request, connection, hosts));
    };
    stream.serve({ ...ignoreInput, requested }, () => {
      this.#connections.delete(connection);
      if (!connection.isAdmitted) this.#excess--;
      connection.closed();
      this.#onClosed?.();
    });
    return true;
  }
}
