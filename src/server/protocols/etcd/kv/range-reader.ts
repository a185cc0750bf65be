import { atOnce, mapInSteps, sortInSteps, type Steps } from '../../../../base/steps.ts';
import type { Clock } from '../../../../base/clock.ts';
import { copyOfValue } from '../../../../common/long-work.ts';
import type { MemoryAccount } from '../../../../common/memory-account.ts';
import type { RangePage } from '../../../../state/keys/range.ts';
import { isPlain, orderOf, satisfies, selectKeys } from '../../../../state/txn/select-keys.ts';
import {
  onlyKeyOf,
  type Comparison,
  type FoundKey,
  type Selection,
  type StepResult,
} from '../../../../api/transaction.ts';
import type { Scan } from '../../../service/kv-service.ts';
import type { Call } from '../calls.ts';
import { EtcdError, refusal } from '../etcd-error.ts';
import type { Draft } from '../wire/message.ts';
import { momentOf, visibleScan } from './hidden-keys.ts';
import { foundKeyOf, type LeaseNames } from './key-values.ts';
import type { PacedWork } from '../../../listeners/paced-work.ts';

/** The time budget for one event-loop iteration. */
const TURN_MS_MAX = 5;
const PAGE_KEYS = 1_000;
const COUNTED_KEYS = 4_000;
const PAGE_BYTES = 1024 * 1024;
/** The approximate heap overhead of a key in a response. */
const KEY_OVERHEAD_BYTES = 256;
/** A response within these limits is encoded in one step. */
const SMALL_ITEMS_MAX = 2_000;
const SMALL_BYTES_MAX = 16 * 1024 * 1024;

/** A response of this size is collected even while other clients hold all memory. */
const GRANTED_BYTES = 64 * 1024;

const NOTHING = new Uint8Array(0);
const NO_KEYS: RangePage = { entries: [], next: null };

const bytesOf = (keys: readonly FoundKey[]): number =>
  keys.reduce((bytes, { key, value }) => bytes + key.length + value.length + KEY_OVERHEAD_BYTES, 0);

export type Found = Omit<Extract<StepResult, { step: 'get' }>, 'step'>;

/** The fast path for a single key, which needs no scan. The value is valid only in this iteration. */
export function readKey(scan: Scan, key: string, selection: Selection, at: number): Found {
  const { what } = selection;
  // The history does not hold version 0, the empty store.
  const keysOnly = what !== 'all';
  const record = at === 0 ? undefined : scan.get(key, { withHistory: true, keysOnly, ...momentOf(scan, at) });
  const all = record === undefined ? [] : [foundKeyOf(key, record)];
  const { found, isMore } = selectKeys(what === 'count' ? [] : all, selection);
  return { found, isMore, count: all.length };
}

/**
 * Reads the keys for one response. Large ranges are read, sorted and encoded over several event-loop iterations, so that they do not block other
 * clients, and reading stops if the client cancels its call.
 */
export class RangeReader {
  readonly #clock: Clock;
  readonly #paced: PacedWork;
  readonly #memory: MemoryAccount;
  /** This reader's part of `#memory`. */
  #bytes = 0;
  #items = 0;
  /** The kept keys whose values still belong to the store, and are valid only in this iteration. */
  readonly #borrowed: { value: Uint8Array }[] = [];

  /** All readers of a server share `paced`, so that an iteration stays short however many there are. */
  constructor(clock: Clock, paced: PacedWork, memory: MemoryAccount) {
    this.#paced = paced;
    this.#clock = clock;
    this.#memory = memory;
  }

