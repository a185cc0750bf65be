import type { OutgoingHttpHeaders } from 'node:http';
import { bodyBytesOf, Http1Request, type BodyReceiver, type HttpHead } from '../http1/http1-request.ts';
import { encodeAnswer, SHORT_BODY_BYTES_MAX, toClients } from './records.ts';
import type { ThreadConnection } from './thread-pipe.ts';

/** The serving thread's proxy for an HTTP/1.1 request that a client thread has parsed. */
export class ThreadRequest extends Http1Request {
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
