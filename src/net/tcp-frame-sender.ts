import { assert } from '../base/assert.ts';
import { EMPTY_FRAME } from '../base/frame.ts';
import { protocolError } from '../base/protocol-error.ts';
import { RingQueue } from '../base/ring-queue.ts';
import { queueBytesMax, type Channel } from './transport.ts';
import { netLimits } from './net-limits.ts';
import type { TransportCounters } from './tcp-context.ts';
import type { FramedSocket } from './tcp-framed-socket.ts';

/** Where no more was sent since the last sign of life than servers tell each other at rest, the next one is asked for after so many ticks. */
const CALM_TICKS = 5;
const CALM_BYTES_MAX = 4_096;

/** What a sender needs of its socket. */
export type SenderSocket = Pick<FramedSocket, 'sealed' | 'write' | 'destroy'>;

/**
 * The sending side of a connection that stands: what waits, what the socket has, and whether anything still gets
 * through. All that comes back are the signs of life that it asks for, once a second.
 */
export class FrameSender {
  readonly #socket: SenderSocket;
  readonly #queueBytesMax: number;
  readonly #counters: TransportCounters;
  readonly #queue = new SendQueue();
  /** Bytes handed to the socket, and those of them that the system took, since the beginning. */
  #writtenBytes = 0;
  #takenBytes = 0;
  /** Bytes up to and with the question for a sign of life; null while none is awaited. */
  #askedAtByte: number | null = null;
  /** Bytes that the last sign of life has shown to have arrived, and ticks since then. */
  #arrivedBytes = -Infinity;
  #calmTicks = 0;
  /** Ticks since something last got through. */
  #silentTicks = 0;

  constructor(socket: SenderSocket, channel: Channel, counters: TransportCounters) {
    this.#socket = socket;
    this.#queueBytesMax = queueBytesMax[channel];
    this.#counters = counters;
  }

  get hasCapacity(): boolean {
    return this.#queue.bytes < this.#queueBytesMax;
  }

  /** Bytes that wait here and in the socket. */
  get unsentBytes(): number {
    return this.#queue.bytes + this.#writtenBytes - this.#takenBytes;
  }

  /** Queues a frame, in parts; `send` sends it. */
  push(parts: readonly Buffer[]): void {
    for (const part of this.#socket.sealed(parts)) this.#queue.push(part);
  }

  /** Hands the socket what waits, as far as the system keeps up. */
  send(): void {
    for (;;) {
      const room = netLimits.socketBytesMax - (this.#writtenBytes - this.#takenBytes);
      const pieces = this.#queue.take(Math.min(room, netLimits.writeBytesMax));
      if (pieces.length === 0) return;
      const bytes = pieces.reduce((sum, piece) => sum + piece.length, 0);
      this.#writtenBytes += bytes;
      this.#counters.bytesSent += bytes;
      this.#socket.write(pieces, () => this.#onTaken(bytes));
    }
  }

  /** Called once a second: asks for a sign of life, more seldom where nothing is sent, and gives the connection up when there is none for too long. */
  tick(): void {
    if (this.#askedAtByte === null) {
      const isCalm = this.#writtenBytes + this.#queue.bytes - this.#arrivedBytes <= CALM_BYTES_MAX;
      if (isCalm && ++this.#calmTicks < CALM_TICKS) return;
      this.push([EMPTY_FRAME]);
      this.#askedAtByte = this.#writtenBytes + this.#queue.bytes;
      this.#silentTicks = 0;
      this.send();
    } else if (++this.#silentTicks > netLimits.silentTicksMax) {
      this.#socket.destroy(protocolError('nothing gets through to the server'));
    }
  }

  onFrame(payload: Buffer): void {
    if (payload.length > 0 || this.#askedAtByte === null) {
      return this.#socket.destroy(protocolError('the server spoke on a connection that it only listens on'));
    }
    this.#arrivedBytes = this.#askedAtByte;
    this.#calmTicks = 0;
    this.#askedAtByte = null;
  }

  #onTaken(bytes: number): void {
    this.#takenBytes += bytes;
    // Once the question is out, only the answer proves anything: the system takes bytes for a dead peer, too.
    if (this.#askedAtByte !== null && this.#takenBytes < this.#askedAtByte) this.#silentTicks = 0;
    this.send();
  }
}

/** Buffers up to this size are copied together; a larger one is worth a place of its own in a gathered write. */
const JOIN_BYTES_MAX = 4_096;

/** The bytes that wait for one socket. */
export class SendQueue {
  readonly #buffers = new RingQueue<Buffer>();
  /** Bytes of the first buffer that were taken already. */
  #taken = 0;
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  push(buffer: Buffer): void {
    this.#buffers.push(buffer);
    this.#bytes += buffer.length;
  }

  /** Takes up to `bytesMax` bytes off the front, in pieces to be written in one go: small ones joined, large ones cut. */
  take(bytesMax: number): Buffer[] {
    const pieces: Buffer[] = [];
    let small: Buffer[] = [];
    const join = (): void => {
      if (small.length > 0) pieces.push(small.length === 1 ? (small[0] as Buffer) : Buffer.concat(small));
      small = [];
    };
    for (let room = bytesMax; room > 0 && this.#bytes > 0;) {
      const piece = this.#shift(room);
      room -= piece.length;
      if (piece.length <= JOIN_BYTES_MAX) small.push(piece);
      else {
        join();
        pieces.push(piece);
      }
    }
    join();
    return pieces;
  }

  #shift(bytesMax: number): Buffer {
    const first = this.#buffers.peek();
    assert(first !== undefined, 'a queue with bytes has a buffer');
    const piece = first.subarray(this.#taken, this.#taken + bytesMax);
    this.#taken += piece.length;
    this.#bytes -= piece.length;
    if (this.#taken === first.length) {
      this.#buffers.shift();
      this.#taken = 0;
    }
    return piece;
  }
}
