import { FULL_BYTES, type Http1Request } from '../../listeners/http1/http1-request.ts';
import type { HttpConnection } from './http-connection.ts';

export interface HttpStreamHost {
  /** The client has taken what there was. */
  onCapacity(): void;
  /** The server is about to stop. */
  stopping(): void;
  /** Nothing can be written any more. */
  ended(): void;
}

/** An answer without a length, which goes on until one side ends it. */
export class HttpStream {
  readonly #request: Http1Request;
  readonly #connection: HttpConnection;
  readonly #host: HttpStreamHost;
  #isFull = false;
  /** Counts the pieces that the client has taken. */
  taken = 0;

  constructor(request: Http1Request, connection: HttpConnection, host: HttpStreamHost) {
    this.#request = request;
    this.#connection = connection;
    this.#host = host;
    request.whenClosed(() => host.ended());
    request.onSent = () => this.#sent();
    connection.onStop = () => host.stopping();
  }

  /** Whether the client has to take what there is before he gets more. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** Whether something waits for the client. */
  get isWaiting(): boolean {
    return this.#request.unsentBytes > 0;
  }

  /** Whether the server may make something for the client now. */
  get hasCapacity(): boolean {
    return !this.isFull && this.#connection.hasCapacityFor(0);
  }

  write(bytes: Buffer): void {
    this.#request.write(bytes);
    this.#count();
  }

  end(): void {
    this.#request.end();
  }

  /** Without waiting for what the client does not take. */
  cut(): void {
    this.#connection.cut();
  }

  #sent(): void {
    const wasFull = this.#isFull;
    this.taken++;
    this.#count();
    if (wasFull && !this.#isFull) this.#host.onCapacity();
  }

  #count(): void {
    const { unsentBytes } = this.#request;
    this.#isFull = unsentBytes >= FULL_BYTES;
    if (unsentBytes === 0) this.#connection.received(0);
    else this.#connection.sends(unsentBytes);
  }
}
