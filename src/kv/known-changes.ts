import type { ChangeEvent } from './change-event.ts';
import type { ChangeLog } from './legacy/change-log.ts';
import { changedKeys, type ChangesQuery, readChanges } from './history/changes.ts';
import type { HistoryParts } from './history/old-keys.ts';

/** The changes that watches resume from: what a cluster did in release 1 stands in the change log, and all that came later in the history. */
export class KnownChanges {
  readonly #log: ChangeLog;
  readonly #parts: HistoryParts;

  constructor(log: ChangeLog, parts: HistoryParts) {
    this.#log = log;
    this.#parts = parts;
  }

  /** `compacted` if the first change is not known any more, or not with what was there before. */
  read(query: ChangesQuery): ChangeEvent[] | 'compacted' {
    const { from, limit, bytesMax, withPrevious } = query;
    const { history } = this.#parts;
    if (from > this.#version) return [];
    if (history.isOn && (withPrevious ? history.hasPrevious(from) : from >= history.firstChange))
      return readChanges(this.#parts, query);
    const isLogged = !withPrevious && from <= this.#log.last;
    return isLogged ? this.#log.read(from, limit, bytesMax) : 'compacted';
  }

  /** The keys of the changes from version `from` on, at most `limit`, empty for a flush; `compacted` if they are not all in one place. */
  keys(from: number, limit: number): string[] | 'compacted' {
    const { history } = this.#parts;
    if (from > this.#version) return [];
    if (!history.isOn) return this.#log.keys(from, limit);
    return from < history.firstChange ? 'compacted' : changedKeys(history, from, limit);
  }

  /** Whoever has seen the changes up to here can resume for a while yet. */
  get safeFrom(): number {
    const { history } = this.#parts;
    return history.isOn ? history.safeFrom : this.#log.safeFrom;
  }

  /** Forgets what was before this version, and what the cluster did in release 1. */
  compact(version: number): void {
    const { history } = this.#parts;
    history.compact(version);
    if (history.compactedTo > this.#log.last + 1) this.#log.restart(history.compactedTo - 1);
  }

  get #version(): number {
    const { history } = this.#parts;
    return history.isOn ? history.present.version : this.#log.last;
  }
}
