import type { Timer } from '../../base/clock.ts';
import { netLimits } from '../../replication/net/net-limits.ts';
import type { Scheduling } from './scheduler.ts';

/** The limits of a bulk channel. An absent limit does not apply. */
export interface BulkLimits {
  readonly bytesPerSecond?: number;
  /** Larger packets are lost, as with a wrong MTU. */
  readonly packetBytesMax?: number;
}

interface QueuedMessage {
  remainingBytes: number;
  readonly onPacket: (bytes: number, isLast: boolean) => void;
}

const PACKET_BYTES = 9_000;
const RESET_MS = netLimits.silentTicksMax * netLimits.tickMs;

/**
 * One direction of a bulk channel with limits. As in TCP, packets pass in order, so one that is always lost blocks
 * everything behind it until the sender resets the connection.
 */
export class BulkLink {
  limits: BulkLimits = {};
  readonly #scheduler: Scheduling;
  #queue: QueuedMessage[] = [];
  #queuedBytes = 0;
  #timer: Timer | null = null;

  constructor(scheduler: Scheduling) {
    this.#scheduler = scheduler;
  }

  /** Queues a message, and calls back for each of its packets that has passed. Returns false if the queue is full. */
  push(bytes: number, onPacket: QueuedMessage['onPacket']): boolean {
    if (this.#queuedBytes >= netLimits.bulkQueueBytesMax) return false;
    this.#queuedBytes += bytes;
    this.#queue.push({ remainingBytes: bytes, onPacket });
    if (this.#queue.length === 1) this.#transmit();
    return true;
  }

  /** Replaces the connection, which drops all queued messages. */
  reset(): void {
    this.#timer?.cancel();
    this.#queue = [];
    this.#queuedBytes = 0;
  }

  #transmit(): void {
    const [message] = this.#queue;
    if (message === undefined) return;
    const { bytesPerSecond = Infinity, packetBytesMax = Infinity } = this.limits;
    const bytes = Math.min(message.remainingBytes, PACKET_BYTES);
    if (bytes > packetBytesMax) {
      this.#timer = this.#scheduler.schedule(RESET_MS, () => this.reset());
      return;
    }
    this.#timer = this.#scheduler.schedule((1_000 * bytes) / bytesPerSecond, () => {
      this.#queuedBytes -= bytes;
      message.remainingBytes -= bytes;
      const isLast = message.remainingBytes === 0;
      if (isLast) this.#queue.shift();
      this.#transmit();
      message.onPacket(bytes, isLast);
    });
  }
}
