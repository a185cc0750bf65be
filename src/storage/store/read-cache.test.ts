import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Generation } from './generation.ts';
import { hashKey } from '../../base/key-hash.ts';
import { ReadCache } from './read-cache.ts';
import { bytes, text } from '#test/support/storage/store/store.js';

const BYTES_MAX = 100_000;

const shown = (cache: ReadCache, key: string): string | undefined =>
  text(cache.get(key, hashKey(key)) ?? undefined);

test('the cache evicts its oldest entries and stays within its limit', () => {
  const cache = new ReadCache(BYTES_MAX);
  for (let i = 0; i < 10_000; i++) {
    cache.put(`k${i}`, hashKey(`k${i}`), bytes(`${i}`.padStart(100)));
    assert.ok(cache.bytes <= BYTES_MAX);
  }
  assert.equal(cache.get('k0', hashKey('k0')), undefined);
  assert.equal(shown(cache, 'k9999')?.trim(), '9999');
  assert.ok(cache.bytes > BYTES_MAX / 2);
});

test('a few frequently changed keys use little memory and evict no other keys', () => {
  const cache = new ReadCache(BYTES_MAX);
  cache.put('still', hashKey('still'), bytes('there'));
  for (let i = 0; i < 10_000; i++) {
    const key = `k${i % 10}`;
    cache.put(key, hashKey(key), bytes(`${i}`.padStart(100)));
  }
  assert.ok(cache.bytes < BYTES_MAX / 4, `${cache.bytes} bytes`);
  assert.deepEqual([shown(cache, 'still'), shown(cache, 'k9')?.trim()], ['there', '9999']);
});

test('an oversized value is not cached, and evicts the value that it replaces', () => {
  const cache = new ReadCache(BYTES_MAX);
  const hash = hashKey('k');
  cache.put('k', hash, bytes('small'));
  cache.put('k', hash, bytes('x'.repeat(BYTES_MAX / 8)));
  assert.equal(cache.get('k', hash), undefined);
});

test('a large generation is adopted whole, and later entries take precedence over it', () => {
  const cache = new ReadCache(BYTES_MAX);
  const generation = new Generation();
  for (let i = 0; i < 500; i++) generation.put(`k${i}`, bytes(`${i}`.padStart(100)));
  generation.put('gone', null);
  cache.put('k1', hashKey('k1'), bytes('older'));
  assert.ok(cache.takesWhole(generation));
  cache.takeWhole(generation);
  assert.equal(shown(cache, 'k1')?.trim(), '1');
  assert.equal(cache.get('gone', hashKey('gone')), null, 'known to be deleted');
  cache.put('k1', hashKey('k1'), bytes('newer'));
  cache.put('k2', hashKey('k2'), null);
  assert.equal(shown(cache, 'k1'), 'newer');
  assert.equal(cache.get('k2', hashKey('k2')), null);
});

test('evicting an entry does not expose its older value in the adopted generation', () => {
  const taken = (): ReadCache => {
    const cache = new ReadCache(BYTES_MAX);
    const generation = new Generation();
    generation.put('k', bytes('older'));
    cache.takeWhole(generation);
    cache.put('k', hashKey('k'), bytes('newer'));
    return cache;
  };
  const full = taken();
  for (let i = 0; shown(full, 'k') === 'newer'; i++)
    full.put(`k${i}`, hashKey(`k${i}`), bytes('x'.repeat(100)));
  assert.equal(shown(full, 'k'), undefined);

  const replaced = taken();
  replaced.put('k', hashKey('k'), bytes('x'.repeat(BYTES_MAX / 8)));
  assert.equal(shown(replaced, 'k'), undefined);
});

test('a generation is not adopted if it is small or exceeds twice the limit', () => {
  const cache = new ReadCache(BYTES_MAX);
  const small = new Generation();
  small.put('k', bytes('x'.repeat(1_000)));
  assert.ok(!cache.takesWhole(small));
  assert.ok(!new ReadCache(0).takesWhole(small));
  const huge = new Generation();
  for (let i = 0; i < 3; i++) huge.put(`k${i}`, bytes('x'.repeat(BYTES_MAX)));
  assert.ok(!cache.takesWhole(huge));
});
