import { RingQueue } from '../../../base/ring-queue.ts';

const SECOND_MS = 1_000;
export const SAMPLED_SECONDS = 60;
/** A second with more requests keeps between half of this number and all of it. */
const SAMPLES_MAX = 64;

interface Second<T> {
  readonly endMs: number;
  /** The exact number of requests. */
  count: number;
  samples: T[];
}

/**
 * A uniform sample of the requests of each of the last sixty seconds. A second starts by keeping every request. Whenever it is
 * full, it drops half of its samples, and from then on keeps half as many requests.
 */
export class Samples<T> {
  readonly #seconds = new RingQueue<Second<T>>();
  #current: Second<T> = { endMs: -Infinity, count: 0, samples: [] };
  /** The average distance between samples. The actual one is random, because clients repeat sequences of commands. */
  #stride = 1;
  #skipped = 0;
  #random = 0x2545f491;

  /** Counts a request. If this returns true, the caller must `add` it. */
  wants(nowMs: number): boolean {
    if (nowMs >= this.#current.endMs) this.#beginSecond(nowMs);
    this.#current.count++;
    return --this.#skipped < 0;
  }

  add(sample: T): void {
    const second = this.#current;
    if (second.samples.push(sample) === SAMPLES_MAX) {
      const all = second.samples;
      second.samples = Array.from({ length: SAMPLES_MAX / 2 }, (_, at) => all[2 * at + this.#below(2)] as T);
      this.#stride *= 2;
    }
    this.#skipped = this.#below(2 * this.#stride - 1);
  }

  /** Calls `visit` with each sample since a time, and the number of requests that it stands for. */
  forEach(sinceMs: number, visit: (sample: T, weight: number) => void): void {
    for (let at = 0; at < this.#seconds.length; at++) {
      const { endMs, count, samples } = this.#seconds.at(at) as Second<T>;
      // The oldest second can be partly outside the period.
      const share = Math.min(1, (endMs - sinceMs) / SECOND_MS);
      if (share > 0) for (const sample of samples) visit(sample, (share * count) / samples.length);
    }
  }

  #beginSecond(nowMs: number): void {
    this.#current = { endMs: nowMs + SECOND_MS, count: 0, samples: [] };
    this.#seconds.push(this.#current);
    if (this.#seconds.length > SAMPLED_SECONDS + 1) this.#seconds.shift();
    this.#stride = 1;
    this.#skipped = 0;
  }

  /** A xorshift generator of its own, so that sampling does not change the course of a simulation. */
  #below(limit: number): number {
    let bits = this.#random;
    bits ^= bits << 13;
    bits ^= bits >>> 17;
    this.#random = bits ^= bits << 5;
    return Math.floor(((bits >>> 0) / 2 ** 32) * limit);
  }
}
