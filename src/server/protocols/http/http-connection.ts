import type { Clock } from '../../../base/clock.ts';
import type { AdmittedConnection, Admission, ConnectedClient } from '../../listeners/admission.ts';
import type { KvService } from '../../service/kv-service.ts';
import type { ClientStream } from '../../listeners/client-port.ts';
import { HeldBytes } from '../../listeners/flow-control.ts';
import type { Http1Request } from '../../listeners/http1/http1-request.ts';
import type { LoginCookie } from './http-login-cookie.ts';
import { HttpPrincipals, type LocalLoginSource } from './http-principals.ts';

export interface HttpConnectionSetup {
  readonly service: KvService;
  readonly cookie: LoginCookie;
  readonly admission: Admission;
  readonly clock: Clock;
  /** While true, each response closes its connection, so that no client reuses one just as the server stops. */
  readonly isDraining?: (() => boolean) | undefined;
}

/** Enough for a login or an administrative request. */
const FREE_BODY_BYTES_MAX = 1_024;

/**
 * An HTTP connection, which accounts for the memory that its requests use. At capacity, HTTP rejects requests
 * instead of leaving them unread as the other protocols do, so that status endpoints stay available.
 */
export class HttpConnection implements AdmittedConnection {
  /** False if the connection exceeds the connection limit. It then serves a single request. */
  readonly isAdmitted: boolean;
  readonly principals: HttpPrincipals;
  /** True if the connection uses TLS. */
  readonly isEncrypted: boolean;
  readonly #stream: ClientStream;
  readonly #admission: Admission;
  readonly #clock: Clock;
  readonly #held: HeldBytes;
  readonly #isDraining: HttpConnectionSetup['isDraining'];
  /** True if no request is in progress. */
  #isIdle = true;
  /** Ends a long-running response when the server stops. */
  onStop: (() => void) | null = null;
  #isStopping = false;
  #isGone = false;

  constructor(
    stream: ClientStream,
    setup: HttpConnectionSetup,
    logins: LocalLoginSource,
    isEncrypted: boolean,
  ) {
    const { admission, clock } = setup;
    this.principals = new HttpPrincipals(setup, logins, () => stream.peer);
    this.isEncrypted = isEncrypted;
    this.#stream = stream;
    this.#admission = admission;
    this.#clock = clock;
    this.#isDraining = setup.isDraining;
    this.#held = new HeldBytes(admission);
    this.isAdmitted = admission.join(this);
  }

  get client(): ConnectedClient {
    return this.principals.current;
  }

  /** True if the server can buffer a reply of `bytes` bytes for this client. */
  hasCapacityFor(bytes: number): boolean {
    return this.isAdmitted && this.#admission.intake.admits(0) && this.#admission.hasCapacityFor(bytes);
  }

  /** True if the server can buffer a body of this size. A connection has one request at a time, so a very small one always fits. */
  admitsBody(bytes: number): boolean {
    const { intake } = this.#admission;
    return (
      bytes <= FREE_BODY_BYTES_MAX ||
      (bytes <= intake.smallBytesMax ? intake.admits(bytes) : !intake.underPressure)
    );
  }

  /** True if the connection closes after the current response. */
  get endsNow(): boolean {
    return this.#isStopping || !this.isAdmitted || this.#isDraining?.() === true;
  }

  /** Starts the next request. */
  take(request: Http1Request): void {
    this.#isIdle = false;
    request.whenClosed(this.#answered);
  }

  /** Reserves memory for an incoming request body until the response is sent. */
  receives(bytes: number): void {
    this.#holds(bytes, 0, this.#clock.monotonicMs());
  }

  /** Records progress in receiving the request body. */
  arrived(bytes: number): void {
    if (this.#held.madeProgress(bytes)) this.#held.waitsForClientSinceMs = this.#clock.monotonicMs();
  }

  /** Replaces the reservation with the actual size, once the request is complete. */
  received(bytes: number): void {
    this.#holds(bytes, 0, null);
  }

  /** Records the unsent bytes of a response, and releases the request's memory. */
  sends(bytes: number, waitsForClient = true): void {
    this.#holds(bytes, bytes, waitsForClient ? this.#clock.monotonicMs() : null);
  }

  /** Runs a chunk of a long response in turn with those of all other connections. It must not throw. */
  pace(chunk: () => void): void {
    this.#admission.longAnswers.add(() => {
      chunk();
      return false;
    });
  }

  /** Closes the connection after responding to the request in progress. */
  stop(): void {
    this.#isStopping = true;
    if (this.#isIdle) this.#stream.end();
    else this.onStop?.();
  }

  /** Closes the connection without waiting for the client to read pending data. */
  cut(): void {
    this.#stream.destroy();
  }

  /** Called when the connection has closed. A write that was already submitted still executes. */
  closed(): void {
    this.#holds(0, 0, null);
    this.#isGone = true;
    this.#admission.leave(this);
  }

  pressureChanged(): void {
    // HTTP rejects requests under memory pressure instead of pausing.
  }

  onCapacity(): void {
    // HTTP requests never wait for capacity.
  }

  shed(sinceMs: number): boolean {
    const isStalled = this.#held.isStalledSince(sinceMs);
    if (isStalled) this.cut();
    return isStalled;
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
