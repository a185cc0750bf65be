import { assert } from '../../base/assert.ts';
import { EMPTY_FRAME } from '../../common/frame.ts';
import { protocolError } from '../../common/errors.ts';
import { RingQueue } from '../../base/ring-queue.ts';
import { queueBytesMax, type Channel } from './transport.ts';
import { netLimits } from './net-limits.ts';
import type { TransportCounters } from './tcp-context.ts';
import type { FramedSocket } from './tcp-framed-socket.ts';

/**
 * A connection that has sent at most `IDLE_BYTES_MAX` since the last heartbeat is idle, and sends the next
 * one only after `IDLE_TICKS`.
 */
const IDLE_TICKS = 5;
const IDLE_BYTES_MAX = 4_096;

/** The socket methods that a sender uses. */
export type SenderSocket = Pick<FramedSocket, 'sealed' | 'write' | 'destroy'>;

/**
 * The sending side of an established connection: queues frames, applies backpressure and detects a dead peer.
 * The only incoming frames are the replies to its heartbeats, which it sends up to once a second.
 */
export class FrameSender {
  readonly #socket: SenderSocket;
  readonly #queueBytesMax: number;
  readonly #counters: TransportCounters;
  readonly #queue = new SendQueue();
  /** The total bytes written to the socket, and the total accepted by the kernel. */
  #writtenBytes = 0;
  #takenBytes = 0;
  /** The stream offset just after the outstanding heartbeat, or null if no reply is expected. */
  #askedAtByte: number | null = null;
  /** The stream offset that the last heartbeat reply confirmed, and the idle ticks since then. */
  #arrivedBytes = -Infinity;
  #idleTicks = 0;
  /** Ticks since the connection last made progress. */
  #silentTicks = 0;
  /** The callbacks of `confirm` that wait for the outstanding heartbeat, and for the next one. */
  #awaitingReply: ((isAlive: boolean) => void)[] = [];
  readonly #awaitingNext: ((isAlive: boolean) => void)[] = [];

  constructor(socket: SenderSocket, channel: Channel, counters: TransportCounters) {
    this.#socket = socket;
    this.#queueBytesMax = queueBytesMax[channel];
    this.#counters = counters;
  }

  get hasCapacity(): boolean {
    return this.#queue.bytes < this.#queueBytesMax;
  }

  /** Bytes waiting in the queue and in the socket. */
  get unsentBytes(): number {
    return this.#queue.bytes + this.#writtenBytes - this.#takenBytes;
  }

  /** Queues the parts of a frame until the next `send`. */
  push(parts: readonly Buffer[]): void {
    for (const part of this.#socket.sealed(parts)) this.#queue.push(part);
  }

  /** Writes queued bytes to the socket, up to its buffer limit. */
  send(): void {
    for (;;) {
      const capacity = netLimits.socketBytesMax - (this.#writtenBytes - this.#takenBytes);
      const bytes = Math.min(this.#queue.bytes, netLimits.writeBytesMax);
      // Wait until a whole write fits. A write that completes at once calls this method again, so tiny ones would overflow the stack.
      if (bytes === 0 || bytes > capacity) return;
      const chunks = this.#queue.take(bytes);
      this.#writtenBytes += bytes;
      this.#counters.bytesSent += bytes;
      this.#socket.write(chunks, () => this.#onTaken(bytes));
    }
  }

  /**
   * Called once a second. Sends a heartbeat (less often when idle), and closes the connection if the reply is overdue.
   */
  tick(): void {
    if (this.#askedAtByte === null) {
      const isIdle = this.#writtenBytes + this.#queue.bytes - this.#arrivedBytes <= IDLE_BYTES_MAX;
      if (isIdle && ++this.#idleTicks < IDLE_TICKS) return;
      this.#sendHeartbeat();
    } else if (++this.#silentTicks > netLimits.silentTicksMax) {
      this.#socket.destroy(protocolError('heartbeat timed out'));
    }
  }

  /** See `Incumbent.confirm`. The reply to an earlier heartbeat proves nothing, because its sender may have exited since. */
  confirm(done: (isAlive: boolean) => void): void {
    this.#awaitingNext.push(done);
    if (this.#askedAtByte === null) this.#sendHeartbeat();
  }

  /** Call this once the connection has closed. */
  onClose(): void {
    for (const done of [...this.#awaitingReply.splice(0), ...this.#awaitingNext.splice(0)]) done(false);
  }

  #sendHeartbeat(): void {
    this.#awaitingReply = this.#awaitingNext.splice(0);
    this.push([EMPTY_FRAME]);
    this.#askedAtByte = this.#writtenBytes + this.#queue.bytes;
    this.#silentTicks = 0;
    this.send();
  }

  /** Restarts the timeout of the outstanding heartbeat, because the peer is known to be alive. */
  excuseSilence(): void {
    this.#silentTicks = 0;
  }

  onFrame(payload: Buffer): void {
    if (payload.length > 0 || this.#askedAtByte === null) {
      return this.#socket.destroy(protocolError('unexpected frame on a send-only connection'));
    }
    this.#arrivedBytes = this.#askedAtByte;
    this.#idleTicks = 0;
    this.#askedAtByte = null;
    const confirmed = this.#awaitingReply.splice(0);
    if (this.#awaitingNext.length > 0) this.#sendHeartbeat();
    for (const done of confirmed) done(true);
  }

  #onTaken(bytes: number): void {
    this.#takenBytes += bytes;
    // Once the heartbeat has been written, only its reply counts as progress, because the kernel also accepts
    // bytes for a dead peer.
    if (this.#askedAtByte !== null && this.#takenBytes < this.#askedAtByte) this.#silentTicks = 0;
    this.send();
  }
}

/** Buffers up to this size are concatenated. A larger one is worth its own slot in a vectored write. */
const JOIN_BYTES_MAX = 4_096;

/** The bytes waiting to be written to one socket. */
export class SendQueue {
  readonly #buffers = new RingQueue<Buffer>();
  /** Bytes already removed from the first buffer. */
  #taken = 0;
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  push(buffer: Buffer): void {
    this.#buffers.push(buffer);
    this.#bytes += buffer.length;
  }

  /**
   * Removes up to `bytesMax` bytes from the front, as chunks for one vectored write. Joins small buffers and
   * splits large ones.
   */
  take(bytesMax: number): Buffer[] {
    const chunks: Buffer[] = [];
    let small: Buffer[] = [];
    const join = (): void => {
      if (small.length > 0) chunks.push(small.length === 1 ? (small[0] as Buffer) : Buffer.concat(small));
      small = [];
    };
    for (let capacity = bytesMax; capacity > 0 && this.#bytes > 0;) {
      const chunk = this.#shift(capacity);
      capacity -= chunk.length;
      if (chunk.length <= JOIN_BYTES_MAX) small.push(chunk);
      else {
        join();
        chunks.push(chunk);
      }
    }
    join();
    return chunks;
  }

  #shift(bytesMax: number): Buffer {
    const first = this.#buffers.peek();
    assert(first !== undefined, 'a queue with bytes has a buffer');
    const chunk = first.subarray(this.#taken, this.#taken + bytesMax);
    this.#taken += chunk.length;
    this.#bytes -= chunk.length;
    if (this.#taken === first.length) {
      this.#buffers.shift();
      this.#taken = 0;
    }
    return chunk;
  }
}
