import type { Clock } from '../../../../base/clock.ts';
import { limits } from '../../../../common/limits.ts';
import type { Admission } from '../../../listeners/admission.ts';
import type { ClientConnection, ConnectionStream } from '../../../listeners/client-connection.ts';
import { FlowControl, READ_BYTES_MAX, type FlowLimits } from '../../../listeners/flow-control.ts';
import { bodyBytesOf, FULL_BYTES, type Http1Request } from '../../../listeners/http1/http1-request.ts';
import { refusal } from '../etcd-error.ts';
import type { EtcdPrincipals } from '../etcd-principals.ts';
import type { CallHost, ServedCall } from '../served-call.ts';
import type { Gateway } from './gateway.ts';
import { JSON_FIELDS, type HttpFields, type HttpReply } from './http-reply.ts';

const nothing = (): void => undefined;

const flowLimits: FlowLimits = {
  inFlightBytesMax: limits.connectionInFlightBytesMax,
  unsentBytesMax: limits.connectionInFlightBytesMax,
};
/** What Node.js can read of a body although the request is paused. */
const READ_AHEAD_BYTES = 2 * READ_BYTES_MAX;

export interface Http1ConnectionSetup {
  readonly gateway: Pick<Gateway, 'open'>;
  readonly admission: Admission;
  readonly clock: Clock;
}

/** A connection to the JSON gateway over HTTP/1.1. */
export class Http1Connection implements ClientConnection {
  readonly #stream: ConnectionStream;
  readonly #gateway: Pick<Gateway, 'open'>;
  readonly #principals: EtcdPrincipals;
  readonly #flow: FlowControl;
  /** The request in progress, if any. */
  #request: Http1Request | null = null;
  #exchange: Http1Exchange | null = null;
  #isPaused = false;
  #isStopping = false;

  // The stream delivers parsed requests instead of bytes, one at a time.
  readonly received = nothing;
  readonly ended = nothing;
  readonly drained = nothing;

  constructor(setup: Http1ConnectionSetup, stream: ConnectionStream, principals: EtcdPrincipals) {
    this.#stream = stream;
    this.#gateway = setup.gateway;
    this.#principals = principals;
    const unsentBytes = (): number => this.#request?.unsentBytes ?? 0;
    const body = {
      ...(stream.guard && { guard: stream.guard }),
      get unsentBytes() {
        return unsentBytes();
      },
      pause: () => this.#pause(true),
      resume: () => this.#pause(false),
      end: () => stream.end(),
      destroy: () => stream.destroy(),
    };
    this.#flow = new FlowControl(body, setup, flowLimits);
  }

  requested(request: Http1Request): void {
    const exchange = new Http1Exchange(request, this.#principals, this.#flow);
    this.#request = request;
    this.#exchange = exchange;
    if (this.#isPaused) request.pause();
    request.whenClosed(() => {
      this.#request = this.#exchange = null;
      exchange.closed();
      if (this.#isStopping) this.#stream.end();
    });
    this.#gateway.open(request.head, exchange, exchange);
  }

  closed(): void {
    this.#flow.gone();
    this.#flow.count(false);
  }

  pressureChanged(): void {
    this.#flow.pressureChanged();
  }

  onCapacity(): void {
    this.#exchange?.onCapacity();
  }

  shed(sinceMs: number): boolean {
    return this.#flow.shed(sinceMs);
  }

  #pause(isPaused: boolean): void {
    this.#isPaused = isPaused;
    if (isPaused) this.#request?.pause();
    else this.#request?.resume();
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
  readonly #flow: FlowControl;
  #call: ServedCall | null = null;
  #isStopping = false;
  /** See `CallHost.holds` and `CallHost.awaits`. */
  #heldBytes = 0;
  #idleBytes = 0;
  #awaitedBytes = 0;
  /** The part of a unary call's body that Node.js may hold, until the body has ended. */
  #unreadBytes = 0;
  #waitForCapacity: (() => void)[] = [];
  /** True if `hasCapacity` returned false, so the call must be notified when capacity returns. */
  #lackedCapacity = false;

  constructor(request: Http1Request, principals: EtcdPrincipals, flow: FlowControl) {
    this.#request = request;
    this.#principals = principals;
    this.#flow = flow;
    request.onSent = () => {
      flow.clientActed();
      this.onCapacity();
    };
  }

  /** Called when the response has been flushed, or the client has disconnected. */
  closed(): void {
    this.#call?.abandoned();
    this.#count();
  }

  /** Called when the client has read output, or the server has capacity again. */
  onCapacity(): void {
    this.#count();
    if (!this.#lackedCapacity || !this.hasCapacity()) return;
    this.#lackedCapacity = false;
    for (const callback of this.#waitForCapacity.splice(0)) callback();
    this.#call?.onCapacity();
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
    this.#count();
  }

  write(bytes: Buffer): void {
    this.#begin();
    this.#request.write(bytes);
    this.#count();
  }

  end(): void {
    this.#begin();
    this.#request.end();
  }

  // The `CallHost` interface. The call has the connection to itself.

  hasCapacity(): boolean {
    const hasCapacity = this.#request.unsentBytes < FULL_BYTES && this.#flow.hasCapacity(0);
    this.#lackedCapacity ||= !hasCapacity;
    return hasCapacity;
  }

  whenCapacity(callback: () => void): void {
    this.#waitForCapacity.push(callback);
  }

  /** Node.js reads the start of every body, so only as many calls can wait as the server has memory for. */
  identify(...[token, deadlineMs, done]: Parameters<CallHost['identify']>): void {
    if (this.#call !== null && this.#flow.isOverdrawn) done(refusal('tooManyRequests'));
    else this.#principals.identify(token, deadlineMs, done);
  }

  started(call: ServedCall): void {
    this.#call = call;
    if (!call.isStream) this.#unreadBytes = Math.min(bodyBytesOf(this.#request.head), READ_AHEAD_BYTES);
    this.#count();
    this.#request.receive({
      received: (chunk) => {
        this.#flow.received(chunk.length);
        call.received(chunk);
        this.#count();
      },
      ended: () => {
        this.#unreadBytes = 0;
        call.ended();
        this.#count();
        if (call.takesLong) this.#request.takesLong();
      },
    });
  }

  finished(): void {
    this.#call = null;
    this.#unreadBytes = 0;
    this.#count();
  }

  holds(bytes: number, idleBytes: number): void {
    this.#heldBytes += bytes;
    this.#idleBytes += idleBytes;
    this.#count();
  }

  /** The size of a body has its own limit. It is counted after each chunk, and so only once a complete request has been decoded. */
  awaits(bytes: number): boolean {
    this.#awaitedBytes += bytes;
    return true;
  }

  #count(): void {
    const { memory } = this.#flow;
    memory.started = this.#awaitedBytes + this.#unreadBytes;
    memory.requests = this.#heldBytes - this.#idleBytes;
    memory.idle = this.#idleBytes;
    this.#flow.count(true);
  }

  #begin(): void {
    if (this.hasBegun) return;
    this.hasBegun = true;
    this.#request.begin(200, JSON_FIELDS);
    this.#request.takesLong();
  }
}
