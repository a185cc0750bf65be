import type { StateStorage } from '../../store/store.ts';
import { namespaces, prefixRange } from '../namespaces.ts';
import type { KvOptions } from '../options.ts';
import { changeRecord, hasHistory, recordKey } from '../records.ts';
import type { StateHash } from '../state-hash.ts';

/** How far the records of a state are on their way to today's form. */
export interface MigrationState {
  /** The log time of the next piece; 0: all is done. */
  readonly dueMs: number;
  /** Below this key all records have a history. */
  readonly cursor: string;
}

export const noMigration: MigrationState = { dueMs: 0, cursor: '' };

/** How long the migration rests after each piece, in log time: others go between. */
const INTERVAL_MS = 20;

const RECORDS = prefixRange(namespaces.record);

/**
 * Gives the records of release 1 a history, piece by piece, once the cluster has risen to release 2. The state hash covers
 * records, so all servers migrate the same ones at the same place of the log: with the expire commands.
 *
 * What readers see of a record stays the same: pins need not keep the one that was there before.
 */
export class Migration {
  readonly #storage: StateStorage;
  readonly #hash: StateHash;
  #state = noMigration;

  constructor(storage: StateStorage, hash: StateHash) {
    this.#storage = storage;
    this.#hash = hash;
  }

  get state(): MigrationState {
    return this.#state;
  }

  load(state: MigrationState): void {
    this.#state = state;
  }

  /** There are records without a history, and will be no new ones. */
  begin(stampMs: number): void {
    this.#state = { dueMs: Math.max(stampMs, 1), cursor: '' };
    this.#storage.prepareScan?.(namespaces.record);
  }

  /** The log time of the next piece, or null. */
  get nextMs(): number | null {
    return this.#state.dueMs === 0 ? null : this.#state.dueMs;
  }

  /** Goes on, if it is time for that, looking at no more than so many records and bytes. */
  run(stampMs: number, { purgedRecordsMax, purgedBytesMax }: KvOptions): void {
    if (this.nextMs === null || stampMs < this.nextMs) return;
    const old: [key: string, record: Uint8Array][] = [];
    let records = 0;
    let bytes = 0;
    let next: string | null = null;
    for (const [storageKey, record] of this.#storage.range({
      ...RECORDS,
      start: recordKey(this.#state.cursor),
    })) {
      if (records >= purgedRecordsMax || bytes >= purgedBytesMax) {
        next = storageKey.slice(1);
        break;
      }
      records++;
      bytes += record.length;
      if (!hasHistory(record)) old.push([storageKey.slice(1), record]);
    }
    for (const [key, record] of old) {
      const migrated = changeRecord(record, {});
      this.#storage.put(recordKey(key), migrated);
      this.#hash.replaceRecord(key, record, migrated);
    }
    this.#state = next === null ? noMigration : { dueMs: stampMs + INTERVAL_MS, cursor: next };
  }
}
