import { FULL_BYTES, type Http1Request } from '../../listeners/http1/http1-request.ts';
import type { HttpConnection } from './http-connection.ts';

export interface HttpStreamHost {
  /** Called when the client has read enough for writing to resume. */
  onCapacity(): void;
  /** Called when the server starts to shut down. */
  stopping(): void;
  /** Called when the stream can no longer be written to. */
  ended(): void;
}

/** Text that is created while it is sent. */
export interface ChunkedText {
  /** The number of bytes that it keeps in memory until then. */
  readonly length: number;
  chunks(): Iterator<string, undefined>;
}

export type BodyPart = Buffer | ChunkedText;

/** A streaming response, which continues until either side ends it. */
export class HttpStream {
  readonly #request: Http1Request;
  readonly #connection: HttpConnection;
  readonly #host: HttpStreamHost | null;
  #isFull = false;
  /** A chunked text that is being sent, and everything that was written after it. */
  readonly #waiting: BodyPart[] = [];
  /** The rest of that text. */
  #chunks: Iterator<string, undefined> | null = null;
  #isScheduled = false;
  #isEnding = false;
  /** The number of chunks flushed to the client. */
  taken = 0;

  /** A response that is written at once needs no host. */
  constructor(request: Http1Request, connection: HttpConnection, host: HttpStreamHost | null) {
    this.#request = request;
    this.#connection = connection;
    this.#host = host;
    request.whenClosed(() => host?.ended());
    request.onSent = () => {
      this.taken++;
      this.#proceed();
    };
    connection.onStop = () => host?.stopping();
  }

  /** True if the client must read pending data before more is written. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** True if there is unsent data. */
  get isWaiting(): boolean {
    return this.#request.unsentBytes > 0 || this.#waiting.length > 0;
  }

  /** True if the server can produce more data for the client now. */
  get hasCapacity(): boolean {
    return !this.isFull && this.#connection.hasCapacityFor(0);
  }

  write(...parts: readonly BodyPart[]): void {
    this.#waiting.push(...parts);
    this.#proceed();
  }

  /** Ends the response after everything that was written. */
  end(): void {
    this.#isEnding = true;
    this.#proceed();
  }

  /** Closes the connection without waiting for the client to read pending data. */
  cut(): void {
    this.#connection.cut();
  }

  #proceed(): void {
    const [request, waiting] = [this.#request, this.#waiting];
    if (request.isOver) waiting.length = 0;
    while (waiting[0] instanceof Buffer) request.write(waiting.shift() as Buffer);
    this.#count();
    if (waiting.length > 0) this.#schedule();
    else if (this.#isEnding && !request.isOver) request.end();
  }

  /** Chunks take turns with other work, because a fast client would otherwise keep the event loop. */
  #schedule(): void {
    if (this.#isScheduled || this.#request.unsentBytes >= FULL_BYTES) return;
    this.#isScheduled = true;
    this.#connection.pace(() => this.#request.guard.run(() => this.#sendChunk()));
  }

  #sendChunk(): void {
    this.#isScheduled = false;
    if (this.#request.isOver) return;
    this.#chunks ??= (this.#waiting[0] as ChunkedText).chunks();
    const chunk = this.#chunks.next().value;
    if (chunk !== undefined) this.#request.write(Buffer.from(chunk));
    else {
      this.#chunks = null;
      this.#waiting.shift();
    }
    this.#proceed();
  }

  #count(): void {
    const { unsentBytes } = this.#request;
    const bytes = this.#waiting.reduce((sum, { length }) => sum + length, unsentBytes);
    // Once the client has read all that was written, the rest waits only for its turn in this server.
    this.#connection.sends(bytes, unsentBytes > 0);
    const wasFull = this.#isFull;
    this.#isFull = unsentBytes >= FULL_BYTES || this.#waiting.length > 0;
    if (wasFull && !this.#isFull) this.#host?.onCapacity();
  }
}
