import { limits } from '../../../base/limits.ts';
import { FULL_BYTES, type Http1Request } from '../../../listeners/http1/http1-request.ts';
import { refusal } from '../etcd-error.ts';
import type { EtcdPrincipals } from '../etcd-principals.ts';
import type { CallHost, ServedCall } from '../served-call.ts';
import { JSON_FIELDS, type HttpFields, type HttpReply } from './http-reply.ts';

/** A request by HTTP/1.1 and its answer. */
export class Http1Exchange implements HttpReply, CallHost {
  hasBegun = false;
  readonly #request: Http1Request;
  readonly #principals: EtcdPrincipals;
  #call: ServedCall | null = null;
  #isStopping = false;
  #heldBytes = 0;
  #waitForCapacity: (() => void)[] = [];
  /** Somebody was told that there is no room. */
  #lackedRoom = false;

  constructor(request: Http1Request, principals: EtcdPrincipals) {
    this.#request = request;
    this.#principals = principals;
  }

  /** The server is about to stop: an answer ends that would go on for ever. */
  stop(): void {
    this.#isStopping = true;
    if (this.#call?.isStream === true) this.#call.breakOff(refusal('stopped'));
  }

  // Of the answer.

  send(status: number, fields: HttpFields, text: string): void {
    const body = Buffer.from(text);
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

  // Of the call, which has the connection for itself.

  get hasCapacity(): boolean {
    const hasCapacity = this.#request.unsentBytes < FULL_BYTES;
    this.#lackedRoom ||= !hasCapacity;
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

  awaits(): void {
    // A body has a limited length.
  }

  /** A client that does not read its responses is not read either. */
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
    if (!this.#lackedRoom || !this.hasCapacity) return;
    this.#lackedRoom = false;
    for (const callback of this.#waitForCapacity.splice(0)) callback();
    call.onCapacity();
  }
}
