import type { StateKey, StateStorage } from '../../storage/store/store.ts';
import type { ClusterClock } from '../cluster/clock.ts';
import { namespaces } from '../format/namespaces.ts';
import { type Due, ExpiryIndex } from '../format/expiry.ts';
import {
  fieldDeadlinesOf,
  hasExpiringFields,
  keyOfRecord,
  rebaseExpiry,
  recordTimeBase,
  storedExpiryMs,
  timeBase,
  type TimeBase,
  type TimeOffsets,
} from '../format/records.ts';
import { PostponedEntries } from './postponed-entries.ts';

/** The namespace of the index of keys for each `timeBase`. */
export const EXPIRY_NAMESPACES: readonly StateKey[] = [
  namespaces.expiry,
  namespaces.elapsedExpiry,
  namespaces.wallExpiry,
  namespaces.importedExpiry,
];

const BASES = Object.values(timeBase);

const FIELD_INDEXES: readonly StateKey[] = BASES.map((base) => namespaces.fieldExpiry + base);

export const EXPIRY_INDEXES: readonly StateKey[] = [...EXPIRY_NAMESPACES, ...FIELD_INDEXES];

/** The time bases of Redis keys. An import lists its keys by their entries, so those are never postponed. */
const POSTPONING_BASES: readonly TimeBase[] = [timeBase.elapsed, timeBase.wall];
/** A later entry can wait for the next checkpoint, which moves it in small steps, without coming due. */
const POSTPONED_AHEAD_MS_MIN = 3 * 60_000;
/** Moving an entry takes about as long as saving this many bytes. */
const MOVE_COST_BYTES = 128;

/**
 * The entries that a record has in the `EXPIRY_INDEXES`. A key is listed among the keys for its own TTL, and for the time at which its
 * last field expires. It is listed among the fields for the first of them, if that leaves others.
 */
export function expiryEntriesOf(record: Uint8Array): (readonly [index: StateKey, atMs: number])[] {
  const entries: (readonly [StateKey, number])[] = [];
  const [ownMs, ownBase] = [storedExpiryMs(record), recordTimeBase(record)];
  if (ownMs !== 0) entries.push([EXPIRY_NAMESPACES[ownBase] as StateKey, ownMs]);
  const fields = fieldDeadlinesOf(record);
  if (fields === null) return entries;
  const { base, firstMs, endMs } = fields;
  if (endMs !== Infinity && (endMs !== ownMs || base !== ownBase))
    entries.push([EXPIRY_NAMESPACES[base] as StateKey, endMs]);
  if (firstMs < endMs) entries.push([FIELD_INDEXES[base] as StateKey, firstMs]);
  return entries;
}

/**
 * One index for each time base, so that a change of the cluster's clock rewrites nothing. All arguments and results are in log time,
 * except `Due.atMs`, which is the time in the record.
 */
class TimeIndexes {
  protected readonly clock: ClusterClock;
  readonly byPrefix: ReadonlyMap<StateKey, ExpiryIndex>;
  readonly #indexes: readonly ExpiryIndex[];

  constructor(storage: StateStorage, clock: ClusterClock, prefixes: readonly StateKey[]) {
    this.clock = clock;
    this.byPrefix = new Map(prefixes.map((prefix) => [prefix, new ExpiryIndex(storage, prefix)]));
    this.#indexes = [...this.byPrefix.values()];
  }

  /** The time at which the first stored key expires, or null. */
  nextMs(): number | null {
    return this.#earliest((index) => index.nextMs());
  }

  /** The earliest expiry time after `stampMs`, or null. `stampMs` must never decrease between calls. */
  nextAfterMs(stampMs: number): number | null {
    return this.#earliest((index, offsetMs) => index.nextAfterMs(stampMs + offsetMs));
  }

  /** True if a key with an absolute expiry time has expired by `stampMs`, but is still stored. */
  hasWallClockBacklog(stampMs: number): boolean {
    return [timeBase.wall, timeBase.imported].some(
      (base) => (this.index(base).nextMs() ?? Infinity) <= stampMs + this.clock.offsets[base],
    );
  }

  /** Returns up to `limit` keys whose expiry time comes from an import. */
  imported(limit: number): Due[] {
    return this.index(timeBase.imported).due(Number.MAX_SAFE_INTEGER, limit);
  }

  /** Returns up to `limit` keys that are due at `stampMs`, earliest first. */
  due(stampMs: number, limit: number): Due[] {
    const { offsets } = this.clock;
    return merge(
      BASES.map((base) => this.index(base).due(stampMs + offsets[base], limit)),
      offsets,
      limit,
    );
  }

  /**
   * Like `due`, but without the keys that were already due at `afterMs`, which must never decrease between calls. `next` are the
   * offsets that apply at `stampMs`, if the clock is about to change.
   */
  dueAfter(afterMs: number, stampMs: number, limit: number, next = this.clock.offsets): Due[] {
    const { offsets } = this.clock;
    const lists = BASES.map((base) =>
      this.index(base).dueAfter(afterMs + offsets[base], stampMs + next[base], limit),
    );
    return merge(lists, next, limit);
  }

