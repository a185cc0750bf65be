/**
 * How many keys of each database expire, and when on average, for INFO. No command depends on these totals, so they are not
 * part of the state hash. A state that was saved without them is counted in the background.
 */
import { DATABASES } from '../../api/redis/request.ts';
import {
  recordTimeBase,
  storedExpiryMs,
  timeBase,
  timeOffsetOf,
  type TimeOffsets,
} from '../format/records.ts';

export interface DatabaseExpiries {
  readonly expiring: number;
  readonly averageTtlMs: number;
}

const BASES = Object.values(timeBase);
/** For each time base: the number of keys, and the sums of the high and the low parts of their times. One sum would be rounded. */
const FIELDS = 3;
const LOW_PART = 2 ** 24;

const offsetOf = (database: number, base: number): number => FIELDS * (database * BASES.length + base);

export class ExpiryTotals {
  readonly #totals = new Float64Array(offsetOf(DATABASES, 0));
  /** The first key that the totals do not cover yet, or null if they cover all. */
  uncountedFrom: string | null;

  constructor(uncountedFrom: string | null, saved = '[]') {
    this.uncountedFrom = uncountedFrom;
    this.#totals.set(JSON.parse(saved) as number[]);
  }

  get saved(): string {
    return JSON.stringify([...this.#totals]);
  }

  /** Adds a record, or subtracts it if `sign` is -1. */
  count(database: number, key: string, record: Uint8Array, sign: 1 | -1): void {
    const atMs = storedExpiryMs(record);
    if (atMs === 0 || (this.uncountedFrom !== null && key >= this.uncountedFrom)) return;
    const at = offsetOf(database, recordTimeBase(record));
    const high = Math.floor(atMs / LOW_PART);
    this.#add(at, sign);
    this.#add(at + 1, sign * high);
    this.#add(at + 2, sign * (atMs - high * LOW_PART));
  }

  clear(database: number): void {
    this.#totals.fill(0, offsetOf(database, 0), offsetOf(database + 1, 0));
  }

  of(database: number, stampMs: number, offsets: TimeOffsets): DatabaseExpiries {
    let [expiring, remainingMs] = [0, 0];
    for (const base of BASES) {
      const [count = 0, high = 0, low = 0] = this.#totals.subarray(offsetOf(database, base));
      expiring += count;
      remainingMs += high * LOW_PART + low - count * (stampMs + timeOffsetOf(base, offsets));
    }
    return { expiring, averageTtlMs: expiring === 0 ? 0 : Math.max(0, Math.round(remainingMs / expiring)) };
  }

  #add(at: number, amount: number): void {
    this.#totals[at] = (this.#totals[at] as number) + amount;
  }
}
