import type { Change } from '../format/change-event.ts';
import type { ChangeLog } from './change-log.ts';
import { changedKeys, type ChangesQuery, readChanges } from './changes.ts';
import { OldKeys, type HistoryParts } from './old-keys.ts';
import { scopeOf } from '../format/history-shares.ts';
import type { RangePage, RangeQuery } from '../keys/range.ts';

/**
 * The changes that watches resume from. Changes made at release 1 are in the change log, and later ones are
 * in the history.
 */
export class KnownChanges {
  readonly #log: ChangeLog;
  readonly #parts: HistoryParts;

  constructor(log: ChangeLog, parts: HistoryParts) {
    this.#log = log;
    this.#parts = parts;
  }

  /** Returns `compacted` if the first change, or its previous record if requested, is no longer available. */
  read(query: ChangesQuery): Change[] | 'compacted' {
    const { from, limit, bytesMax, withPrevious, scope } = query;
    const { history } = this.#parts;
    if (from > history.version) return [];
    if (withPrevious ? history.hasPrevious(from, scope) : from >= history.firstChange(scope))
      return readChanges(this.#parts, query);
    return withPrevious ? 'compacted' : this.#log.read(from, limit, bytesMax);
  }

  /**
   * Returns the keys of up to `limit` changes from version `from` (empty for a flush), or `compacted` if
   * the history does not have them all.
   */
  keys(from: number, limit: number): string[] | 'compacted' {
    const { history } = this.#parts;
    if (from > history.version) return [];
    return from < history.firstChange('all') ? 'compacted' : changedKeys(history, from, limit);
  }

  /** Returns a page of the keys that disappeared with a flush or an announcement, as they were before it. */
  hiddenBy(version: number, query: RangeQuery): RangePage | 'compacted' {
    const { history } = this.#parts;
    if (!history.hasPrevious(version, scopeOf([query]))) return 'compacted';
    const before = new OldKeys(this.#parts, history.after(version - 1));
    return before.hiddenNext(new OldKeys(this.#parts, history.after(version)), query);
  }

  /** Discards the history before this version, and the change log from release 1. */
  compact(version: number): void {
    const { history } = this.#parts;
    history.compact(version);
    if (history.compactedTo > this.#log.last + 1) this.#log.dropThrough(history.compactedTo - 1);
  }

  /** Like `compact`. As in etcd, it also ends the watches from earlier versions that have missed nothing. */
  compactOnRequest(version: number): void {
    const { history } = this.#parts;
    this.compact(version);
    history.quiet.forgetBefore(Math.min(version, history.compactedTo));
  }
}
