import { FULL_BYTES, type Http1Request } from '../../listeners/http1/http1-request.ts';
import type { HttpConnection } from './http-connection.ts';
import { LargeString, type BodyPart } from './large-json.ts';

export interface HttpStreamHost {
  /** Called when the client has read enough for writing to resume. */
  onCapacity(): void;
  /** Called when the server starts to shut down. */
  stopping(): void;
  /** Called when the stream can no longer be written to. */
  ended(): void;
}

/** A streaming response, which continues until either side ends it. */
export class HttpStream {
  readonly #request: Http1Request;
  readonly #connection: HttpConnection;
  readonly #host: HttpStreamHost;
  #isFull = false;
  #heldBytes = 0;
  /** A large string that waits for the client to read, and everything that was written after it. */
  readonly #waiting: BodyPart[] = [];
  /** The rest of that string. */
  #chunks: Iterator<string, undefined> | null = null;
  #isEnding = false;
  /** The number of chunks flushed to the client. */
  taken = 0;

  constructor(request: Http1Request, connection: HttpConnection, host: HttpStreamHost) {
    this.#request = request;
    this.#connection = connection;
    this.#host = host;
    request.whenClosed(() => host.ended());
    request.onSent = () => this.#sent();
    connection.onStop = () => host.stopping();
  }

  /** True if the client must read pending data before more is written. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** True if there is unsent data. */
  get isWaiting(): boolean {
    return this.#request.unsentBytes > 0;
  }

  /** True if the server can produce more data for the client now. */
  get hasCapacity(): boolean {
    return !this.isFull && this.#connection.hasCapacityFor(0);
  }

  /** Counts memory from which the response is created as unsent, until the response ends. */
  hold(bytes: number): void {
    this.#heldBytes = bytes;
    this.#count();
  }

  write(...parts: readonly BodyPart[]): void {
    this.#waiting.push(...parts);
    this.#proceed();
    this.#count();
  }

  end(): void {
    this.#heldBytes = 0;
    this.#isEnding = true;
    this.#proceed();
  }

  /** Closes the connection without waiting for the client to read pending data. */
  cut(): void {
    this.#connection.cut();
  }

  #sent(): void {
    const wasFull = this.#isFull;
    this.taken++;
    this.#proceed();
    this.#count();
    if (wasFull && !this.#isFull) this.#host.onCapacity();
  }

  /** Leaves parts waiting only if the stream is full. */
  #proceed(): void {
    const request = this.#request;
    if (request.isOver) this.#waiting.length = 0;
    for (let [part] = this.#waiting; part !== undefined; [part] = this.#waiting) {
      if (part instanceof LargeString) {
        this.#chunks ??= part.chunks();
        for (;;) {
          if (request.unsentBytes >= FULL_BYTES) return;
          const chunk = this.#chunks.next().value;
          if (chunk === undefined) break;
          request.write(Buffer.from(chunk));
        }
        this.#chunks = null;
      } else request.write(part);
      this.#waiting.shift();
    }
    if (this.#isEnding) request.end();
  }

  #count(): void {
    const { unsentBytes } = this.#request;
    this.#isFull = unsentBytes >= FULL_BYTES;
    const bytes = this.#waiting.reduce((sum, { length }) => sum + length, unsentBytes + this.#heldBytes);
    if (bytes === 0) this.#connection.received(0);
    else this.#connection.sends(bytes);
  }
}
