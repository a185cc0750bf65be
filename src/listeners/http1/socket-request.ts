import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { RingQueue } from '../../base/ring-queue.ts';
import { bodyBytesOf, Http1Request, type BodyReceiver } from './http1-request.ts';

/** Node is not given much more than this at a time: it tells only of all that it has together whether the client takes it. */
const PIECE_BYTES = 64 * 1_024;

/** So long a client may be silent who has his answer and still owes a part of his body. */
const SILENT_MS_MAX = 2_000;

/** A request whose socket this thread holds. */
export class SocketRequest extends Http1Request {
  readonly #request: IncomingMessage;
  readonly #response: ServerResponse;
  /** Of the answer, what Node was not given yet. */
  #waiting: RingQueue<Uint8Array> | null = null;
  #waitingBytes = 0;
  /** What Node was given, and has not sent. */
  #givenBytes = 0;
  /** Before, Node's stream is left alone: if it were resumed, what it has read would be lost. */
  #isReceiving = false;
  #isPaused = false;
  #takesLong = false;
  #hasInputEnded = false;
  /** All of the answer has gone to Node, but for its end, which waits for that of the body. */
  #isLingering = false;

  constructor(request: IncomingMessage, response: ServerResponse) {
    const { method = '', url = '', headers } = request;
    super({ method, url, headers });
    this.#request = request;
    this.#response = response;
  }

  get unsentBytes(): number {
    return this.#waitingBytes + this.#givenBytes;
  }

  receive(receiver: BodyReceiver): void {
    this.#request.on('data', (chunk: Buffer) => {
      if (!this.isOver) this.guard.run(() => receiver.received(chunk));
    });
    this.#request.on('end', () => {
      if (!this.isOver) this.guard.run(() => receiver.ended());
    });
    this.#isReceiving = true;
    if (this.#isPaused) this.#request.pause();
    this.#endIfGone();
  }

  pause(): void {
    if (this.isOver) return;
    this.#isPaused = true;
    if (this.#isReceiving) this.#request.pause();
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    if (this.#isReceiving) this.#request.resume();
  }

  answer(status: number, fields: OutgoingHttpHeaders, body: Uint8Array): void {
    if (this.isOver) return;
    this.#response.writeHead(status, fields);
    if (body.length > PIECE_BYTES || this.#isBodyComing) {
      this.write(body);
      return this.end();
    }
    this.answered();
    this.#response.end(body);
  }

  begin(status: number, fields: OutgoingHttpHeaders): void {
    if (this.isOver) return;
    this.#response.writeHead(status, fields).flushHeaders();
    this.takesLong();
  }

  write(bytes: Uint8Array): void {
    if (this.isOver || bytes.length === 0) return;
    this.#waiting ??= new RingQueue();
    for (let at = 0; at < bytes.length; at += PIECE_BYTES)
      this.#waiting.push(bytes.subarray(at, at + PIECE_BYTES));
    this.#waitingBytes += bytes.length;
    this.#goOn();
  }

  end(): void {
    if (this.isOver) return;
    this.answered();
    this.#goOn();
  }

  takesLong(): void {
    this.#takesLong = true;
    this.#endIfGone();
  }

  /** Nothing more comes of the connection: the client has ended his side, or has sent what is no request. */
  inputEnded(): void {
    this.#hasInputEnded = true;
    this.#endLingering();
    this.#endIfGone();
  }

  protected override answered(): void {
    super.answered();
    this.resume();
  }

  get #isBodyComing(): boolean {
    return !this.#request.complete && !this.#hasInputEnded && bodyBytesOf(this.head) > 0;
  }

  #endIfGone(): void {
    if (!this.#hasInputEnded || this.isOver) return;
    if (this.#takesLong || (this.#isReceiving && !this.#request.complete)) this.#request.socket.destroySoon();
  }

  /** Gives Node more, as long as the network takes it. */
  #goOn(): void {
    const response = this.#response;
    while (this.#givenBytes < PIECE_BYTES) {
      const piece = this.#waiting?.shift();
      if (piece === undefined) break;
      this.#waitingBytes -= piece.length;
      this.#givenBytes += piece.length;
      response.write(piece, (error) => {
        // The connection is about to be closed.
        if (error) return;
        this.#givenBytes -= piece.length;
        this.#goOn();
        this.guard.run(this.onSent);
      });
    }
    if (!this.isOver || this.#waitingBytes > 0 || response.writableEnded || this.#isLingering) return;
    if (this.#isBodyComing) this.#linger();
    else response.end();
  }

  /** Drops the rest of the body first: Node may close the connection behind the answer, which with input unread resets it, and the answer is lost. */
  #linger(): void {
    this.#isLingering = true;
    this.#response.flushHeaders();
    this.#request.setTimeout(SILENT_MS_MAX, this.#endLingering).once('end', this.#endLingering).resume();
  }

  readonly #endLingering = (): void => {
    if (!this.#isLingering) return;
    this.#isLingering = false;
    this.#request.setTimeout(0);
    this.#response.end();
  };
}
