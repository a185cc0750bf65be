import { limits } from '../../../../common/limits.ts';
import type { ClientConnection, ConnectionStream } from '../../../listeners/client-connection.ts';
import { FULL_BYTES, type Http1Request } from '../../../listeners/http1/http1-request.ts';
import { refusal } from '../etcd-error.ts';
import type { EtcdPrincipals } from '../etcd-principals.ts';
import type { CallHost, ServedCall } from '../served-call.ts';
import type { Gateway } from './gateway.ts';
import { JSON_FIELDS, type HttpFields, type HttpReply } from './http-reply.ts';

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

  shed(): boolean {
    return false;
  }

  stop(): void {
    this.#isStopping = true;
    if (this.#exchange === null) this.#stream.end();
    else this.#exchange.stop();
  }
}

/** An HTTP/1.1 request and its response. */
class Http1Exchange implements HttpReply, CallHost {
  hasBegun = false;
  readonly isBlocked = false;
  readonly #request: Http1Request;
  readonly #principals: EtcdPrincipals;
  #call: ServedCall | null = null;
  #isStopping = false;
  #heldBytes = 0;
  #waitForCapacity: (() => void)[] = [];
  /** True if `hasCapacity` returned false, so the call must be notified when capacity returns. */
  #lackedCapacity = false;

  constructor(request: Http1Request, principals: EtcdPrincipals) {
    this.#request = request;
    this.#principals = principals;
  }

  /** Called on shutdown. Ends a streaming response, or a wait for a lock. */
  stop(): void {
    this.#isStopping = true;
    if (this.#call?.takesLong === true) this.#call.breakOff(refusal('stopped'));
  }

  // The `HttpReply` interface.

  send(status: number, fields: HttpFields, content: string | Buffer): void {
    const body = typeof content === 'string' ? Buffer.from(content) : content;
    this.hasBegun = true;
    this.#request.answer(
      status,
      { ...fields, 'content-length': body.length, ...(this.#isStopping && { connection: 'close' }) },
      body,
    );
  }

  write(text: string): void {
    this.#begin();
    this.#request.write(Buffer.from(text));
    this.#regulate();
  }

  end(): void {
    this.#begin();
    this.#request.end();
  }

  // The `CallHost` interface. The call has the connection to itself.

  hasCapacity(): boolean {
    const hasCapacity = this.#request.unsentBytes < FULL_BYTES;
    this.#lackedCapacity ||= !hasCapacity;
    return hasCapacity;
  }

  whenCapacity(callback: () => void): void {
    this.#waitForCapacity.push(callback);
  }

  identify(...asked: Parameters<EtcdPrincipals['identify']>): void {
    this.#principals.identify(...asked);
  }

  started(call: ServedCall): void {
    this.#call = call;
    this.#request.receive({
      received: (chunk) => call.received(chunk),
      ended: () => {
        call.ended();
        if (call.takesLong) this.#request.takesLong();
      },
    });
    this.#request.onSent = () => this.#sent(call);
    this.#request.whenClosed(() => call.abandoned());
  }

  finished(): void {
    this.#call = null;
  }

  holds(bytes: number): void {
    this.#heldBytes += bytes;
    this.#regulate();
  }

  awaits(): boolean {
    // No accounting is needed, because the body size is limited.
    return true;
  }

  /** Stops reading from a client that does not read its responses. */
  #regulate(): void {
    if (this.#heldBytes + this.#request.unsentBytes > limits.connectionInFlightBytesMax)
      this.#request.pause();
    else this.#request.resume();
  }

  #begin(): void {
    if (!this.hasBegun) this.#request.begin(200, JSON_FIELDS);
    this.hasBegun = true;
  }

  #sent(call: ServedCall): void {
    this.#regulate();
    if (!this.#lackedCapacity || !this.hasCapacity()) return;
    this.#lackedCapacity = false;
    for (const callback of this.#waitForCapacity.splice(0)) callback();
    call.onCapacity();
  }
}
