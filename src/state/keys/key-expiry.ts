import type { StateKey, StateStorage } from '../../replication/store/store.ts';
import type { ClusterClock } from '../cluster/clock.ts';
import { namespaces } from '../format/namespaces.ts';
import { type Due, ExpiryIndex } from '../format/expiry.ts';
import {
  rebaseExpiry,
  recordTimeBase,
  storedExpiryMs,
  timeBase,
  type TimeBase,
  type TimeOffsets,
} from '../format/records.ts';
import type { DatabaseObserver } from './key-observer.ts';

/** The namespace of the index for each `timeBase`. */
export const EXPIRY_NAMESPACES: readonly [StateKey, StateKey, StateKey, StateKey] = [
  namespaces.expiry,
  namespaces.elapsedExpiry,
  namespaces.wallExpiry,
  namespaces.importedExpiry,
];

const BASES = Object.values(timeBase);

/**
 * When keys expire. Each time base has its own index, so that a change of the cluster's clock rewrites nothing. All arguments and
 * results are in log time, except `Due.atMs`, which is the time in the record.
 */
export class KeyExpiry {
  readonly #clock: ClusterClock;
  readonly #redis: DatabaseObserver;
  readonly #indexes: readonly ExpiryIndex[];

  constructor(storage: StateStorage, clock: ClusterClock, redis: DatabaseObserver) {
    this.#redis = redis;
    this.#clock = clock;
    this.#indexes = EXPIRY_NAMESPACES.map((namespace) => new ExpiryIndex(storage, namespace));
  }

  /** Clears the cached entries after the storage was changed externally, or the wall clock was set back. */
  reset(): void {
    for (const index of this.#indexes) index.reset();
  }

  /** Makes the TTL in a new record of a Redis key count downtime, whichever protocol has set it. */
  chooseBase(key: string, record: Uint8Array): void {
    if (storedExpiryMs(record) === 0 || recordTimeBase(record) !== timeBase.log) return;
    if (this.#clock.epochMs !== null && this.#redis.databaseOf(key) !== null)
      rebaseExpiry(record, timeBase.elapsed, this.#clock.offsets);
  }

  /** Updates the indexes for a write. Returns true if they have changed. */
  replace(key: string, old: Uint8Array | undefined, record: Uint8Array | undefined): boolean {
    const fromMs = old === undefined ? 0 : storedExpiryMs(old);
    const toMs = record === undefined ? 0 : storedExpiryMs(record);
    const from = old === undefined || fromMs === 0 ? null : this.#index(recordTimeBase(old));
    const to = record === undefined || toMs === 0 ? null : this.#index(recordTimeBase(record));
    if (fromMs === toMs && from === to) return false;
    from?.remove(fromMs, key);
    to?.add(toMs, key);
    return true;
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
      (base) => (this.#index(base).nextMs() ?? Infinity) <= stampMs + this.#clock.offsets[base],
    );
  }

  /** Returns up to `limit` keys whose expiry time comes from an import. */
  imported(limit: number): Due[] {
    return this.#index(timeBase.imported).due(Number.MAX_SAFE_INTEGER, limit);
  }

  /** Returns up to `limit` keys that are due at `stampMs`, earliest first. */
  due(stampMs: number, limit: number): Due[] {
    const { offsets } = this.#clock;
    return merge(
      BASES.map((base) => this.#index(base).due(stampMs + offsets[base], limit)),
      offsets,
      limit,
    );
  }

  /**
   * Like `due`, but without the keys that were already due at `afterMs`, which must never decrease between calls. `next` are the
   * offsets that apply at `stampMs`, if the clock is about to change.
   */
  dueAfter(afterMs: number, stampMs: number, limit: number, next = this.#clock.offsets): Due[] {
    const { offsets } = this.#clock;
    const lists = BASES.map((base) =>
      this.#index(base).dueAfter(afterMs + offsets[base], stampMs + next[base], limit),
    );
    return merge(lists, next, limit);
  }

  #earliest(find: (index: ExpiryIndex, offsetMs: number) => number | null): number | null {
    let earliestMs = Infinity;
    for (const base of BASES) {
      const offsetMs = this.#clock.offsets[base];
      earliestMs = Math.min(earliestMs, (find(this.#index(base), offsetMs) ?? Infinity) - offsetMs);
    }
    return earliestMs === Infinity ? null : earliestMs;
  }

  #index(base: TimeBase): ExpiryIndex {
    return this.#indexes[base] as ExpiryIndex;
  }
}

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
