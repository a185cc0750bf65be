import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bytesOf, textOf } from '../../base/byte-strings.ts';
import { MemoryStorage } from './memory-storage.ts';
import { ValueFile } from './value-file.ts';
import { ValueStorage } from './value-storage.ts';

const VALUE_BYTES = 2_000;
const CACHE_BYTES = 1024 * 1024;
const ALL = { start: '\0', end: '\xff' };

/** A storage whose keys `k0`, `k1` and so on are in files, and have values that start with the prefix and their number. */
function filled(count: number, prefix = '') {
  const below = new MemoryStorage();
  const options = {
    separatedBytesMin: 1_024,
    valueFileBytesMin: 64 * 1024,
    recentValueBytesMax: CACHE_BYTES,
  };
  const storage = new ValueStorage(below, options);
  storage.load();
  for (let at = 0; at < count; at++) storage.put(`k${at}`, bytesOf(`${prefix}${at}`.padEnd(VALUE_BYTES)));
  assert(storage.separate(Infinity, 0));
  storage.save();
  const read = (at: number): string => textOf(storage.get(`k${at}`) ?? assert.fail()).trimEnd();
  return { below, storage, read };
}

test('a value that is read again and again comes from its file only twice', (t) => {
  const { read } = filled(100);
  const reads = t.mock.method(ValueFile.prototype, 'read');
  // These have the same offsets in different files.
  for (let at = 0; at < 100; at++) for (let time = 0; time < 10; time++) assert.equal(read(at), String(at));
  assert.equal(reads.mock.callCount(), 200);
});

test('a scan caches nothing, and repeated reads of much data stay within the limit', () => {
  const { storage, read } = filled(2_000);
  for (let at = 0; at < 2_000; at++) read(at);
  assert.equal(storage.cachedBytes, 0);
  for (let at = 0; at < 2_000; at++) assert.equal(read(at), read(at));
  assert(
    storage.cachedBytes > CACHE_BYTES / 2 && storage.cachedBytes <= CACHE_BYTES,
    String(storage.cachedBytes),
  );
});

test('a state that replaces the storage does not get the cached values of the old one', () => {
  const [own, other] = [filled(1, 'own'), filled(1, 'new')];
  for (let time = 0; time < 3; time++) assert.equal(own.read(0), 'own0');
  for (const [key, value] of other.below.range(ALL)) own.below.put(key, value);
  own.storage.load();
  assert.equal(own.read(0), 'new0');
});
