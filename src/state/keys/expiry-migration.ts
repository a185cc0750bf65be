import { databaseOf, DEFAULT_DATABASES } from '../../api/redis/request.ts';
import type { StateStorage } from '../../storage/store/store.ts';
import { parseExpiryKey } from '../format/expiry.ts';
import type { KeySpace } from './key-space.ts';
import { changeRecord, timeBase } from '../format/records.ts';
import { MetadataEntry } from '../format/metadata.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import type { KvOptions } from '../options.ts';
import type { StateHash } from '../format/state-hash.ts';

/** The pause after each batch, in log time, which lets other requests run. */
const INTERVAL_MS = 20;

const INDEX = prefixRange(namespaces.expiry);

/**
 * Until the first clock command, as throughout release 3, the expiry times of Redis keys are stored in log time. This moves them to
 * elapsed time in batches, so that they count downtime too. The numbers stay the same, because the two time bases are equal when the
 * migration begins.
 */
export class ExpiryMigration {
  readonly #storage: StateStorage;
  readonly #keys: KeySpace;
  /** `cursor` is the next entry of the expiry index, or null once the migration is complete. */
  readonly #metadata: MetadataEntry<{ readonly dueMs: number; readonly cursor: string | null }>;

  constructor(storage: StateStorage, hash: StateHash, keys: KeySpace) {
    this.#storage = storage;
    this.#keys = keys;
    this.#metadata = new MetadataEntry(storage, hash, 'expiryMigration');
  }

  load(): void {
    this.#metadata.load();
  }

  begin(stampMs: number): void {
    this.#metadata.value = { dueMs: stampMs, cursor: INDEX.start };
  }

  /** The log time of the next batch, or null. */
  get nextMs(): number | null {
    const state = this.#metadata.value;
    return state === null || state.cursor === null ? null : state.dueMs;
  }

  /** Migrates the next batch if it is due, within the record and byte limits of a purge. */
  run(stampMs: number, { purgedRecordsMax, purgedBytesMax }: KvOptions): void {
    const start = this.#metadata.value?.cursor ?? null;
    if (start === null || stampMs < (this.nextMs ?? Infinity)) return;
    const range = { start, end: INDEX.end, limit: purgedRecordsMax + 1 };
    const entries = Array.from(this.#storage.range(range), ([entry]) => entry);
    let done = 0;
    let bytes = 0;
    for (const entry of entries.slice(0, purgedRecordsMax)) {
      if (bytes >= purgedBytesMax) break;
      bytes += this.#migrate(parseExpiryKey(entry).key);
      done++;
    }
    this.#metadata.value = { dueMs: stampMs + INTERVAL_MS, cursor: entries[done] ?? null };
  }

  /** Returns the number of bytes that it has read. */
  #migrate(key: string): number {
    const keys = this.#keys;
    const record = databaseOf(key, DEFAULT_DATABASES) === null ? undefined : keys.stored(key);
    if (record === undefined || !keys.isVisible(record, key)) return record?.length ?? 0;
    const migrated = changeRecord(record, { timeBase: timeBase.elapsed });
    keys.beginTransaction(0);
    // The cluster may have been down since the migration began.
    if (keys.isVisible(migrated, key)) keys.touch(key, record, migrated);
    else keys.removeGone(key, record);
    return record.length;
  }
}