  #earliest(find: (index: ExpiryIndex, offsetMs: number) => number | null): number | null {
    let earliestMs = Infinity;
    for (const base of BASES) {
      const offsetMs = this.clock.offsets[base];
      earliestMs = Math.min(earliestMs, (find(this.index(base), offsetMs) ?? Infinity) - offsetMs);
    }
    return earliestMs === Infinity ? null : earliestMs;
  }

  protected index(base: TimeBase): ExpiryIndex {
    return this.#indexes[base] as ExpiryIndex;
  }
}

/** When keys expire. A hash can be listed twice; see `expiryEntriesOf`. */
export class KeyExpiry extends TimeIndexes {
  /** When the first field of a hash expires. */
  readonly fields: TimeIndexes;
  readonly #all: ReadonlyMap<StateKey, ExpiryIndex>;
  /** By time base. Only the `POSTPONING_BASES` have any. */
  readonly #postponed: readonly PostponedEntries[];
  #stampMs = 0;

  /** `bytesMax` limits the memory for postponed entries. */
  constructor(storage: StateStorage, clock: ClusterClock, bytesMax: number) {
    super(storage, clock, EXPIRY_NAMESPACES);
    this.#postponed = BASES.map(
      (base) => new PostponedEntries(this.index(base), bytesMax / POSTPONING_BASES.length),
    );
    this.fields = new TimeIndexes(storage, clock, FIELD_INDEXES);
    this.#all = new Map([...this.byPrefix, ...this.fields.byPrefix]);
  }

  /** Clears the cached entries after the storage was changed externally, or the wall clock was set back. */
  reset(): void {
    for (const index of this.#all.values()) index.reset();
    for (const postponed of this.#postponed) postponed.clear();
  }

  /**
   * Call this before each command. No postponed entry is then due, so no result depends on which entries this
   * server has moved. Returns true if the indexes have changed.
   */
  advanceTo(stampMs: number): boolean {
    this.#stampMs = stampMs;
    const { offsets } = this.clock;
    return (
      this.#postponed.some(({ fromMs }, base) => fromMs <= stampMs + offsets[base as TimeBase]) && this.save()
    );
  }

  /** Moves postponed entries, with about the work of saving `bytesMax`. Returns true if none remain. */
  save(bytesMax = Infinity): boolean {
    return this.#postponed.every((postponed) => postponed.settle(bytesMax / MOVE_COST_BYTES));
  }

  /** Makes the TTL in a new record of a Redis key count downtime, whichever protocol has set it. */
  chooseRedisBase(record: Uint8Array): void {
    if (
      storedExpiryMs(record) !== 0 &&
      recordTimeBase(record) === timeBase.log &&
      this.clock.epochMs !== null
    )
      rebaseExpiry(record, timeBase.elapsed, this.clock.offsets);
  }

  /** Updates the indexes for a write to a `recordKey`. Returns true if they have changed. */
  replace(key: StateKey, old: Uint8Array | undefined, record: Uint8Array | undefined): boolean {
    const fromMs = old === undefined ? 0 : storedExpiryMs(old);
    const from = old === undefined || fromMs === 0 ? timeBase.log : recordTimeBase(old);
    const postponed = this.#postponed[from] as PostponedEntries;
    if (
      (old !== undefined && hasExpiringFields(old)) ||
      (record !== undefined && hasExpiringFields(record))
    ) {
      postponed.settleKey(key);
      return this.#replaceEntries(keyOfRecord(key), old, record);
    }
    // The fast path for at most one entry.
    const toMs = record === undefined ? 0 : storedExpiryMs(record);
    const to = record === undefined || toMs === 0 ? timeBase.log : recordTimeBase(record);
    if (from === to) {
      if (fromMs === toMs) return false;
      if (toMs > fromMs && this.#canWait(from, fromMs) && postponed.extend(key, fromMs, toMs)) return true;
    }
    postponed.settleKey(key);
    if (fromMs !== 0) this.index(from).remove(fromMs, keyOfRecord(key));
    if (toMs !== 0) this.index(to).add(toMs, keyOfRecord(key));
    return true;
  }

  #canWait(base: TimeBase, atMs: number): boolean {
    const aheadMs = atMs - this.#stampMs - this.clock.offsets[base];
    return POSTPONING_BASES.includes(base) && aheadMs >= POSTPONED_AHEAD_MS_MIN;
  }

  #replaceEntries(key: string, old: Uint8Array | undefined, record: Uint8Array | undefined): boolean {
    const [from, to] = [old && expiryEntriesOf(old), record && expiryEntriesOf(record)];
    const [removed, added] = [without(from, to), without(to, from)];
    for (const [index, atMs] of removed) this.#all.get(index)?.remove(atMs, key);
    for (const [index, atMs] of added) this.#all.get(index)?.add(atMs, key);
    return removed.length + added.length > 0;
  }
}

type Entries = ReturnType<typeof expiryEntriesOf>;

const without = (entries: Entries = [], others: Entries = []): Entries =>
  entries.filter(([index, atMs]) => !others.some((other) => other[0] === index && other[1] === atMs));

/** Merges the keys of each time base by their log time. */
function merge(lists: readonly Due[][], offsets: TimeOffsets, limit: number): Due[] {
  const filled = lists.filter(({ length }) => length > 0);
  if (filled.length <= 1) return filled[0] ?? [];
  return lists
    .flatMap((list, base) => list.map((due) => ({ due, logMs: due.atMs - offsets[base as TimeBase] })))
    .sort((a, b) => a.logMs - b.logMs)
    .slice(0, limit)
    .map(({ due }) => due);
}
