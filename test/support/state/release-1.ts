/** The bytes that a cluster of release 1 leaves behind in an upgraded state. */
import { crc32 } from 'node:zlib';
import { recordKey } from '#dist/state/format/records.js';
import { StateHash } from '#dist/state/format/state-hash.js';
import { loadHeader, saveHeader } from '#dist/state/saved/state-header.js';
import { MemoryStorage } from '#dist/state/values/memory-storage.js';

/** A record without a history. */
export function recordOfRelease1(version: number, value: string, flags = 0): Buffer {
  const header = Buffer.alloc(32);
  header.writeUInt32LE(version, 0);
  header.writeUInt32LE(flags, 24);
  header.writeUInt32LE(crc32(value), 28);
  return Buffer.concat([header, Buffer.from(value)]);
}

/** A saved state with the keys `key 0`, `key 1` and so on, whose migration is due at log time 100. */
export function upgradedFromRelease1(keyCount: number): MemoryStorage {
  const storage = new MemoryStorage();
  const hash = new StateHash();
  for (let i = 0; i < keyCount; i++) {
    const record = recordOfRelease1(i + 1, `value ${i}`, i);
    storage.put(recordKey(`key ${i}`), record);
    hash.replaceRecord(recordKey(`key ${i}`), undefined, record);
  }
  saveHeader(storage, {
    ...loadHeader(storage),
    ...{ version: keyCount, keyCount, historyFrom: keyCount + 1 },
    sums: hash.sums,
    migration: { dueMs: 100, cursor: '' },
  });
  return storage;
}
