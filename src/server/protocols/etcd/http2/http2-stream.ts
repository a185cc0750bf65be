import { RingQueue } from '../../../../base/ring-queue.ts';

/** The events that the handler of a stream receives. */
export interface StreamReceiver {
  /** Delivers a chunk of the body, which aliases the receive buffer. */
  received(bytes: Buffer): void;
  /** Called when the client has finished sending. It may still read. */
  ended(): void;
  /** Called when the client cancels the stream or disconnects. No events follow. */
  abandoned(): void;
  /** Called when some blocked data was sent. */
  drained(): void;
}

/** A receiver that discards the body. */
export const discardBody: StreamReceiver = {
  received: () => undefined,
  ended: () => undefined,
  abandoned: () => undefined,
  drained: () => undefined,
};

/** Passed as trailers to end a response with its data. */
export const NO_TRAILERS: Buffer = Buffer.alloc(0);

/** The connection interface that a stream uses. */
export interface StreamHost {
  /** Sends as much data as the windows allow, and returns the number of bytes sent. */
  sendData(stream: Http2Stream, data: Buffer, trailers: Buffer | null): number;
  sendHeaders(stream: Http2Stream, fields: Buffer, isEnd: boolean): void;
  reset(stream: Http2Stream, code: number): void;
  /** Called when the stream has finished sending. */
  finished(stream: Http2Stream): void;
  /** Reports a change in the bytes and messages that wait for a window update. */
  blocked(stream: Http2Stream, bytes: number, messages: number): void;
}

/** One HTTP/2 request and its response. */
export class Http2Stream {
  readonly id: number;
  /** When the request arrived, on the monotonic clock. */
  readonly openedMs: number;
  readonly #host: StreamHost;
  receiver: StreamReceiver | null = null;
  /** The send window of this stream minus the initial window, which the client can change for all streams at once. */
  credit = 0;
  /** The bytes received since the last window update was sent. */
  receivedBytes = 0;
  /** True once the client has finished sending. */
  hasEnded = false;
  /** The bytes that the request's `content-length` still promises, or null if it has none. */
  dueBytes: number | null = null;
  /** True once the response headers were sent. */
  hasResponded = false;
  /** True if the whole body of the response was passed to `data` at once. */
  isUnary = false;
  /** Data that waits for a window update. */
  #blocked: RingQueue<Buffer> | null = null;
  #blockedBytes = 0;
  /** The trailers to send after all data, or null if the response is not complete yet. */
  #trailers: Buffer | null = null;
  #isOver = false;

  constructor(id: number, host: StreamHost, openedMs: number) {
    this.id = id;
    this.openedMs = openedMs;
    this.#host = host;
  }

  get blockedBytes(): number {
    return this.#blockedBytes;
  }

  /** True once nothing more can be sent. */
  get isOver(): boolean {
    return this.#isOver;
  }

  headers(fields: Buffer): void {
    if (this.#isOver) return;
    this.hasResponded = true;
    this.#host.sendHeaders(this, fields, false);
  }

  /** Sends a response that consists only of headers. */
  endWith(fields: Buffer): void {
    if (this.#isOver) return;
    this.#host.sendHeaders(this, fields, true);
    this.#finish();
  }

  /** Sends data, and ends the response if `trailers` is given. The data must not be modified until it is sent. */
  data(data: Buffer, trailers: Buffer | null = null): void {
    if (this.#isOver) return;
    this.#trailers = trailers;
    this.isUnary = trailers !== null && this.#blockedBytes === 0;
    const sent = this.#blockedBytes === 0 ? this.#host.sendData(this, data, trailers) : 0;
    if (sent < data.length) {
      this.#blocked ??= new RingQueue();
      this.#blocked.push(data.subarray(sent));
      this.#block(data.length - sent, 1);
    } else if (trailers !== null) this.#finish();
  }

  /** Ends the response after any pending data. */
  end(trailers: Buffer): void {
    if (this.#isOver) return;
    this.#trailers = trailers;
    if (this.#blockedBytes > 0) return;
    this.#host.sendHeaders(this, trailers, true);
    this.#finish();
  }

  /** Sends blocked data after a window has grown. */
  proceed(): void {
    const before = this.#blockedBytes;
    const blocked = this.#blocked;
    if (blocked === null) return;
    for (let next = blocked.shift(); next !== undefined; next = blocked.shift()) {
      const isLast = blocked.length === 0;
      const sent = this.#host.sendData(this, next, isLast ? this.#trailers : null);
      this.#block(-sent, sent < next.length ? 0 : -1);
      if (sent < next.length) {
        blocked.unshift(next.subarray(sent));
        break;
      }
      if (isLast && this.#trailers !== null) return this.#finish();
    }
    if (this.#blockedBytes < before) this.receiver?.drained();
  }

  reset(code: number): void {
    if (this.#isOver) return;
    this.#host.reset(this, code);
    this.abandon();
  }

  /** Closes the stream without sending anything more, and notifies its receiver. */
  abandon(): void {
    const { receiver } = this;
    this.#finish();
    receiver?.abandoned();
  }

  #finish(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.receiver = null;
    this.#block(-this.#blockedBytes, -(this.#blocked?.length ?? 0));
    this.#blocked = null;
    this.#host.finished(this);
  }

  #block(bytes: number, messages: number): void {
    if (bytes === 0) return;
    this.#blockedBytes += bytes;
    this.#host.blocked(this, bytes, messages);
  }
}
