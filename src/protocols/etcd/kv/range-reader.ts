import type { Clock } from '../../../base/clock.ts';
import type { Guard } from '../../../base/guard.ts';
import {
  onlyKeyOf,
  type FoundKey,
  type Selection,
  type StepResult,
} from '../../../kv/transactions/transaction.ts';
import { isPlain, selectKeys } from '../../../kv/transactions/select-keys.ts';
import { visibleScan, type VisibleScan } from './hidden-keys.ts';
import { foundKeyOf } from './key-values.ts';
import type { RangePage } from '../../../kv/range.ts';
import type { Scan } from '../../../service/kv-service.ts';

/** The time budget for one event-loop iteration. */
const TURN_MS_MAX = 5;
const PAGE_KEYS = 1_000;
const COUNTED_KEYS = 4_000;
const PAGE_BYTES = 1024 * 1024;

const NOTHING = new Uint8Array(0);

const withoutValue = (found: FoundKey): FoundKey => ({ ...found, value: NOTHING });

export type Found = Omit<Extract<StepResult, { step: 'get' }>, 'step'>;

/**
 * Reads a selection of keys at one version. A large range is read over several event-loop iterations, so that
 * it does not block other clients.
 */
export class RangeReader {
  readonly #scan: VisibleScan;
  readonly #clock: Clock;
  readonly #selection: Selection;
  readonly #at: number;
  readonly #isPlain: boolean;
  readonly #found: FoundKey[] = [];
  /**
   * The number of results whose values were copied. The other values belong to the store and are valid only
   * in this iteration.
   */
  #copied = 0;
  #start: string;
  #count = 0;

  constructor(scan: Scan, clock: Clock, selection: Selection, at: number) {
    this.#scan = visibleScan(scan, selection.range);
    this.#clock = clock;
    this.#selection = selection;
    this.#at = at;
    this.#isPlain = isPlain(selection);
    this.#start = selection.range.start;
  }

  /**
   * Calls `done`, synchronously if one iteration is enough. The values are valid only during that call.
   * `failed` receives any exception from the store.
   */
  read(guard: Guard, done: (found: Found) => void, failed: (error: unknown) => void): void {
    let found: Found | null;
    const key = onlyKeyOf(this.#selection.range);
    try {
      found = key === null ? this.#turn() : this.#one(key);
    } catch (error) {
      return failed(error);
    }
    if (found !== null) done(found);
    else this.#clock.nextTurn(() => guard.run(() => this.read(guard, done, failed)));
  }

  /** The fast path for a single key, which needs no scan. */
  #one(key: string): Found {
    const { what } = this.#selection;
    const record = this.#scan.get(key, { ...this.#moment, withHistory: true });
    const all = record === undefined ? [] : [foundKeyOf(key, record)];
    const { found, isMore } = selectKeys(what === 'count' ? [] : all, this.#selection);
    return { found: what === 'keys' ? found.map(withoutValue) : found, isMore, count: all.length };
  }

  /** The read options. A read of the current version needs no history. */
  get #moment(): { readonly at?: number } {
    return this.#at === this.#scan.version ? {} : { at: this.#at };
  }

  /** Reads for one iteration. Returns null if the range is not finished. */
  #turn(): Found | null {
    const endMs = this.#clock.monotonicMs() + TURN_MS_MAX;
    for (;;) {
      if (this.#isCounting) {
        const count = this.#scan.knownCount(this.#at);
        if (count !== null) return this.#result(count);
      }
      const { next } = this.#page();
      if (next === null) return this.#result(this.#count);
      this.#start = next;
      if (this.#clock.monotonicMs() >= endMs) break;
    }
    for (; this.#copied < this.#found.length; this.#copied++) {
      const found = this.#found[this.#copied] as FoundKey;
      this.#found[this.#copied] = { ...found, value: Buffer.from(found.value) };
    }
    return null;
  }

  /** True if the remaining keys only need counting, such as those beyond the limit. */
  get #isCounting(): boolean {
    const { what, limit } = this.#selection;
    return what === 'count' || (this.#isPlain && limit > 0 && this.#count >= limit);
  }

  #page(): RangePage {
    const { range, what, sortedBy, limit } = this.#selection;
    const left = limit === 0 || !this.#isPlain ? Infinity : limit - this.#count;
    const isCounted = this.#isCounting;
    const page = this.#scan.page(
      {
        ...{ start: this.#start, end: range.end, bytesMax: PAGE_BYTES, withHistory: !isCounted },
        limit: isCounted ? COUNTED_KEYS : Math.min(left, PAGE_KEYS),
        keysOnly: isCounted || (what === 'keys' && sortedBy !== 'value'),
      },
      this.#moment,
    );
    this.#count += page.entries.length;
    if (!isCounted) for (const { key, record } of page.entries) this.#found.push(foundKeyOf(key, record));
    return page;
  }

  /** `count` is the number of keys in the whole range. */
  #result(count: number): Found {
    const { limit, what } = this.#selection;
    this.#scan.cacheCount(this.#at, count);
    const last = this.#found.at(-1);
    // Also cache the count for the range at which the next page starts.
    if (this.#isPlain && last !== undefined)
      this.#scan.cacheCount(this.#at, count - this.#found.length, `${last.key}\0`);
    if (this.#isPlain)
      return { found: this.#found, isMore: what !== 'count' && limit > 0 && count > limit, count };
    const { found, isMore } = selectKeys(this.#found, this.#selection);
    return {
      found: what === 'keys' ? found.map(withoutValue) : found,
      isMore,
      count,
    };
  }
}
