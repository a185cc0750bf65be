/** Reads the Redis keys of a backup or a held state in the form that an RDB file is parsed into. */
import type { KeyPart } from '../../api/redis/rdb/items.ts';
import type { SettingChanges } from '../../api/settings.ts';
import { textOf } from '../../base/byte-strings.ts';
import { DEFAULT_DATABASES, redisKeyOf } from '../../api/collections/commands.ts';
import { isPartFull, rowBytes, type Row } from '../../api/collections/read.ts';
import { decodeReserved, RESERVED_KEY, type BackupEntry } from '../../state/backup/backup-block.ts';
import { wallTimeOf, type BackupHead } from '../../state/backup/format.ts';
import { REPLICATED_SETTINGS_KEY, savedSettings } from '../../state/cluster/settings.ts';
import { collectionType, rawValue, storedExpiryMs } from '../../state/format/records.ts';
import { namespaces } from '../../state/format/namespaces.ts';
import type { Collection } from '../../state/redis/collection.ts';
import { decodeLibrary, type Library } from '../../state/redis/libraries.ts';
import { wallTimeAt, type SavedValue } from '../../state/redis/rdb-encoder.ts';
import { measuredEnd, rowsOf } from '../../state/redis/value-rows.ts';
import { SavedCollections } from '../../backup/saved-collections.ts';

/** A backup, such as a `BackupFile`. */
export interface SavedBlocks {
  readonly head: BackupHead;
  blocks(): AsyncIterable<{ readonly entries: readonly BackupEntry[] }>;
}

const BATCH_BYTES = 64 * 1024;

/**
 * Yields the Redis keys of each block. A collection can be read only until the next value is requested. `prefix` is a byte string that
 * selects keys by their names in the store.
 */
export async function* savedValues(
  file: SavedBlocks,
  prefix: string,
  onLibrary?: (library: Library) => void,
  onSettings?: (settings: SettingChanges) => void,
): AsyncGenerator<Iterable<SavedValue>, void> {
  using collections = new SavedCollections(file.head);
  const { clock } = collections;
  const selected = namespaces.record + prefix;
  let databases = DEFAULT_DATABASES;
  function* valuesIn(entries: readonly BackupEntry[]): Generator<SavedValue, void> {
    for (const [stored, record] of entries) {
      if (stored === RESERVED_KEY) databases = decodeReserved(record) ?? DEFAULT_DATABASES;
      if (stored === REPLICATED_SETTINGS_KEY) onSettings?.(savedSettings(record) ?? {});
      const library = onLibrary && decodeLibrary(stored, record);
      if (library) onLibrary(library);
      // The pages of a collection precede its record.
      if (stored.startsWith(namespaces.page)) {
        collections.addPage([stored, record]);
        continue;
      }
      const key = stored.startsWith(selected) ? redisKeyOf(stored.slice(1), databases) : null;
      if (key !== null) {
        const type = collectionType(record);
        const value = type === undefined ? rawValue(record) : collections.open(type, record);
        const expiresAtMs = expiryOf(record, file.head);
        yield { database: key.database, name: key.name, expiresAtMs, value, clock };
      }
      if (collections.bytes > 0) collections.dropPages();
    }
  }
  for await (const { entries } of file.blocks()) yield valuesIn(entries);
}

function expiryOf(record: Uint8Array, head: BackupHead): number | null {
  const atMs = storedExpiryMs(record);
  return atMs === 0 ? null : wallTimeAt(atMs, head.logTimeMs, wallTimeOf(head));
}

/** Converts values to batches of parts that stay valid. A null ends the batch, which can then be empty. */
export function* savedParts(values: Iterable<SavedValue | null>): Generator<KeyPart[], void> {
  const batch: KeyPart[] = [];
  let batchBytes = 0;
  for (const value of values)
    if (value === null) {
      yield batch.splice(0);
      batchBytes = 0;
    } else
      for (const [part, bytes] of partsOf(value)) {
        batch.push(part);
        if ((batchBytes += part.name.length + bytes) < BATCH_BYTES) continue;
        yield batch.splice(0);
        batchBytes = 0;
      }
  yield batch;
}

function* partsOf({
  database,
  name,
  expiresAtMs,
  value,
  clock,
}: SavedValue): Generator<readonly [KeyPart, bytes: number], void> {
  const contents = value instanceof Uint8Array ? textOf(value) : value;
  let rows: Row[] = [];
  let [bytes, isFirst] = [0, true];
  const part = (hasMore: boolean): KeyPart => ({
    kind: 'key',
    database,
    name,
    type: typeof contents === 'string' ? 'string' : contents.type,
    expiresAtMs,
    rows,
    isFirst,
    hasMore,
  });
  for (const row of rowsOf(contents, clock, measuredEnd)) {
    const size = rowBytes(row);
    if (isPartFull(rows.length, bytes + size)) {
      yield [part(true), bytes];
      [rows, bytes, isFirst] = [[], 0, false];
      (value as Collection).dropUnchanged();
    }
    rows.push(row);
    bytes += size;
  }
  yield [part(false), bytes];
}