  /**
   * Calls `done`, synchronously if one iteration is enough. The values are valid only during that call. `failed` receives any
   * exception. Neither is called once the call is abandoned.
   */
  run<T>(
    reading: Steps<T>,
    call: Pick<Call<unknown>, 'principal' | 'onAbandoned'>,
    done: (result: T) => void,
    failed: (error: unknown) => void,
  ): void {
    let isAbandoned = false;
    const turn = (): void => {
      if (isAbandoned) return this.#charge(-this.#bytes);
      const endMs = this.#clock.monotonicMs() + (this.#paced.isBusy ? TURN_MS_MAX / 10 : TURN_MS_MAX);
      let step: IteratorResult<undefined, T>;
      try {
        do step = reading.next();
        while (step.done !== true && this.#clock.monotonicMs() < endMs);
      } catch (error) {
        this.#charge(-this.#bytes);
        return failed(error);
      }
      if (step.done === true) {
        this.#charge(-this.#bytes);
        return done(step.value);
      }
      this.#copyBorrowed();
      call.onAbandoned = () => (isAbandoned = true);
      this.#paced.spent();
      this.#paced.add(() => {
        call.principal.guard.run(turn);
        return false;
      });
    };
    turn();
  }

  /** Like `run`, and answers the call with the response that `respond` builds from the result. */
  answer<T, Response>(
    call: Call<Response>,
    reading: Steps<T>,
    respond: (result: T) => Steps<NoInfer<Draft<Response>>>,
    failed: (error: unknown) => void,
  ): void {
    this.run(this.#answering(call, reading, respond), call, () => undefined, failed);
  }

  /** Keeps these keys valid until the end of the reading, by replacing their values. Throws if there is no memory for them. */
  keep(keys: readonly FoundKey[]): void {
    for (const found of keys) this.#borrowed.push(found);
    this.#reserve(keys.length, bytesOf(keys));
  }

  /** Counts a list of names or ids as part of the response. Throws if there is no memory for it. */
  *list<T extends string | bigint>(items: readonly T[]): Steps<T[]> {
    return yield* mapInSteps(items, (item) => {
      this.#reserve(1, KEY_OVERHEAD_BYTES + String(item).length);
      return item;
    });
  }

  #reserve(items: number, addedBytes: number): void {
    this.#items += items;
    this.#charge(addedBytes);
    const bytesMax = this.#memory.shareOf('response');
    if (this.#bytes <= bytesMax) {
      if (this.#bytes <= GRANTED_BYTES || this.#memory.fits(0)) return;
      throw refusal('tooManyRequests');
    }
    const message = `kvraft: the response needs more than ${bytesMax} bytes of memory: read the keys in pages, with a limit`;
    throw new EtcdError('resourceExhausted', message);
  }

  /** Reads a selection of keys at one version. */
  *select(whole: Scan, selection: Selection, at: number): Steps<Found> {
    const { range, what, sortedBy, limit } = selection;
    const onlyKey = onlyKeyOf(range);
    if (onlyKey !== null) {
      const result = readKey(whole, onlyKey, selection, at);
      this.keep(result.found);
      yield;
      return result;
    }
    if (at === 0) return { found: [], isMore: false, count: 0 };
    const scan = visibleScan(whole, range);
    const isInOrder = isPlain(selection);
    const filter: Selection = { ...selection, limit: 0, sortedBy: 'key', isDescending: false };
    let found: FoundKey[] = [];
    let count = 0;
    for (let start: string | null = range.start; start !== null;) {
      // The keys beyond the limit only need counting.
      const isCounted = what === 'count' || (isInOrder && limit > 0 && count >= limit);
      const known = isCounted ? scan.knownCount(at) : null;
      if (known !== null) {
        count = known;
        break;
      }
      const left = limit === 0 || !isInOrder ? Infinity : limit - count;
      const page: RangePage = scan.page(
        {
          ...{ start, end: range.end, bytesMax: PAGE_BYTES, withHistory: !isCounted },
          limit: isCounted ? COUNTED_KEYS : Math.min(left, PAGE_KEYS),
          keysOnly: isCounted || (what === 'keys' && sortedBy !== 'value'),
        },
        momentOf(scan, at),
      );
      count += page.entries.length;
      start = page.next;
      if (!isCounted) {
        const matching = selectKeys(
          page.entries.map(({ key, record }) => foundKeyOf(key, record)),
          filter,
        ).found;
        this.keep(matching);
        found.push(...matching);
        // One key beyond the limit shows that there are more.
        if (!isInOrder && limit > 0 && found.length > 2 * limit)
          found = yield* this.#best(found, selection, limit + 1);
      }
      if (start !== null) yield;
    }
    scan.cacheCount(at, count);
    if (isInOrder) {
      const last = found.at(-1);
      // Also cache the count for the range at which the next page starts.
      if (last !== undefined) scan.cacheCount(at, count - found.length, `${last.key}\0`);
      return { found, isMore: what !== 'count' && limit > 0 && count > limit, count };
    }
    const isMore = limit > 0 && found.length > limit;
    const sorted = yield* this.#best(found, selection, limit || Infinity);
    // The keys are changed in place, because `keep` refers to them.
    if (what === 'keys') yield* mapInSteps(sorted, (each) => Object.assign(each, { value: NOTHING }));
    return { found: sorted, isMore, count };
  }

  /** Evaluates a condition at one version. */
  *holds(scan: Scan, condition: Comparison, at: number, names: LeaseNames): Steps<boolean> {
    const { range, by } = condition;
    const query = {
      end: range.end,
      limit: PAGE_KEYS,
      bytesMax: PAGE_BYTES,
      withHistory: true,
      keysOnly: by !== 'value',
    };
    let isEmpty = true;
    for (let start: string | null = range.start; start !== null;) {
      const page: RangePage = at === 0 ? NO_KEYS : scan.page({ ...query, start }, momentOf(scan, at));
      if (!page.entries.every(({ key, record }) => satisfies(foundKeyOf(key, record), condition, names)))
        return false;
      isEmpty &&= page.entries.length === 0;
      start = page.next;
      yield;
    }
    return !isEmpty || satisfies(null, condition, names);
  }

  /** Sorts the keys, and discards all but the first `count`. */
  *#best(found: readonly FoundKey[], selection: Selection, count: number): Steps<FoundKey[]> {
    const best = yield* sortInSteps(found, orderOf(selection));
    const discarded = best.splice(count);
    this.#items -= discarded.length;
    this.#charge(-bytesOf(discarded));
    return best;
  }

  *#answering<T, Response>(
    call: Call<Response>,
    reading: Steps<T>,
    respond: (result: T) => Steps<NoInfer<Draft<Response>>>,
  ): Steps<void> {
    const responding = respond(yield* reading);
    if (this.#items <= SMALL_ITEMS_MAX && this.#bytes <= SMALL_BYTES_MAX)
      return call.answer(atOnce(responding));
    // The response will refer to the values themselves, so they cannot be replaced later.
    this.#copyBorrowed();
    yield* call.answerInSteps(yield* responding);
  }

  #copyBorrowed(): void {
    for (const found of this.#borrowed.splice(0))
      if (found.value.length > 0) found.value = copyOfValue(found.value);
  }

  #charge(bytes: number): void {
    this.#bytes += bytes;
    this.#memory.charge(bytes);
  }
}
