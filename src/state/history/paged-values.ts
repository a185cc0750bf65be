import { KvraftError } from '../../common/errors.ts';
import type { RangeOptions, StateKey } from '../../storage/store/store.ts';
import { historyOf, isPagedString, recordVersion, withPages } from '../format/records.ts';
import { joinPages } from '../pages/string-pages.ts';
import { wholeOf } from '../format/stand-in.ts';
import type { LazyValues, ValueStorage } from '../values/value-storage.ts';
import type { History } from './history.ts';

/**
 * The stored records, among which those of paged strings can read their values, at any version that the history has.
 *
 * The history keeps each page that a change replaces or removes, after the entries of that transaction. The pages of a record are
 * therefore those at the moment of the first change after its transaction.
 */
export class PagedValues implements LazyValues {
  readonly #storage: ValueStorage;
  readonly #history: History;

  constructor(storage: ValueStorage, history: History) {
    this.#storage = storage;
    this.#history = history;
  }

  lazyGet(key: StateKey, forUpdate?: boolean): Uint8Array | undefined {
    const record = this.#storage.lazyGet(key, forUpdate);
    return record && this.readable(key, record);
  }

  *lazyRange(options: RangeOptions): Generator<[StateKey, Uint8Array], undefined> {
    for (const entry of this.#storage.lazyRange(options))
      yield isPagedString(entry[1]) ? [entry[0], this.readable(...entry)] : entry;
    return undefined;
  }

  /** Prepares a current or earlier record of a storage key for `recordValue`. */
  readable(key: StateKey, record: Uint8Array): Uint8Array {
    if (!isPagedString(record)) return record;
    const copy = new Uint8Array(wholeOf(record));
    return withPages(copy, () => this.#valueOf(key, copy));
  }

  #valueOf(key: StateKey, record: Uint8Array): Uint8Array {
    const storage = this.#storage;
    const history = this.#history;
    const version = recordVersion(record);
    const isSame = (other: Uint8Array | null | undefined): boolean =>
      other !== null && other !== undefined && isPagedString(other) && recordVersion(other) === version;
    if (isSame(storage.lazyGet(key))) return joinPages(record, (page) => storage.get(page));
    const after = (change: number): ReturnType<History['after']> =>
      history.after(Math.min(Math.max(change, history.firstChange('all') - 1), history.version));
    // If the history has the change that replaced the record, it also has all pages that were replaced since.
    if (!isSame(history.find(key, after(version))))
      throw new KvraftError('SNAPSHOT_EXPIRED', `the value of version ${version} has been compacted`);
    const moment = after(historyOf(record).modified + 1);
    return joinPages(record, (page) => {
      const before = history.find(page, moment);
      if (before === null) return storage.get(page);
      return before.length === 0 ? undefined : wholeOf(before);
    });
  }
}
