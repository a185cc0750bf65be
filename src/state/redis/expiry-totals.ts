/**
 * How many keys of each database expire, when on average, and how many hashes have expiring fields, for INFO. No command depends on these totals, so they are not
 * part of the state hash. A state that was saved without them is counted in the background.
 */
import { databaseNumbers, DEFAULT_DATABASES } from '../../api/redis/request.ts';
import {
  hasExpiringFields,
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

const ROW_LENGTH = FIELDS * BASES.length;
const EMPTY_ROW = new Float64Array(ROW_LENGTH);

export class ExpiryTotals {
  /** By database. One without a row has no expiring keys. */
  readonly #rows = new Map<number, Float64Array>();
  /** The number of hashes with expiring fields, for the databases that have any. */
  readonly #hashes = new Map<number, number>();
  /** The first key that the totals do not cover yet, or null if they cover all. */
  uncountedFrom: string | null;

  constructor(uncountedFrom: string | null, saved = '[]') {
    this.uncountedFrom = uncountedFrom;
    const items = JSON.parse(saved) as (number | [number, number])[];
    const numbers = items.filter((item) => typeof item === 'number');
    for (const item of items) if (typeof item !== 'number') this.#hashes.set(...item);
    for (let at = 0, row = 0; at < numbers.length; row++) {
      const database = row < DEFAULT_DATABASES ? row : (numbers[at++] as number);
      this.#rows.set(database, Float64Array.from(numbers.slice(at, (at += ROW_LENGTH))));
    }
  }

  /** The rows of all default databases, each further row after the number of its database, and the entries of `#hashes`. */
  get saved(): string {
    const rowOf = (database: number): number[] => [...(this.#rows.get(database) ?? EMPTY_ROW)];
    const further = [...this.#rows.keys()]
      .filter((database) => database >= DEFAULT_DATABASES)
      .sort((a, b) => a - b);
    return JSON.stringify([
      ...databaseNumbers(DEFAULT_DATABASES).flatMap(rowOf),
      ...further.flatMap((database) => [database, ...rowOf(database)]),
      ...[...this.#hashes].sort(([a], [b]) => a - b),
    ]);
  }

  /** Adds a record, or subtracts it if `sign` is -1. */
  count(database: number, key: string, record: Uint8Array, sign: 1 | -1): void {
    const atMs = storedExpiryMs(record);
    if (this.uncountedFrom !== null && key >= this.uncountedFrom) return;
    if (hasExpiringFields(record)) {
      const count = this.hashesIn(database) + sign;
      if (count === 0) this.#hashes.delete(database);
      else this.#hashes.set(database, count);
    }
    if (atMs === 0) return;
    let row = this.#rows.get(database);
    if (row === undefined) this.#rows.set(database, (row = new Float64Array(ROW_LENGTH)));
    const at = FIELDS * recordTimeBase(record);
    const high = Math.floor(atMs / LOW_PART);
    add(row, at, sign);
    add(row, at + 1, sign * high);
    add(row, at + 2, sign * (atMs - high * LOW_PART));
  }

  clear(database: number): void {
    this.#rows.delete(database);
    this.#hashes.delete(database);
  }

  /** The number of hashes with expiring fields. */
  hashesIn(database: number): number {
    return this.#hashes.get(database) ?? 0;
  }

  of(database: number, stampMs: number, offsets: TimeOffsets): DatabaseExpiries {
    const row = this.#rows.get(database) ?? EMPTY_ROW;
    let [expiring, remainingMs] = [0, 0];
    for (const base of BASES) {
      const [count = 0, high = 0, low = 0] = row.subarray(FIELDS * base);
      expiring += count;
      remainingMs += high * LOW_PART + low - count * (stampMs + timeOffsetOf(base, offsets));
    }
    return { expiring, averageTtlMs: expiring === 0 ? 0 : Math.max(0, Math.round(remainingMs / expiring)) };
  }
}

function add(row: Float64Array, at: number, amount: number): void {
  row[at] = (row[at] as number) + amount;
}
