import type { OutgoingHttpHeaders } from 'node:http';
import { RingQueue } from '../../../base/ring-queue.ts';
import type { Peer } from '../../service/access/peer.ts';
import type { ClientStream, StreamHandler } from '../client-port.ts';
import { bodyBytesOf, Http1Request, type HttpHead, type BodyReceiver } from '../http1/http1-request.ts';
import {
  CONSUMED_BYTES,
  toClients,
  REPORTED_BYTES_MIN,
  encodeAnswer,
  SHORT_BODY_BYTES_MAX,
} from './records.ts';
import type { ThreadConnection, ThreadPipe } from './thread-pipe.ts';

const nothing = (): void => undefined;

/** The serving thread's proxy for a connection whose socket a client thread holds. */
export class ThreadStream implements ClientStream {
  readonly peer: Peer;
  readonly #connection: ThreadConnection;
  readonly #pipe: ThreadPipe;
  readonly #number: number;
  #handler: StreamHandler | null = null;
  #onClosed = nothing;
  /** The latest request of an HTTP/1.1 client. Data records belong to this request. */
  #request: ThreadRequest | null = null;
  /** Written bytes that have not been reported as flushed. */
  #untakenBytes = 0;
  /** Input that was delivered, and has not been reported as consumed. */
  #consumedBytes = 0;
  #isPaused = false;
  /** True if the client thread has paused the socket. It resumes only once `#unread` is empty. */
  #isSocketPaused = false;
  /** Input that was already in transit when the stream was paused. Null marks the end of input. */
  #unread: RingQueue<Buffer | null> | null = null;
  #hasEnded = false;
  #isOver = false;

  constructor(connection: ThreadConnection, peer: Peer) {
    this.peer = peer;
    this.#connection = connection;
    this.#pipe = connection.pipe;
    this.#number = connection.number;
  }

  get unsentBytes(): number {
    return this.#untakenBytes < REPORTED_BYTES_MIN ? 0 : this.#untakenBytes;
  }

  serve(handler: StreamHandler, closed: () => void): void {
    this.#handler = handler;
    this.#onClosed = closed;
  }

