/**
 * Earlier versions of Redis collections. See docs/adr/0045-undo-of-collections.md.
 *
 * The history keeps the pages that are removed with their collection. An edit in place only leaves an empty entry for page 0, which no
 * tree uses. Ids are never reused, so until the next such entry, each page of a record is either still stored or in the history.
 */
import { RedisError } from '../../api/redis/reply.ts';
import { KvraftError } from '../../common/errors.ts';
import type { StateKey } from '../../storage/store/store.ts';
import { collectionId, historyOf, isCollection, recordVersion, unpaged } from '../format/records.ts';
import { namespaces } from '../format/namespaces.ts';
import { pageKey } from '../pages/pages.ts';
import { rootPagesOf } from './saved-pages.ts';
import { wholeOf } from '../format/stand-in.ts';
import type { History } from '../history/history.ts';
import type { Moment } from '../history/moment.ts';
import { type HistoryParts, OldKeys, versionError } from '../past/old-keys.ts';
import type { WithheldValues } from '../past/withheld-values.ts';

/** The history has a note with this key where a cluster with collections left release 3, whose edits have no entries. */
const UPGRADE_KEY: StateKey = `${namespaces.machine}collectionHistory`;

const editKey = (id: number): StateKey => pageKey(id, 0);

/** Call this after a transaction that has changed pages of an existing collection. */
export const noteEdit = (history: History, id: number): void =>
  history.append('page', editKey(id), undefined);

/** The records and pages that a read-only Redis request sees at an earlier version. */
export class PastCollections {
  readonly #history: History;
  readonly #moment: Moment;
  readonly #keys: OldKeys;
  readonly #withheld: WithheldValues;

  /** Throws `COMPACTED` unless the history has all changes after this version. */
  constructor(parts: HistoryParts, withheld: WithheldValues, at: number) {
    const { history } = parts;
    const oldestVersion = history.oldestVersion('all');
    const refusal = versionError(at, { version: history.version, oldestVersion });
    if (refusal !== null && at !== oldestVersion - 1) throw refusal;
    this.#history = history;
    this.#withheld = withheld;
    this.#moment = history.after(at);
    this.#keys = new OldKeys(parts, this.#moment);
  }

  /** Includes an expired key until the change that removes it, so that this change can be undone. Throws an error reply if pages are lost. */
  readonly record = (key: string): Uint8Array | undefined => {
    const record = this.#keys.unflushed(key);
    if (record !== undefined) this.#withheld.check(key, recordVersion(record));
    if (record === undefined || !isCollection(record)) return record && unpaged(record);
    const loss = this.#lossOf(record);
    if (loss !== null)
      throw new RedisError(`WRONGTYPE the history does not have its elements, because ${loss}`);
    return record;
  };

  /** Returns a page of one of these records that is no longer stored. */
  readonly removedPage = (key: StateKey): Uint8Array => {
    const page = this.#history.find(key, this.#moment);
    if (page !== null) return wholeOf(page);
    throw new KvraftError(
      'COMPACTED',
      `a page of version ${this.#moment.version} is no longer in the history`,
    );
  };

  /** The reason why the pages of a record cannot be read, or null if they can. */
  #lossOf(record: Uint8Array): string | null {
    const history = this.#history;
    const id = collectionId(record);
    // The entry for an edit follows its transaction, so that of the record's own edit precedes the next change.
    const next = Math.max(this.#moment.version, historyOf(record).modified) + 1;
    if (id === 0 || next > history.version || rootPagesOf(record)?.length === 0) return null;
    const moment = history.after(next);
    if (history.find(editKey(id), moment) !== null) return 'it was edited in place afterwards';
    return history.find(UPGRADE_KEY, moment) === null ? null : 'the cluster was upgraded afterwards';
  }
}
