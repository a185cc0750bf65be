import type { Change } from '../format/change-event.ts';
import { type HistoryScope, scopeOf, scopeOfKey } from '../format/history-shares.ts';
import { recordVersion, timeBase, type TimeBase } from '../format/records.ts';
import type { ClusterClock } from '../cluster/clock.ts';
import type { History } from '../history/history.ts';
import type { KeySpace } from '../keys/key-space.ts';
import type { RangePage, RangeQuery, ReadOptions } from '../keys/range.ts';
import type { ChangesQuery } from './changes.ts';
import { changesOfKey, type KeyChange } from './key-changes.ts';
import type { KnownChanges } from './known-changes.ts';
import { type HistoryParts, OldKeys, versionError } from './old-keys.ts';
import type { WithheldValues } from './withheld-values.ts';

interface PastReadsParts {
  readonly keys: Pick<KeySpace, 'version'>;
  readonly history: History;
  readonly clock: ClusterClock;
  readonly past: HistoryParts;
  readonly known: KnownChanges;
  readonly withheld: WithheldValues;
}

/** Reads the keys at earlier versions, the changes since, and the times of those changes. */
export class PastReads {
  readonly #parts: PastReadsParts;

  constructor(parts: PastReadsParts) {
    this.#parts = parts;
  }

  /** The lowest version at which these keys can be read. */
  oldestVersionIn(scope: HistoryScope): number {
    return this.#parts.history.oldestVersion(scope);
  }

  /** Returns the encoded record of a key at a version. Throws `COMPACTED` if the version is compacted or the value is withheld. */
  record(key: string, at: number, options: ReadOptions): Uint8Array | undefined {
    const record = this.#keysAt(at, scopeOfKey(key), options).visible(key);
    if (record !== undefined && options.keysOnly !== true && this.#mayWithhold(at, options))
      this.#parts.withheld.check(key, recordVersion(record));
    return record;
  }

  /** Like `record`, for a page of keys. */
  range(query: RangeQuery, at: number, options: ReadOptions): RangePage {
    const page = this.#keysAt(at, scopeOf([query]), options).range(query);
    if (query.keysOnly !== true && this.#mayWithhold(at, options))
      for (const { key, record } of page.entries) this.#parts.withheld.check(key, record.version);
    return page;
  }

  /** Returns the store's version at a time, or null if that time is older than the history. */
  versionAt(timeMs: number, base: TimeBase = timeBase.log): number | null {
    return this.#parts.clock.versionAt(timeMs, base);
  }

  /** Returns the log time of the change with this version, less the downtime since, or null if it is older than the history. */
  readonly madeAtMs = (version: number): number | null => {
    const stampMs = this.#parts.history.madeAtMs(version);
    return stampMs === null ? null : stampMs - this.#parts.clock.downtimeSinceMs(version);
  };

  /**
   * Returns up to `limit` changes from version `from`, or `compacted` if the first is no longer kept. With
   * `withPrevious`, each includes its previous record and its transaction.
   */
  changes(
    from: number,
    limit: number,
    bytesMax = Infinity,
    {
      withPrevious = false,
      omits,
      scope = 'all',
    }: Partial<Pick<ChangesQuery, 'withPrevious' | 'scope' | 'omits'>> = {},
  ): Change[] | 'compacted' {
    return this.#parts.known.read({ from, limit, bytesMax, withPrevious, omits, scope });
  }

  /** Returns up to `limit` retained changes of a key before a version, newest first. Throws `COMPACTED` if its history is off. */
  changesOf(key: string, before: number, limit: number): KeyChange[] {
    this.#parts.withheld.check(key);
    return changesOfKey(this.#parts.past, key, before, limit);
  }

  /** See `KnownChanges`. */
  hiddenBy(version: number, query: RangeQuery): RangePage | 'compacted' {
    return this.#parts.known.hiddenBy(version, query);
  }

  /**
   * Returns the keys of up to `limit` changes from version `from` (empty for a flush), or `compacted` if the
   * first is no longer kept.
   */
  changedKeys(from: number, limit = Infinity): readonly string[] | 'compacted' {
    return this.#parts.known.keys(from, limit);
  }

  /** A watcher that has seen the changes up to this version is not about to fall behind compaction. */
  get safeFrom(): number {
    return this.#parts.history.safeFrom;
  }

  #keysAt(at: number, scope: HistoryScope, { ignoresCompaction }: ReadOptions): OldKeys {
    const { keys, history, past } = this.#parts;
    const { version } = keys;
    const isKept = ignoresCompaction === true && at + 1 >= history.firstChange(scope) && at <= version;
    const refusal = isKept ? null : versionError(at, { version, oldestVersion: this.oldestVersionIn(scope) });
    if (refusal !== null) throw refusal;
    return new OldKeys(past, history.after(at));
  }

  #mayWithhold(at: number, { since = this.#parts.keys.version }: ReadOptions): boolean {
    return at < since && !this.#parts.withheld.isEmpty;
  }
}
