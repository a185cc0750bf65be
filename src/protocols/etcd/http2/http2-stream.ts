import { RingQueue } from '../../../base/ring-queue.ts';

/** What is told of a request to who answers it. */
export interface StreamReceiver {
  /** The next piece of the body; it aliases what was received. */
  received(bytes: Buffer): void;
  /** The client sends no more, and may still read. */
  ended(): void;
  /** The client does not want the answer any more, or is gone. Nothing is told after this. */
  abandoned(): void;
  /** Some of what the client did not take has left. */
  drained(): void;
}

/** Of a body that is of no use to anybody. */
export const nobody: StreamReceiver = {
  received: () => undefined,
  ended: () => undefined,
  abandoned: () => undefined,
  drained: () => undefined,
};

/** In the place of trailers: the answer ends with its data. */
export const NO_TRAILERS: Buffer = Buffer.alloc(0);

/** What a stream asks of its connection. */
export interface StreamHost {
  /** Sends what the client takes now: returns how many bytes of the data. */
  sendData(stream: Http2Stream, data: Buffer, trailers: Buffer | null): number;
  sendHeaders(stream: Http2Stream, fields: Buffer, isEnd: boolean): void;
  reset(stream: Http2Stream, code: number): void;
  /** It has sent all. */
  finished(stream: Http2Stream): void;
  /** The bytes and the messages that wait for a window update have changed by these amounts. */
  blocked(bytes: number, messages: number): void;
}

/** One request and its answer. */
export class Http2Stream {
  readonly id: number;
  readonly #host: StreamHost;
  receiver: StreamReceiver | null = null;
  /** The send window of this stream minus the initial window, which the client can change for all streams at once. */
  credit = 0;
  /** What the client has sent since it was last told that it may send more. */
  receivedBytes = 0;
  /** The client sends no more. */
  hasEnded = false;
  /** Held back, as the client takes no more now. */
  #blocked: RingQueue<Buffer> | null = null;
  #blockedBytes = 0;
  /** Behind all data; null: not known yet. */
  #trailers: Buffer | null = null;
  #isOver = false;

  constructor(id: number, host: StreamHost) {
    this.id = id;
    this.#host = host;
  }

  get blockedBytes(): number {
    return this.#blockedBytes;
  }

  /** Whether nothing more may be sent. */
  get isOver(): boolean {
    return this.#isOver;
  }

  headers(fields: Buffer): void {
    if (!this.#isOver) this.#host.sendHeaders(this, fields, false);
  }

  /** The answer is nothing but these fields. */
  endWith(fields: Buffer): void {
    if (this.#isOver) return;
    this.#host.sendHeaders(this, fields, true);
    this.#finish();
  }

  /** `trailers`: this is all. The data must not change until it was sent. */
  data(data: Buffer, trailers: Buffer | null = null): void {
    if (this.#isOver) return;
    this.#trailers = trailers;
    const sent = this.#blockedBytes === 0 ? this.#host.sendData(this, data, trailers) : 0;
    if (sent < data.length) {
      this.#blocked ??= new RingQueue();
      this.#blocked.push(data.subarray(sent));
      this.#block(data.length - sent, 1);
    } else if (trailers !== null) this.#finish();
  }

  /** Nothing comes behind what was sent. */
  end(trailers: Buffer): void {
    if (this.#isOver) return;
    this.#trailers = trailers;
    if (this.#blockedBytes > 0) return;
    this.#host.sendHeaders(this, trailers, true);
    this.#finish();
  }

  /** The client may take more. */
  goOn(): void {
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

  /** Nothing more is sent, nor told. */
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
    this.#host.blocked(bytes, messages);
  }
}
