import type { Timer } from '../../base/clock.ts';
import { RingQueue } from '../../base/ring-queue.ts';
import type { SimNetwork } from './network.ts';
import type { Scheduling } from './scheduler.ts';

/** The delay before a stream retransmits lost data. */
const RETRANSMIT_MS = 40;

interface Item {
  readonly atMs: number;
  readonly arrive: () => void;
}

/**
 * One direction of a connection, which eventually delivers everything in order. Across a partition it keeps
 * retransmitting, like TCP.
 */
export class PipeLine {
  readonly #network: SimNetwork;
  readonly #scheduler: Scheduling;
  readonly #from: number;
  readonly #to: number;
  readonly #items = new RingQueue<Item>();
  #lastAtMs = 0;
  #timer: Timer | null = null;

  /** `from` and `to` are the IDs of the two ends in network partitions. */
  constructor(network: SimNetwork, scheduler: Scheduling, from: number, to: number) {
    this.#network = network;
    this.#scheduler = scheduler;
    this.#from = from;
    this.#to = to;
  }

  /** Sends an item and calls `arrive` when it reaches the other end. */
  enter(arrive: () => void): void {
    const { nowMs } = this.#scheduler;
    const lost = this.#network.loses() ? RETRANSMIT_MS : 0;
    this.#lastAtMs = Math.max(nowMs + this.#network.delayMs() + lost, this.#lastAtMs);
    this.#items.push({ atMs: this.#lastAtMs, arrive });
    if (this.#timer === null) this.#wait(this.#lastAtMs - nowMs);
  }

  /** Drops everything in flight. */
  clear(): void {
    this.#items.clear();
    this.#timer?.cancel();
    this.#timer = null;
  }

  #wait(delayMs: number): void {
    this.#timer = this.#scheduler.schedule(delayMs, this.#move);
  }

  readonly #move = (): void => {
    this.#timer = null;
    if (this.#network.isCut(this.#from, this.#to)) return this.#wait(RETRANSMIT_MS);
    const item = this.#items.shift();
    const next = this.#items.peek();
    if (next !== undefined) this.#wait(Math.max(0, next.atMs - this.#scheduler.nowMs));
    item?.arrive();
  };
}
