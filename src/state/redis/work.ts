/**
 * The work limit of one Redis request. A unit is about 10 ns of processor time. Costs are replicated behaviour, because they decide
 * which requests fail: changing one needs a new release.
 */
import { limits } from '../../base/limits.ts';

export const UNITS_PER_MS = 100_000;

export const COST = {
  command: 100,
  key: 100,
  page: 400,
  lookup: 40,
  element: 15,
  hash: 500,
  error: 1_000,
} as const;

/** The cost of copying or hashing this many bytes. */
export const costOfBytes = (bytes: number): number => Math.floor(bytes / 4);

/** The cost of comparing this many bytes. */
export const costOfComparing = (bytes: number): number => bytes >>> 5;

/** The cost of sorting this many elements of this total size. It must not depend on the comparisons that V8 happens to make. */
export const costOfSorting = (count: number, bytes = 0): number =>
  5 * COST.element * count + Math.floor(bytes / 64) * (32 - Math.clz32(count));

/** Ends a whole request, including a MULTI block or a script, and discards its writes. The message is the error reply. */
export class Aborted extends Error {}

const PULSE_UNITS = 20_000;

export class Work {
  used = 0;
  /** The part of `used` that a cache has saved this server. It must not affect any result. */
  saved = 0;
  #pulseAt = PULSE_UNITS;
  /** Lets the server send a heartbeat that is due. `charge` calls it regularly; long work that is not charged must do so itself. */
  readonly pulse: () => void;

  constructor(pulse: () => void) {
    this.pulse = pulse;
  }

  /** Starts counting for the next request. */
  reset(): void {
    this.used = this.saved = 0;
    this.#pulseAt = PULSE_UNITS;
  }

  get left(): number {
    return limits.redisWorkMax - this.used;
  }

  /** Throws `Aborted` above the limit. */
  charge(units: number): void {
    this.used += units;
    if (this.used < this.#pulseAt) return;
    if (this.left < 0)
      throw new Aborted(
        `ERR the request exceeds the work limit of ${limits.redisWorkMax} units and was not executed: split it into smaller ones`,
      );
    this.#pulseAt = Math.min(this.used + PULSE_UNITS, limits.redisWorkMax + 1);
    this.pulse();
  }
}

/**
 * The scripts whose compilation the current log entry has been charged for. Every server has them in its cache
 * (`lua/engine.ts`), so further runs compile nothing.
 */
export class ChargedScripts {
  readonly digests = new Set<string>();
  /** The size of their compiled images. */
  bytes = 0;

  clear(): void {
    if (this.bytes === 0) return;
    this.digests.clear();
    this.bytes = 0;
  }
}
