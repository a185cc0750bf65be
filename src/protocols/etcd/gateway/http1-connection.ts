import type { ClientConnection, ConnectionStream } from '../../../listeners/client-connection.ts';
import type { Http1Request } from '../../../listeners/http1/http1-request.ts';
import type { EtcdPrincipals } from '../etcd-principals.ts';
import type { Gateway } from './gateway.ts';
import { Http1Exchange } from './http1-exchange.ts';

const nothing = (): void => undefined;

/** A connection to the JSON gateway over HTTP/1.1. */
export class Http1Connection implements ClientConnection {
  readonly #stream: ConnectionStream;
  readonly #gateway: Gateway;
  readonly #principals: EtcdPrincipals;
  /** The request in progress, if any. */
  #exchange: Http1Exchange | null = null;
  #isStopping = false;

  // The stream delivers parsed requests instead of bytes, one at a time and limited in size.
  readonly received = nothing;
  readonly ended = nothing;
  readonly drained = nothing;
  readonly closed = nothing;
  readonly pressureChanged = nothing;
  readonly onCapacity = nothing;
  readonly shed = nothing;

  constructor(stream: ConnectionStream, gateway: Gateway, principals: EtcdPrincipals) {
    this.#stream = stream;
    this.#gateway = gateway;
    this.#principals = principals;
  }

  requested(request: Http1Request): void {
    const exchange = new Http1Exchange(request, this.#principals);
    this.#exchange = exchange;
    request.whenClosed(() => {
      this.#exchange = null;
      if (this.#isStopping) this.#stream.end();
    });
    this.#gateway.open(request.head, exchange, exchange);
  }

  stop(): void {
    this.#isStopping = true;
    if (this.#exchange === null) this.#stream.end();
    else this.#exchange.stop();
  }
}
