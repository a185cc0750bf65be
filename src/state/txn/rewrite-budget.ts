import { pagedBytes } from '../format/records.ts';
import type { KvOptions } from '../options.ts';

type RewriteLimits = Pick<KvOptions, 'longValueBytes' | 'rewrittenBytesMax'>;

/**
 * Bounds the cost of changing large values in one log entry. An append rewrites the whole value, and even a delete reads it, so a
 * few bytes of requests could cause gigabytes of work.
 */
export class RewriteBudget {
  readonly #limits: RewriteLimits;
  #bytes = 0;

  constructor(limits: RewriteLimits) {
    this.#limits = limits;
  }

  get isUnused(): boolean {
    return this.#bytes === 0;
  }

  renew(): void {
    this.#bytes = 0;
  }

  /** The cost of replacing or removing the record. Small values are free. */
  costOf(record: Uint8Array | undefined): number {
    const bytes = record === undefined ? 0 : record.length + pagedBytes(record);
    return bytes <= this.#limits.longValueBytes ? 0 : bytes;
  }

  /** Whether one operation of this cost may run in this entry. The first one always may. */
  allows(cost: number): boolean {
    return cost === 0 || this.#bytes === 0 || this.#bytes + cost <= this.#limits.rewrittenBytesMax;
  }

  spend(cost: number): void {
    this.#bytes += cost;
  }

  /**
   * Spends the cost of several changes if it fits. Returns `deferred` if it would fit in another entry, and
   * `too-large` if in none.
   */
  take(cost: number): 'ok' | 'deferred' | 'too-large' {
    if (cost > this.#limits.rewrittenBytesMax) return 'too-large';
    if (this.#bytes + cost > this.#limits.rewrittenBytesMax) return 'deferred';
    this.#bytes += cost;
    return 'ok';
  }
}
