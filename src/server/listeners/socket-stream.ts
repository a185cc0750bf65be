import { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { Clock } from '../../base/clock.ts';
import { descriptorOf, setTlsReading, withDirectReads, writeDirectly } from '../../base/direct-socket.ts';
import { RingQueue } from '../../base/ring-queue.ts';
import { countChunk } from '../../common/long-work.ts';
import { writeBytesOf } from '../../common/tls/tls-buffers.ts';
import type { Peer } from '../service/access/peer.ts';
import type { ClientStream, StreamHandler } from './client-port.ts';
import type { Http1Server } from './http1/http1-server.ts';

/** How long an ended connection waits for the client to close its side. */
const CLOSING_MS_MAX = 5_000;

/**
 * Roughly the most data passed to the socket at a time. It reports a flush only for everything that it has
 * buffered, so larger writes would hide a client's progress.
 */
const CHUNK_BYTES = 256 * 1_024;

/** Gets the first input of a connection. Returns true if it belongs to another protocol, which then owns the socket. */
export type Divert = (socket: Socket, first: Buffer) => boolean;

/** Adapts a socket to `ClientStream`. */
export class SocketStream implements ClientStream {
  /** Called when some output was flushed or discarded. */
  onSent = (): void => undefined;
  #socket: Socket;
  readonly #clock: Clock;
  /** Output not yet passed to the socket: a large reply and everything after it. */
  readonly #waiting = new RingQueue<Uint8Array>();
  #waitingBytes = 0;
  #hasEnded = false;
  readonly #descriptor: number;
  /** Null if the port does not serve HTTP/1.1. */
  readonly #http1: Http1Server | null;
  /** True if the HTTP/1.1 server has taken over reading the socket. */
  #isHttp1 = false;
  readonly #divert: Divert | undefined;

  constructor(socket: Socket, clock: Clock, http1: Http1Server | null = null, divert?: Divert) {
    this.#divert = divert;
    this.#http1 = http1;
    this.#socket = socket;
    this.#clock = clock;
    this.#descriptor = descriptorOf(socket);
  }

  get peer(): Peer {
    const { remoteAddress: address = '', remotePort: port = 0, localAddress } = this.#socket;
    if (!('encrypted' in this.#socket)) return { address, port, localAddress, certificate: null };
    return {
      address,
      port,
      localAddress,
      certificate: certificateName(this.#socket as TLSSocket),
      isEncrypted: true,
    };
  }

  get unsentBytes(): number {
    return this.#socket.writableLength + this.#waitingBytes;
  }

  serve(handler: StreamHandler, closed: () => void): void {
    this.onSent = () => handler.drained();
    const [socket, divert] = [this.#socket, this.#divert];
    const ended = (): void => {
      if (!this.#isHttp1) handler.ended();
    };
    socket.on('end', ended).on('close', closed);
    if (this.#http1 !== null) return this.#serveEither(handler, this.#http1, Buffer.alloc(0));
    if (divert === undefined) return this.#serveBytes(handler);
    socket.once('data', (first: Buffer) => {
      if (this.#hasEnded || !divert(socket, first)) {
        this.#serveBytes(handler);
        return handler.received(first);
      }
      socket.off('end', ended).off('close', closed);
      // To its handler, the stream is now a closed one.
      this.#socket = new Socket().on('error', () => undefined).destroy();
      closed();
    });
  }

  write(bytes: Uint8Array): void {
    countChunk(bytes);
    const chunkBytes = this.#chunkBytes;
    const isTaken = this.#waiting.length === 0 && this.#socket.writableLength < chunkBytes;
    if (!isTaken || bytes.length > chunkBytes) {
      this.#waiting.push(bytes);
      this.#waitingBytes += bytes.length;
      this.#proceed();
    } else {
      const written = writeDirectly(this.#socket, this.#descriptor, bytes);
      if (written < bytes.length) this.#socket.write(bytes.subarray(written), this.#sent);
    }
  }

  pause(): void {
    if (this.#isHttp1) return;
    this.#socket.pause();
    setTlsReading(this.#socket, false);
  }

  resume(): void {
    if (!this.#isHttp1) this.#resume();
  }

  /**
   * Keeps reading and discards the input. Closing a socket with unread input causes a reset, and the client
   * could lose the last replies.
   */
  end(): void {
    this.#resume();
    this.#hasEnded = true;
    if (this.#waiting.length === 0) this.#end();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  get #chunkBytes(): number {
    return this.#descriptor >= 0 ? CHUNK_BYTES : writeBytesOf(this.#socket, CHUNK_BYTES);
  }

  #resume(): void {
    if (this.#socket.isPaused() && !this.#isHttp1) setTlsReading(this.#socket, true);
    this.#socket.resume();
  }

  #serveBytes(handler: StreamHandler): void {
    this.#socket.on('data', (chunk: Buffer) => {
      countChunk(chunk);
      handler.received(chunk);
    });
  }

  /** Reads until the first bytes show whether the client uses HTTP/1.1. */
  #serveEither(handler: StreamHandler, http1: Http1Server, first: Buffer): void {
    const { otherPrefix } = http1;
    if (first.length < otherPrefix.length) {
      this.#socket.once('data', (chunk: Buffer) =>
        this.#serveEither(handler, http1, Buffer.concat([first, chunk])),
      );
    } else if (otherPrefix.length > 0 && otherPrefix.equals(first.subarray(0, otherPrefix.length))) {
      this.#readDirectly(handler, first.length);
      this.#serveBytes(handler);
      handler.received(first);
    } else {
      this.#isHttp1 = true;
      http1.serve(this.#socket, (request) => handler.requested?.(request));
      if (first.length > 0) this.#socket.unshift(first);
    }
  }

  /** Leaves Node's stream, which only the HTTP/1.1 parser needs. The first socket still reports the close. */
  #readDirectly(handler: StreamHandler, takenBytes: number): void {
    const socket = withDirectReads(this.#socket, takenBytes);
    if (socket === this.#socket) return;
    this.#socket = socket.on('error', () => undefined).on('end', () => handler.ended());
  }

  readonly #sent = (): void => {
    if (this.#waiting.length > 0) this.#proceed();
    this.onSent();
  };

  /** Passes waiting output to the socket as fast as the network accepts it. */
  #proceed(): void {
    const chunkBytes = this.#chunkBytes;
    while (!this.#socket.destroyed && this.#socket.writableLength < chunkBytes) {
      const next = this.#waiting.shift();
      if (next === undefined) break;
      const part = next.subarray(0, chunkBytes);
      if (part.length < next.length) this.#waiting.unshift(next.subarray(chunkBytes));
      this.#waitingBytes -= part.length;
      this.#socket.write(part, this.#sent);
    }
    if (this.#hasEnded && this.#waiting.length === 0) this.#end();
  }

  #end(): void {
    this.#socket.end(() => {
      if (this.#socket.destroyed) return;
      const timer = this.#clock.setTimer(CLOSING_MS_MAX, () => this.destroy());
      this.#socket.once('close', () => timer.cancel());
    });
  }
}

/** Returns the common name of the client certificate, but only if a configured CA signed it. */
function certificateName(socket: TLSSocket): string | null {
  const name: unknown = socket.authorized ? socket.getPeerCertificate().subject?.CN : null;
  return typeof name === 'string' ? name : null;
}
