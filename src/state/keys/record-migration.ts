import type { StateStorage } from '../../storage/store/store.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import type { KvOptions } from '../options.ts';
import { keyOfRecord, changeRecord, hasHistory, recordKey } from '../format/records.ts';
import type { StateHash } from '../format/state-hash.ts';

/** The progress of migrating records to the current format. */
export interface MigrationState {
  /** The log time of the next batch, or 0 if the migration is complete. */
  readonly dueMs: number;
  /** All records below this key have a history. */
  readonly cursor: string;
}

export const noMigration: MigrationState = { dueMs: 0, cursor: '' };

/** The pause after each batch, in log time, which lets other requests run. */
const INTERVAL_MS = 20;

const RECORDS = prefixRange(namespaces.record);

/**
 * Adds a history to release 1 records in batches. The upgrade from release 1 starts it. The state
 * hash covers records, so the migration runs in expire commands, where all servers migrate the same records
 * at the same log index.
 *
 * Readers see no difference in a migrated record, so pins need not keep the old one.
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

  /** The log time of the next batch, or null. */
  get nextMs(): number | null {
    return this.#state.dueMs === 0 ? null : this.#state.dueMs;
  }

  /** Migrates the next batch if it is due, within the record and byte limits of a purge. */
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
        next = keyOfRecord(storageKey);
        break;
      }
      records++;
      bytes += record.length;
      if (!hasHistory(record)) old.push([storageKey, record]);
    }
    for (const [key, record] of old) {
      const migrated = changeRecord(record, {});
      this.#storage.put(key, migrated);
      this.#hash.replaceRecord(key, record, migrated);
    }
    this.#state = next === null ? noMigration : { dueMs: stampMs + INTERVAL_MS, cursor: next };
  }
}
