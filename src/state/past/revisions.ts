import type { KeyRange } from '../../api/transaction.ts';
import { historyOf } from '../format/records.ts';
import { entryType, removesKey } from '../format/entry-log.ts';
import type { History } from '../history/history.ts';
import { OldKeys, type HistoryParts } from './old-keys.ts';
import { type HistoryScope, scopeOf, scopeOfKey } from '../format/history-shares.ts';

/**
 * The store as a sequence of whole states, which is how etcd clients see it. Every change has a version of its own, so a version
 * can lie inside a transaction. This is the one place that maps versions to the boundaries of transactions, for reads, watches
 * and compaction. See docs/adr/0032-a-revision-is-one-state.md.
 */
export class Revisions {
  readonly #parts: HistoryParts;
  readonly #history: History;
  readonly #store: { readonly version: number };

  constructor(parts: HistoryParts, store: { readonly version: number }) {
    this.#parts = parts;
    this.#history = parts.history;
    this.#store = store;
  }

  /** The version of the last compaction of all keys. It is 0, the empty store, while the history is complete. */
  get oldest(): number {
    return this.#oldestIn('main');
  }

  #oldestIn(scope: HistoryScope): number {
    const history = this.#history;
    const isComplete = history.oldestVersion(scope) === 1 && history.compactedTo === 0;
    return isComplete ? 0 : history.oldestVersion(scope);
  }

  /** The oldest version from which a watch can start. */
  oldestWatchable(scope: HistoryScope = 'all'): number {
    const oldest = this.#oldestIn(scope);
    if (oldest === 0 || oldest > this.#store.version) return oldest;
    const { first, last } = this.#history.transactionOf(oldest);
    return first === null ? last + 1 : oldest;
  }

  /** The version of the state that a read or a compaction at this version refers to: the last one that ends a transaction. */
  stateAt(version: number, scope: HistoryScope = 'all'): number | 'compacted' | 'future' {
    if (version >= this.#store.version) return version === this.#store.version ? version : 'future';
    const oldest = this.#oldestIn(scope);
    if (version < oldest) return 'compacted';
    if (version === 0) return 0;
    const { first, last } = this.#history.transactionOf(version);
    if (last === version) return version;
    return first === null || first <= oldest ? 'compacted' : first - 1;
  }

  /** If a version splits a transaction next to a deletion, as in a FLUSHALL or a RENAME, returns the version before that transaction. */
  beforeDeletion(version: number): number {
    const history = this.#history;
    if (version < Math.max(1, this.oldest) || version >= this.#store.version) return version;
    const { first, last } = history.transactionOf(version);
    if (first === null || first === 1 || last === version) return version;
    const deletes = (change: number): boolean => {
      const { type } = history.changeAt(change);
      return removesKey(type) || type === entryType.announcement;
    };
    return deletes(version) || deletes(version + 1) ? first - 1 : version;
  }

  /** The first change that a watch from this version gets: the start of the transaction that contains it. */
  firstChangeAt(version: number, scope: HistoryScope = 'all'): number | 'compacted' | 'future' {
    if (version > this.#store.version) return 'future';
    if (version < this.#oldestIn(scope)) return 'compacted';
    return version === 0 ? 1 : (this.#history.transactionOf(version).first ?? 'compacted');
  }

  /** Like `firstChangeAt`, but skips a compacted part of the history in which these keys have not changed. */
  firstChangeOf(ranges: readonly KeyRange[], version: number): number | 'compacted' | 'future' {
    const scope = scopeOf(ranges);
    const first = this.firstChangeAt(version, scope);
    if (first !== 'compacted' || scope !== 'main') return first;
    // At the oldest version, the next compaction could overtake the watch.
    const next = this.#history.quiet.nextChange(ranges, version);
    return next === Infinity ? this.#store.version + 1 : this.firstChangeAt(next, scope);
  }

  /** The latest state without this key. Returns null if the key has existed throughout the history. */
  lastWithout(key: string): number | null {
    let at = this.#store.version;
    for (let moment = this.#history.present; ; moment = this.#history.after(at)) {
      const record = new OldKeys(this.#parts, moment).visible(key);
      if (record === undefined) return at;
      const before = this.stateAt(historyOf(record).created - 1, scopeOfKey(key));
      if (typeof before !== 'number' || before >= at) return null;
      at = before;
    }
  }
}
