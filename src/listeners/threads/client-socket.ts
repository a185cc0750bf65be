import { KvraftError } from '../../base/errors.ts';
import type { ClientStream, StreamHandler } from '../client-port.ts';
import { errorBody } from '../http1/error-body.ts';
import { bodyBytesOf, type Http1Request } from '../http1/http1-request.ts';
import { PAYLOAD_BYTES_MAX } from './byte-ring.ts';
import {
  decodeAnswer,
  encode,
  fromClients,
  SHORT_BODY_BYTES_MAX,
  toClients,
  REPORTED_BYTES_MIN,
} from './records.ts';
import type { ThreadPipe } from './thread-pipe.ts';

/** One connection in a client thread. It converts the client's input to records, and records to output. */
export class ClientSocket implements StreamHandler {
  readonly #number: number;
  readonly #stream: ClientStream;
  readonly #pipe: ThreadPipe;
  /** Called after input was forwarded to the serving thread. */
  readonly #onPassed: () => void;
  /** The latest request of an HTTP/1.1 client. Data records belong to this request. */
  #request: Http1Request | null = null;
  /** Response body chunks that arrive before the response head. Null once the head has arrived. */
  #body: Buffer[] | null = null;
  /** Written bytes that have not been reported to the serving thread as flushed. */
  #unreportedBytes = 0;
  /** True if the serving thread has paused input. */
  #isPaused = false;
  #isHeld = false;
  /** True once the connection is closing, so input is ignored. */
  #isEnding = false;

  constructor(number: number, stream: ClientStream, pipe: ThreadPipe, onPassed: () => void) {
    this.#number = number;
    this.#stream = stream;
    this.#pipe = pipe;
    this.#onPassed = onPassed;
  }

  /** Pauses or resumes input on this thread's own behalf, independently of the serving thread. */
  hold(isHeld: boolean): void {
    this.#isHeld = isHeld;
    this.#regulate();
  }

  // Events from the client.

  received(chunk: Buffer): void {
    if (this.#isEnding) return;
    this.#pipe.send(fromClients.data, this.#number, chunk);
    this.#onPassed();
  }

  ended(): void {
    this.#pipe.send(fromClients.ended, this.#number);
  }

  drained(): void {
    const taken = this.#unreportedBytes - (this.#request ?? this.#stream).unsentBytes;
    if (taken < (this.#request === null ? REPORTED_BYTES_MIN : 1)) return;
    this.#unreportedBytes -= taken;
    const payload = Buffer.allocUnsafe(4);
    payload.writeUInt32LE(taken);
    this.#pipe.send(fromClients.taken, this.#number, payload);
  }

  requested(request: Http1Request): void {
    const head = encode(request.head);
    if (head.length > PAYLOAD_BYTES_MAX) return refuseHead(request);
    this.#request = request;
    this.#body = [];
    this.#unreportedBytes = 0;
    this.#isPaused = false;
    this.#pipe.send(fromClients.request, this.#number, head);
    request.onSent = () => this.drained();
    request.whenClosed(() => this.#pipe.send(fromClients.requestClosed, this.#number));
    if (this.#isHeld) request.pause();
    const bodyBytes = bodyBytesOf(request.head);
    if (bodyBytes > 0 && bodyBytes <= SHORT_BODY_BYTES_MAX) request.receive(this);
  }

  // Records from the serving thread.

  handleRecord(kind: number, payload: Buffer): void {
    switch (kind) {
      case toClients.data:
        this.#unreportedBytes += payload.length;
        if (this.#body !== null) return void this.#body.push(payload);
        (this.#request ?? this.#stream).write(payload);
        return this.drained();
      case toClients.answer:
      case toClients.begin: {
        const { status, fields, body } = decodeAnswer(payload);
        const chunks = this.#body ?? [];
        this.#body = null;
        if (kind === toClients.begin) return this.#request?.begin(status, fields);
        return this.#request?.answer(status, fields, chunks.length === 0 ? body : Buffer.concat(chunks));
      }
      case toClients.finish:
        return this.#request?.end();
      case toClients.takesLong:
        return this.#request?.takesLong();
      case toClients.receive:
        return this.#request?.receive(this);
      case toClients.pause:
      case toClients.resume:
        this.#isPaused = kind === toClients.pause;
        return this.#regulate();
      case toClients.end:
        this.#isEnding = true;
        return this.#stream.end();
      case toClients.destroy:
        return this.#stream.destroy();
    }
  }

  #regulate(): void {
    if (this.#isEnding) return;
    const input = this.#request ?? this.#stream;
    if (this.#isPaused || this.#isHeld) input.pause();
    else input.resume();
  }
}

/** Responds with 431. Node.js rejects much smaller headers itself, unless it runs with `--max-http-header-size`. */
function refuseHead(request: Http1Request): void {
  const body = errorBody(
    new KvraftError('TOO_LARGE', `the request headers exceed the limit of ${PAYLOAD_BYTES_MAX} bytes`),
  );
  request.answer(431, { 'Content-Type': 'application/json', 'Content-Length': body.length }, body);
}