  write(bytes: Uint8Array): void {
    if (this.#isOver || bytes.length === 0) return;
    this.#untakenBytes += bytes.length;
    this.#pipe.send(toClients.data, this.#number, bytes);
  }

  pause(): void {
    this.#isPaused = true;
    this.#pauseSocket(true);
  }

  resume(): void {
    this.#isPaused = false;
    // Streams must not call back synchronously. Besides, the input that other streams hold may renew the pause before any socket resumes.
    this.#connection.clock.defer(() => this.#readOn());
  }

  end(): void {
    this.#sendRecord(toClients.end);
    this.#hasEnded = true;
  }

  destroy(): void {
    this.#sendRecord(toClients.destroy);
    this.#isOver = true;
  }

  // Events from the client thread.

  /** Delivers a chunk of input, or null at its end. */
  received(chunk: Buffer | null): void {
    if (this.#isOver) return;
    if (this.#request !== null) return this.#request.received(chunk);
    if (!this.#isPaused && this.#unread === null) return this.#read(chunk);
    this.#unread ??= new RingQueue();
    this.#unread.push(chunk);
  }

  requested(head: HttpHead): void {
    this.#request = new ThreadRequest(head, this.#connection);
    // Undo a pause from before the protocol was known, which would hold back the request body.
    this.#isPaused = false;
    this.#pauseSocket(false);
    // Do not execute a request that can no longer be answered.
    if (this.#isOver || this.#hasEnded) this.#request.closed();
    else this.#handler?.requested?.(this.#request);
  }

  requestClosed(): void {
    this.#request?.closed();
  }

  taken(bytes: number): void {
    if (this.#request !== null) return this.#request.taken(bytes);
    this.#untakenBytes -= bytes;
    this.#handler?.drained();
  }

  closed(): void {
    this.#isOver = true;
    this.#unread = null;
    this.#request?.closed();
    this.#onClosed();
  }

  #sendRecord(kind: number): void {
    if (!this.#isOver) this.#pipe.send(kind, this.#number);
  }

  #readOn(): void {
    const unread = this.#unread;
    while (unread !== null && unread.length > 0 && !this.#isPaused && !this.#isOver)
      this.#read(unread.shift() ?? null);
    if (unread?.length === 0) this.#unread = null;
    if (!this.#isPaused) this.#pauseSocket(false);
  }

  #pauseSocket(isPaused: boolean): void {
    if (isPaused !== this.#isSocketPaused) this.#sendRecord(isPaused ? toClients.pause : toClients.resume);
    this.#isSocketPaused = isPaused;
  }

  #read(chunk: Buffer | null): void {
    if (chunk === null) return this.#handler?.ended();
    for (
      this.#consumedBytes += chunk.length;
      this.#consumedBytes >= CONSUMED_BYTES;
      this.#consumedBytes -= CONSUMED_BYTES
    )
      this.#sendRecord(toClients.consumed);
    this.#handler?.received(chunk);
  }
}

/** The serving thread's proxy for an HTTP/1.1 request that a client thread has parsed. */
class ThreadRequest extends Http1Request {
  readonly #connection: ThreadConnection;
  #receiver: BodyReceiver | null = null;
  /** Chunks of a small body that arrived before `receive` was called. Null marks the end. */
  #unread: (Buffer | null)[];
  #unsentBytes = 0;
  #isPaused = false;

  constructor(head: HttpHead, connection: ThreadConnection) {
    super(head);
    this.#connection = connection;
    this.#unread = bodyBytesOf(head) === 0 ? [null] : [];
  }

  get unsentBytes(): number {
    return this.#unsentBytes;
  }

  receive(receiver: BodyReceiver): void {
    this.#receiver = receiver;
    if (bodyBytesOf(this.head) > SHORT_BODY_BYTES_MAX) this.#sendRecord(toClients.receive);
    if (this.#unread.length === 0) return;
    this.#connection.clock.defer(() => {
      for (const chunk of this.#unread.splice(0)) this.#read(chunk);
    });
  }

  pause(): void {
    if (!this.#isPaused) this.#sendRecord(toClients.pause);
    this.#isPaused = true;
  }

  resume(): void {
    if (this.#isPaused) this.#sendRecord(toClients.resume);
    this.#isPaused = false;
  }

  takesLong(): void {
    this.#sendRecord(toClients.takesLong);
  }

  answer(status: number, fields: OutgoingHttpHeaders, body: Uint8Array): void {
    const isShort = body.length <= SHORT_BODY_BYTES_MAX;
    if (!isShort) this.write(body);
    this.#sendRecord(toClients.answer, encodeAnswer({ status, fields, ...(isShort && { body }) }));
    this.answered();
  }

  begin(status: number, fields: OutgoingHttpHeaders): void {
    this.#sendRecord(toClients.begin, encodeAnswer({ status, fields }));
  }

  write(bytes: Uint8Array): void {
    if (this.isOver || bytes.length === 0) return;
    this.#unsentBytes += bytes.length;
    this.#sendRecord(toClients.data, bytes);
  }

  end(): void {
    this.#sendRecord(toClients.finish);
    this.answered();
  }

  // Events from the client thread.

  /** Delivers a chunk of the body, or null at its end. */
  received(chunk: Buffer | null): void {
    if (this.#receiver === null || this.#unread.length > 0) this.#unread.push(chunk);
    else this.#read(chunk);
  }

  taken(bytes: number): void {
    this.#unsentBytes -= bytes;
    this.guard.run(this.onSent);
  }

  #read(chunk: Buffer | null): void {
    if (this.isOver) return;
    this.guard.run(() => (chunk === null ? this.#receiver?.ended() : this.#receiver?.received(chunk)));
  }

  /** Sends a record unless the request is over, in which case the client thread would apply it to the next request. */
  #sendRecord(kind: number, payload?: Uint8Array): void {
    const { pipe, number } = this.#connection;
    if (!this.isOver) pipe.send(kind, number, payload);
  }
}
