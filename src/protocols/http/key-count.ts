import { KvraftError } from '../../base/errors.ts';
import type { Permissions } from '../../kv/access/permissions.ts';
import type { RangePage, RangeQuery } from '../../kv/range.ts';
import type { KeyRange } from '../../kv/transactions/transaction.ts';
import { readableRange, seesAllOf } from '../../service/access/readable-range.ts';
import type { KvReads, Pin } from '../../service/kv-reader.ts';
import type { RangeCounts } from '../../service/range-counts.ts';

/** Keys that are counted at a time. */
const COUNTED_MAX = 1_000;

/** Why keys cannot be held as they are: there are many who want that, or it takes too long. */
const passing: ReadonlySet<string> = new Set(['OVERLOADED', 'SNAPSHOT_EXPIRED']);

export interface KeyCountParts {
  readonly reads: KvReads;
  readonly counts: RangeCounts;
  /** Of who asks: he is told of the keys that he may read. */
  readonly rights: Permissions | null;
}

/**
 * Counts the keys of a range, as they are at one moment. Where the server cannot hold them for so long, those that come and go meanwhile
 * may count, or not.
 */
export class KeyCount {
  readonly #parts: KeyCountParts;
  readonly #range: KeyRange;
  readonly #seesAll: boolean;
  /** Undefined: it has not begun. */
  #pin: Pin | null | undefined;
  #start: string;
  count = 0;

  constructor(parts: KeyCountParts, range: KeyRange) {
    this.#parts = parts;
    this.#range = range;
    this.#start = range.start;
    this.#seesAll = seesAllOf(parts.rights, range);
  }

  /** Goes on for a moment; returns whether there is more to do. */
  step(): boolean {
    if (this.#pin === undefined) return this.#begin();
    const { counts, rights } = this.#parts;
    const query = { start: this.#start, end: this.#range.end, limit: COUNTED_MAX, bytesMax: Infinity };
    const { entries, next } = readableRange(rights, { ...query, keysOnly: true }, (part) => this.#read(part));
    this.count += entries.length;
    if (next !== null) {
      this.#start = next;
      return true;
    }
    if (this.#pin !== null && this.#seesAll) counts.learn(this.#range, this.#pin.version, this.count);
    return false;
  }

  end(): void {
    this.#pin?.close();
  }

  /** How many keys there are in all takes no walk, nor does what is known from the last time. */
  #begin(): boolean {
    const { counts, reads } = this.#parts;
    const { start, end } = this.#range;
    const all = start === '' && end === null ? reads.count : null;
    const known = this.#seesAll ? (all ?? counts.find(this.#range, reads.version)) : null;
    this.count = known ?? 0;
    if (known === null) this.#pin = this.#try(() => reads.openSnapshot()) ?? null;
    return known === null;
  }

  #read(query: RangeQuery): RangePage {
    return this.#try(() => this.#pin?.range(query)) ?? this.#parts.reads.range(query);
  }

  #try<T>(read: () => T): T | undefined {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof KvraftError && passing.has(error.code))) throw error;
      this.#pin = null;
      return undefined;
    }
  }
}
