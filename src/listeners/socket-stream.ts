import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { Clock } from '../base/clock.ts';
import { RingQueue } from '../base/ring-queue.ts';
import type { Peer } from '../service/access/peer.ts';
import type { ClientStream, StreamHandler } from './client-port.ts';
import type { Http1Server } from './http1/http1-server.ts';

/** How long a connection that was ended may take to send its last replies and to be closed by its client, too. */
const closingMsMax = 5_000;

/** The socket is not given much more than this at a time: it tells only of all that it has together whether the client takes it. */
const PIECE_BYTES = 256 * 1_024;

/** The system takes so little at once nearly always. */
const SHORT_BYTES_MAX = 1_024;

const NO_BYTES = new Uint8Array(0);

/** A socket as the logic of a connection uses it. */
export class SocketStream implements ClientStream {
  /** Some of what was written has left, or never will. */
  onSent = (): void => undefined;
  readonly #socket: Socket;
  readonly #clock: Clock;
  /** What the socket was not given yet; a long reply, and whatever comes behind it. */
  readonly #waiting = new RingQueue<Uint8Array>();
  #waitingBytes = 0;
  #hasEnded = false;
  /** With TLS no write is done when the call returns. */
  readonly #isPlain: boolean;
  /** Null: nobody speaks HTTP/1.1 at the port. */
  readonly #http1: Http1Server | null;
  /** That server reads the socket. */
  #isHttp1 = false;

  constructor(socket: Socket, clock: Clock, http1: Http1Server | null = null) {
    this.#http1 = http1;
    this.#socket = socket;
    this.#clock = clock;
    this.#isPlain = !('encrypted' in socket);
  }

  get peer(): Peer {
    return { address: this.#socket.remoteAddress ?? '', certificate: certificateName(this.#socket) };
  }

  get unsentBytes(): number {
    return this.#socket.writableLength + this.#waitingBytes;
  }

  serve(handler: StreamHandler, closed: () => void): void {
    this.onSent = () => handler.drained();
    this.#socket.on('end', () => {
      if (!this.#isHttp1) handler.ended();
    });
    this.#socket.on('close', closed);
    if (this.#http1 === null) this.#serveBytes(handler);
    else this.#serveEither(handler, this.#http1, Buffer.alloc(0));
  }

  write(bytes: Uint8Array): void {
    const isTaken = this.#waiting.length === 0 && this.#socket.writableLength < PIECE_BYTES;
    if (!isTaken || bytes.length > PIECE_BYTES) {
      this.#waiting.push(bytes);
      this.#waitingBytes += bytes.length;
      this.#goOn();
    } else if (this.#isPlain && bytes.length <= SHORT_BYTES_MAX && this.#socket.writableLength === 0) {
      // A callback costs a twentieth of a read, and has nothing to tell of what has left already.
      this.#socket.write(bytes);
      if (this.#socket.writableLength > 0) this.#socket.write(NO_BYTES, this.#sent);
    } else {
      this.#socket.write(bytes, this.#sent);
    }
  }

  pause(): void {
    if (!this.#isHttp1) this.#socket.pause();
  }

  resume(): void {
    if (!this.#isHttp1) this.#socket.resume();
  }

  /**
   * Goes on reading, and drops what it reads: a socket that is closed with input unread is reset, and the client
   * might lose the last replies.
   */
  end(): void {
    this.#socket.resume();
    this.#hasEnded = true;
    if (this.#waiting.length === 0) this.#end();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  #serveBytes(handler: StreamHandler): void {
    this.#socket.on('data', (chunk) => handler.received(chunk));
  }

  /** Reads until the first bytes tell whether the client speaks HTTP/1.1. */
  #serveEither(handler: StreamHandler, http1: Http1Server, first: Buffer): void {
    const { otherPrefix } = http1;
    if (first.length < otherPrefix.length) {
      this.#socket.once('data', (chunk) => this.#serveEither(handler, http1, Buffer.concat([first, chunk])));
    } else if (otherPrefix.length > 0 && otherPrefix.equals(first.subarray(0, otherPrefix.length))) {
      this.#serveBytes(handler);
      handler.received(first);
    } else {
      this.#isHttp1 = true;
      http1.serve(this.#socket, (request) => handler.requested?.(request));
      if (first.length > 0) this.#socket.unshift(first);
    }
  }

  readonly #sent = (): void => {
    if (this.#waiting.length > 0) this.#goOn();
    this.onSent();
  };

  /** Gives the socket more, as long as the network takes it. */
  #goOn(): void {
    while (!this.#socket.destroyed && this.#socket.writableLength < PIECE_BYTES) {
      const next = this.#waiting.shift();
      if (next === undefined) break;
      const piece = next.subarray(0, PIECE_BYTES);
      if (piece.length < next.length) this.#waiting.unshift(next.subarray(PIECE_BYTES));
      this.#waitingBytes -= piece.length;
      this.#socket.write(piece, this.#sent);
    }
    if (this.#hasEnded && this.#waiting.length === 0) this.#end();
  }

  #end(): void {
    this.#socket.end(() => {
      if (this.#socket.destroyed) return;
      const patience = this.#clock.setTimer(closingMsMax, () => this.destroy());
      this.#socket.once('close', () => patience.cancel());
    });
  }
}

/** Only a certificate that was signed by an authority of the configuration says who somebody is. */
function certificateName(socket: Socket): string | null {
  if (!('getPeerCertificate' in socket)) return null;
  const tlsSocket = socket as TLSSocket;
  const name: unknown = tlsSocket.authorized ? tlsSocket.getPeerCertificate().subject?.CN : null;
  return typeof name === 'string' ? name : null;
}
