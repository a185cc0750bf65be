import type { Op } from './ops.ts';
import type { KvOptions } from './options.ts';

type RewriteLimits = Pick<KvOptions, 'longValueBytes' | 'rewrittenBytesMax'>;

/**
 * Bounds what changes of long values cost in one log entry: an append writes the whole value anew, and even a delete has to read it.
 * A few bytes of requests could ask for gigabytes of that. Short values are not looked at.
 */
export class RewriteBudget {
  readonly #limits: RewriteLimits;
  readonly #counts: (op: Op) => boolean;
  #bytes = 0;

  /** Operations that `counts` leaves out cost nothing. */
  constructor(limits: RewriteLimits, counts: (op: Op) => boolean) {
    this.#limits = limits;
    this.#counts = counts;
  }

  /** Whether no long value was changed in this entry yet. */
  get isWhole(): boolean {
    return this.#bytes === 0;
  }

  /** Another entry begins. */
  renew(): void {
    this.#bytes = 0;
  }

  /** Whether the operation may be done in this entry, to a record as it is now. The first one always may. */
  allows(op: Op, record: Uint8Array | undefined): boolean {
    const bytes = this.#costOf(op, record);
    return bytes === 0 || this.#bytes === 0 || this.#bytes + bytes <= this.#limits.rewrittenBytesMax;
  }

  /** The operation has changed the record, or removed it. */
  spend(op: Op, record: Uint8Array | undefined): void {
    this.#bytes += this.#costOf(op, record);
  }

  /** What it costs to replace or remove the record. */
  costOf(record: Uint8Array | undefined): number {
    return record === undefined || record.length <= this.#limits.longValueBytes ? 0 : record.length;
  }

  /**
   * Takes what it costs to change several records at once. `deferred`: it can be done in another entry; `too-large`: in none.
   */
  take(bytes: number): 'ok' | 'deferred' | 'too-large' {
    if (bytes > this.#limits.rewrittenBytesMax) return 'too-large';
    if (this.#bytes + bytes > this.#limits.rewrittenBytesMax) return 'deferred';
    this.#bytes += bytes;
    return 'ok';
  }

  #costOf(op: Op, record: Uint8Array | undefined): number {
    return this.#counts(op) ? this.costOf(record) : 0;
  }
}
