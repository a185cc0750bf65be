import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { RingQueue } from '../../../base/ring-queue.ts';
import { countChunk } from '../../../common/long-work.ts';
import { writeBytesOf } from '../../../common/tls/tls-buffers.ts';
import { bodyBytesOf, headOf, Http1Request, type BodyReceiver } from './http1-request.ts';

/**
 * Roughly the most data passed to Node.js at a time. Node.js reports a flush only for everything that it has
 * buffered, so larger writes would hide a client's progress.
 */
const CHUNK_BYTES = 64 * 1_024;

/** How long a client that has its response can stay idle before it finishes sending the request body. */
const SILENT_MS_MAX = 2_000;

/** A request whose socket this thread holds. */
export class SocketRequest extends Http1Request {
  readonly #request: IncomingMessage;
  readonly #response: ServerResponse;
  readonly #chunkBytes: number;
  /** Response chunks not yet passed to Node.js. */
  #waiting: RingQueue<Uint8Array> | null = null;
  #waitingBytes = 0;
  /** Bytes passed to Node.js but not yet flushed. */
  #givenBytes = 0;
  /** The request stream must not be resumed before `receive`, or its buffered data would be lost. */
  #isReceiving = false;
  #isPaused = false;
  #wasPaused = false;
  #takesLong = false;
  #hasInputEnded = false;
  /** True if the whole response was passed to Node.js, but ending it waits for the end of the request body. */
  #isLingering = false;

  constructor(request: IncomingMessage, response: ServerResponse) {
    super(headOf(request));
    this.#request = request;
    this.#response = response;
    this.#chunkBytes = writeBytesOf(request.socket, CHUNK_BYTES);
  }

  get unsentBytes(): number {
    return this.#waitingBytes + this.#givenBytes;
  }

  receive(receiver: BodyReceiver): void {
    this.#request.on('data', (chunk: Buffer) => {
      countChunk(chunk);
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
    this.#isPaused = this.#wasPaused = true;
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
    if (body.length > this.#chunkBytes || this.#isBodyComing) {
      this.write(body);
      return this.end();
    }
    this.answered();
    this.#response.end(body);
  }

  begin(status: number, fields: OutgoingHttpHeaders): void {
    if (this.isOver) return;
    this.#response.writeHead(status, fields).flushHeaders();
  }

  write(bytes: Uint8Array): void {
    if (this.isOver || bytes.length === 0) return;
    this.#waiting ??= new RingQueue();
    for (let at = 0; at < bytes.length; at += this.#chunkBytes)
      this.#waiting.push(bytes.subarray(at, at + this.#chunkBytes));
    this.#waitingBytes += bytes.length;
    this.#proceed();
  }

  end(): void {
    if (this.isOver) return;
    this.answered();
    this.#proceed();
  }

  takesLong(): void {
    this.#takesLong = true;
    this.#endIfGone();
  }

  /** True if the body has been paused at any time since the last call. */
  takeWasPaused(): boolean {
    const wasPaused = this.#wasPaused;
    this.#wasPaused = this.#isPaused;
    return wasPaused;
  }

  /** Called when no more input will arrive, because the client half-closed or sent a malformed request. */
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

  /** Passes waiting chunks to Node.js as fast as the network accepts them. */
  #proceed(): void {
    const response = this.#response;
    while (this.#givenBytes < this.#chunkBytes) {
      const part = this.#waiting?.shift();
      if (part === undefined) break;
      countChunk(part);
      this.#waitingBytes -= part.length;
      this.#givenBytes += part.length;
      response.write(part, (error) => {
        // After a write error, the connection is about to close.
        if (error) return;
        this.#givenBytes -= part.length;
        this.#proceed();
        this.guard.run(this.onSent);
      });
    }
    if (!this.isOver || this.#waitingBytes > 0 || response.writableEnded || this.#isLingering) return;
    if (this.#isBodyComing) this.#linger();
    else response.end();
  }

  /**
   * Discards the rest of the body before ending the response. Node.js may close the connection after the
   * response, and with unread input that causes a reset, which loses the response.
   */
  #linger(): void {
    this.#isLingering = true;
    this.#response.flushHeaders();
    if (!this.#isReceiving) this.#request.on('data', countChunk);
    this.#request.setTimeout(SILENT_MS_MAX, this.#endLingering).once('end', this.#endLingering).resume();
  }

  readonly #endLingering = (): void => {
    if (!this.#isLingering) return;
    this.#isLingering = false;
    this.#request.setTimeout(0);
    this.#response.end();
  };
}
