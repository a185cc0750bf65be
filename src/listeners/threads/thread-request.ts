import type { OutgoingHttpHeaders } from 'node:http';
import { bodyBytesOf, Http1Request, type BodyReceiver, type HttpHead } from '../http1/http1-request.ts';
import { encodeAnswer, SHORT_BODY_BYTES_MAX, toClients } from './records.ts';
import type { ThreadConnection } from './thread-pipe.ts';

/** A request by HTTP/1.1 that another thread has read, as this one sees it. */
export class ThreadRequest extends Http1Request {
  readonly #connection: ThreadConnection;
  #receiver: BodyReceiver | null = null;
  /** What came of a short body before anybody wanted it; null for its end. */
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
    if (bodyBytesOf(this.head) > SHORT_BODY_BYTES_MAX) this.#tell(toClients.receive);
    if (this.#unread.length === 0) return;
    this.#connection.clock.defer(() => {
      for (const chunk of this.#unread.splice(0)) this.#read(chunk);
    });
  }

  pause(): void {
    if (!this.#isPaused) this.#tell(toClients.pause);
    this.#isPaused = true;
  }

  resume(): void {
    if (this.#isPaused) this.#tell(toClients.resume);
    this.#isPaused = false;
  }

  takesLong(): void {
    this.#tell(toClients.takesLong);
  }

  answer(status: number, fields: OutgoingHttpHeaders, body: Uint8Array): void {
    const isShort = body.length <= SHORT_BODY_BYTES_MAX;
    if (!isShort) this.write(body);
    this.#tell(toClients.answer, encodeAnswer({ status, fields, ...(isShort && { body }) }));
    this.answered();
  }

  begin(status: number, fields: OutgoingHttpHeaders): void {
    this.#tell(toClients.begin, encodeAnswer({ status, fields }));
  }

  write(bytes: Uint8Array): void {
    if (this.isOver || bytes.length === 0) return;
    this.#unsentBytes += bytes.length;
    this.#tell(toClients.data, bytes);
  }

  end(): void {
    this.#tell(toClients.finish);
    this.answered();
  }

  // What the other thread says.

  /** The next bytes of the body; null: there are no more. */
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

  /** Nothing is said once it is over: the other thread would take that for the next request. */
  #tell(kind: number, payload?: Uint8Array): void {
    const { pipe, number } = this.#connection;
    if (!this.isOver) pipe.send(kind, number, payload);
  }
}
