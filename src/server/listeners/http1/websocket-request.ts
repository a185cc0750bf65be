import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import type { WebSocket } from 'ws';
import { FULL_BYTES, headOf, Http1Request, type BodyReceiver } from './http1-request.ts';

const NEWLINE = Buffer.from('\n');
const NORMAL_CLOSURE = 1_000;

/**
 * A request that asks for a WebSocket, presented as a stream of lines in both directions: each message is one line of
 * the request or response body. `receive` accepts the upgrade, and a response before that refuses it. The request body
 * has no end, and the end of the response closes the connection.
 */
export class WebSocketRequest extends Http1Request {
  readonly #request: IncomingMessage;
  readonly #socket: IncomingMessage['socket'];
  readonly #messageBytesMax: number;
  #isAccepted = false;
  /** Null until the handshake is complete. */
  #webSocket: WebSocket | null = null;
  /** Output that waits for the handshake. */
  readonly #waiting: Uint8Array[] = [];
  #unsentBytes = 0;
  #isPaused = false;

  constructor(request: IncomingMessage, messageBytesMax: number) {
    super({ ...headOf(request), isWebSocket: true });
    this.#request = request;
    this.#socket = request.socket;
    this.#messageBytesMax = messageBytesMax;
  }

  get unsentBytes(): number {
    return this.#unsentBytes;
  }

  receive(receiver: BodyReceiver): void {
    if (this.isOver) return;
    this.#isAccepted = true;
    this.#upgrade(receiver).catch((error: unknown) => {
      this.#socket.destroy();
      this.guard.fail(error);
    });
  }

  pause(): void {
    if (this.isOver) return;
    this.#isPaused = true;
    this.#webSocket?.pause();
  }

  resume(): void {
    this.#isPaused = false;
    this.#webSocket?.resume();
  }

  takesLong(): void {
    // A WebSocket closes whenever its client half-closes.
  }

  answer(status: number, fields: OutgoingHttpHeaders, body: Uint8Array): void {
    if (this.isOver) return;
    if (this.#isAccepted) {
      this.write(Buffer.concat([body, NEWLINE]));
      return this.end();
    }
    this.answered();
    const lines = Object.entries({ ...fields, connection: 'close' }).map(
      ([name, value]) => `${name}: ${String(value)}\r\n`,
    );
    this.#socket.write(`HTTP/1.1 ${status} \r\n${lines.join('')}\r\n`);
    this.#socket.write(body);
    this.#socket.destroySoon();
  }

  begin(): void {
    // The handshake takes the place of the response head.
  }

  write(bytes: Uint8Array): void {
    if (this.isOver) return;
    this.#unsentBytes += bytes.length;
    this.#waiting.push(bytes);
    this.#proceed();
  }

  end(): void {
    if (this.isOver) return;
    this.answered();
    // The client's close frame must be read.
    this.resume();
    this.#proceed();
  }

  /** Loads `ws` on first use, because few servers ever need it. An invalid handshake gets an HTTP error from `ws`. */
  async #upgrade(receiver: BodyReceiver): Promise<void> {
    const { WebSocketServer } = await import('ws');
    const server = new WebSocketServer({
      ...{ noServer: true, clientTracking: false, autoPong: false, maxPayload: this.#messageBytesMax },
    });
    server.handleUpgrade(this.#request, this.#socket, Buffer.alloc(0), (webSocket) => {
      this.#webSocket = webSocket;
      // After a protocol error, `ws` closes the connection itself.
      webSocket.on('error', () => undefined);
      // A client that does not read gets no pongs, which would otherwise accumulate.
      webSocket.on('ping', (data) => {
        if (webSocket.bufferedAmount < FULL_BYTES) webSocket.pong(data);
      });
      webSocket.on('message', (message: Buffer) => {
        if (!this.isOver) this.guard.run(() => receiver.received(Buffer.concat([message, NEWLINE])));
      });
      if (this.#isPaused) webSocket.pause();
      this.#proceed();
    });
  }

  /** A line that is written in several parts becomes a fragmented message. */
  #proceed(): void {
    const webSocket = this.#webSocket;
    if (webSocket === null) return;
    for (const bytes of this.#waiting.splice(0)) {
      for (let start = 0; start < bytes.length;) {
        const newline = bytes.indexOf(NEWLINE[0] as number, start);
        const fin = newline !== -1;
        const part = bytes.subarray(start, fin ? newline : bytes.length);
        const length = part.length + Number(fin);
        start += length;
        webSocket.send(part, { binary: false, fin }, (error) => {
          // After a write error, the connection is about to close.
          if (error) return;
          this.#unsentBytes -= length;
          this.guard.run(this.onSent);
        });
      }
    }
    if (this.isOver) webSocket.close(NORMAL_CLOSURE);
  }
}
