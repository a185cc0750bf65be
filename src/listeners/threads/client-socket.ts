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
  TOLD_BYTES_MIN,
} from './records.ts';
import type { ThreadPipe } from './thread-pipe.ts';

/** One client, as his thread sees him: what he sends becomes records, and records become what he is sent. */
export class ClientSocket implements StreamHandler {
  readonly #number: number;
  readonly #stream: ClientStream;
  readonly #pipe: ThreadPipe;
  /** Bytes of his were passed on. */
  readonly #onPassed: () => void;
  /** Where he speaks HTTP/1.1, his last request: bytes are of that. */
  #request: Http1Request | null = null;
  /** Of the answer to that, the body that comes before its head; null once the head is there. */
  #body: Buffer[] | null = null;
  /** Of what was written, what the serving thread does not know to be taken. */
  #untoldBytes = 0;
  /** The serving thread wants nothing more for now. */
  #isPaused = false;
  #isHeld = false;
  /** Nothing that the client says matters any more. */
  #isEnding = false;

  constructor(number: number, stream: ClientStream, pipe: ThreadPipe, onPassed: () => void) {
    this.#number = number;
    this.#stream = stream;
    this.#pipe = pipe;
    this.#onPassed = onPassed;
  }

  /** Whether he is read, as far as that is up to this thread. */
  hold(isHeld: boolean): void {
    this.#isHeld = isHeld;
    this.#regulate();
  }

  // Of the client.

  received(chunk: Buffer): void {
    if (this.#isEnding) return;
    this.#pipe.send(fromClients.data, this.#number, chunk);
    this.#onPassed();
  }

  ended(): void {
    this.#pipe.send(fromClients.ended, this.#number);
  }

  drained(): void {
    const taken = this.#untoldBytes - (this.#request ?? this.#stream).unsentBytes;
    if (taken < (this.#request === null ? TOLD_BYTES_MIN : 1)) return;
    this.#untoldBytes -= taken;
    const payload = Buffer.allocUnsafe(4);
    payload.writeUInt32LE(taken);
    this.#pipe.send(fromClients.taken, this.#number, payload);
  }

  requested(request: Http1Request): void {
    const head = encode(request.head);
    if (head.length > PAYLOAD_BYTES_MAX) return refuseHead(request);
    this.#request = request;
    this.#body = [];
    this.#untoldBytes = 0;
    this.#isPaused = false;
    this.#pipe.send(fromClients.request, this.#number, head);
    request.onSent = () => this.drained();
    request.whenClosed(() => this.#pipe.send(fromClients.requestClosed, this.#number));
    if (this.#isHeld) request.pause();
    const bodyBytes = bodyBytesOf(request.head);
    if (bodyBytes > 0 && bodyBytes <= SHORT_BODY_BYTES_MAX) request.receive(this);
  }

  // Of the serving thread.

  told(kind: number, payload: Buffer): void {
    switch (kind) {
      case toClients.data:
        this.#untoldBytes += payload.length;
        if (this.#body !== null) return void this.#body.push(payload);
        (this.#request ?? this.#stream).write(payload);
        return this.drained();
      case toClients.answer:
      case toClients.begin: {
        const { status, fields, body } = decodeAnswer(payload);
        const pieces = this.#body ?? [];
        this.#body = null;
        if (kind === toClients.begin) return this.#request?.begin(status, fields);
        return this.#request?.answer(status, fields, pieces.length === 0 ? body : Buffer.concat(pieces));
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

/** Node refuses far shorter ones, unless it was started with `--max-http-header-size`. */
function refuseHead(request: Http1Request): void {
  const body = errorBody(
    new KvraftError('TOO_LARGE', `header fields take at most ${PAYLOAD_BYTES_MAX} bytes`),
  );
  request.answer(431, { 'Content-Type': 'application/json', 'Content-Length': body.length }, body);
}
