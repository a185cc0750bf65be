import type { Clock } from '../../base/clock.ts';
import type { AdmittedConnection, Admission, ConnectedClient } from '../../listeners/admission.ts';
import type { KvService } from '../../service/kv-service.ts';
import type { ClientStream } from '../../listeners/client-port.ts';
import { HeldBytes } from '../../listeners/flow-control.ts';
import type { Http1Request } from '../../listeners/http1/http1-request.ts';
import type { LoginCookie } from './http-login-cookie.ts';
import { HttpPrincipals } from './http-principals.ts';

export interface HttpConnectionSetup {
  readonly service: KvService;
  readonly cookie: LoginCookie;
  readonly admission: Admission;
  readonly clock: Clock;
}

/**
 * One HTTP connection: what its requests make the server hold is counted. Where there is no room for more they are refused, and not
 * left unread as elsewhere: how the server is doing can still be asked.
 */
export class HttpConnection implements AdmittedConnection {
  /** Whether the server has room for the connection; if not, it is for one request. */
  readonly isAdmitted: boolean;
  readonly principals: HttpPrincipals;
  /** Nobody on the way can read what is sent. */
  readonly isEncrypted: boolean;
  readonly #stream: ClientStream;
  readonly #admission: Admission;
  readonly #clock: Clock;
  readonly #held: HeldBytes;
  /** No request is under way. */
  #isIdle = true;
  /** Has the answer end that is being given, where it would go on for long: the server stops. */
  onStop: (() => void) | null = null;
  #isStopping = false;
  #isGone = false;

  constructor(stream: ClientStream, setup: HttpConnectionSetup, isEncrypted: boolean) {
    const { admission, clock } = setup;
    this.principals = new HttpPrincipals(setup, () => stream.peer);
    this.isEncrypted = isEncrypted;
    this.#stream = stream;
    this.#admission = admission;
    this.#clock = clock;
    this.#held = new HeldBytes(admission);
    this.isAdmitted = admission.join(this);
  }

  get client(): ConnectedClient {
    return this.principals.current;
  }

  /** Whether the server may hold so much more for its clients, this one among them. */
  hasCapacityFor(bytes: number): boolean {
    return this.isAdmitted && !this.#admission.underPressure && this.#admission.hasCapacityFor(bytes);
  }

  /** Whether the connection ends with the answer that is being made. */
  get endsNow(): boolean {
    return this.#isStopping || !this.isAdmitted;
  }

  /** The next request is under way. */
  take(request: Http1Request): void {
    this.#isIdle = false;
    request.whenClosed(this.#answered);
  }

  /** So much of a request is to come; it is held until the answer. */
  receives(bytes: number): void {
    this.#holds(bytes, 0, this.#clock.monotonicMs());
  }

  /** So much of it has come. */
  arrived(bytes: number): void {
    if (this.#held.goesOn(bytes)) this.#held.waitsForClientSinceMs = this.#clock.monotonicMs();
  }

  /** The request has come in whole, and this is what it took. */
  received(bytes: number): void {
    this.#holds(bytes, 0, null);
  }

  /** So much of an answer is leaving; nothing else is held any more. */
  sends(bytes: number): void {
    this.#holds(bytes, bytes, this.#clock.monotonicMs());
  }

  /** Answers the request that is under way, then ends the connection. */
  stop(): void {
    this.#isStopping = true;
    if (this.#isIdle) this.#stream.end();
    else this.onStop?.();
  }

  /** Ends it without waiting for what the client does not take. */
  cut(): void {
    this.#stream.destroy();
  }

  /** The connection is no more. A write that was begun is executed all the same. */
  closed(): void {
    this.#holds(0, 0, null);
    this.#isGone = true;
    this.#admission.leave(this);
  }

  pressureChanged(): void {
    // Requests are refused meanwhile.
  }

  onCapacity(): void {
    // Nothing has waited for it.
  }

  shed(sinceMs: number): void {
    if (this.#held.isToGo(sinceMs)) this.cut();
  }

  readonly #answered = (): void => {
    this.#isIdle = true;
    this.onStop = null;
    this.#holds(0, 0, null);
    if (this.#isStopping) this.#stream.end();
  };

  #holds(bytes: number, unsentBytes: number, waitsForClientSinceMs: number | null): void {
    if (this.#isGone) return;
    this.#held.waitsForClientSinceMs = waitsForClientSinceMs;
    this.#held.hold(bytes, unsentBytes);
  }
}
