import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { Slabs } from '../base/slabs.ts';
import { ByteMap, keyOf, chunkIndexOf, referenceTo, startOf, valueOf } from './byte-map.ts';
import { hashKey } from '../base/key-hash.ts';
import { bytes, text } from '#test/support/storage/store/store.js';
import { sample } from '#test/support/full.js';

type Hash = (key: string) => number;

const put = (map: ByteMap, key: string, value: string | null, hash: Hash = hashKey): boolean =>
  map.put(key, hash(key), value === null ? null : bytes(value));

const get = (map: ByteMap, key: string, hash: Hash = hashKey): string | null | undefined => {
  const value = map.get(key, hash(key));
  return value === null ? null : text(value);
};

const keyArbitrary = fc.oneof(
  fc.constantFrom('a', 'b', 'ab', 'ba', '\0', '\xff', 'x'.repeat(1_900)),
  fc.string({ unit: 'binary-ascii', minLength: 1, maxLength: 3 }),
);
const valueArbitrary = fc.oneof(
  fc.constant(null),
  fc.string({ unit: 'binary-ascii', maxLength: 20 }),
  fc.constantFrom('v'.repeat(3_000), 'w'.repeat(40_000), 'z'.repeat(300_000)),
);
const stepArbitrary = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({ do: fc.constant('put' as const), key: keyArbitrary, value: valueArbitrary }),
  },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('remove' as const), key: keyArbitrary }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('get' as const), key: keyArbitrary }) },
  { weight: 2, arbitrary: fc.constant({ do: 'retire' as const }) },
);

for (const [name, hash] of Object.entries<Hash>({
  'the real key hash': hashKey,
  'a hash that sends all keys to four slots at the end of the table': (key) => (key.length & 3) - 2,
})) {
  test(`a ByteMap matches a plain Map under random puts, removals and compactions, with ${name}`, async () => {
    const run = fc.property(fc.array(stepArbitrary, { size: 'large', maxLength: 300 }), (steps) => {
      const map = new ByteMap(new Slabs());
      const model = new Map<string, string | null>();
      const views: [Uint8Array, string][] = [];
      for (const step of steps) {
        if (step.do === 'put') {
          assert.equal(put(map, step.key, step.value, hash), !model.has(step.key));
          model.set(step.key, step.value);
        } else if (step.do === 'remove') {
          assert.equal(map.remove(step.key, hash(step.key)), model.delete(step.key));
        } else if (step.do === 'retire') {
          map.retireOldest(true);
        } else {
          assert.equal(get(map, step.key, hash), model.get(step.key));
          const view = map.get(step.key, hash(step.key));
          if (view instanceof Uint8Array) views.push([view, model.get(step.key) ?? '']);
        }
        assert.equal(map.size, model.size);
      }
      for (const [key, value] of model) assert.equal(get(map, key, hash), value);
      const entries = [...map.all()];
      assert.equal(entries.length, model.size, 'a scan visits every entry once');
      for (const entry of entries) {
        const key = keyOf(entry);
        const value = valueOf(entry);
        assert.equal(entry.hash, hash(key));
        assert.equal(value === null ? null : text(value), model.get(key));
      }
      for (const [view, value] of views) assert.equal(text(view), value, 'returned views never change');
    });
    await fc.assert(run, { numRuns: sample(50), seed: 1 });
  });
}

test('a value is overwritten in place only if the size matches and no caller holds a view of it', () => {
  const map = new ByteMap(new Slabs());
  for (const length of [0, 10, 3_000, 300_000]) {
    const key = `key ${length}`;
    put(map, key, 'a'.repeat(length));
    const { usedBytes } = map;
    map.get(key, hashKey(key), true);
    put(map, key, 'b'.repeat(length));
    assert.equal(map.usedBytes, usedBytes);
    const kept = map.get(key, hashKey(key));
    map.get(key, hashKey(key), true);
    put(map, key, 'c'.repeat(length));
    assert.equal(text(kept ?? undefined), 'b'.repeat(length));
    assert.equal(get(map, key), 'c'.repeat(length));
  }
});

test('retiring a chunk frees replaced values and keeps live ones', () => {
  const map = new ByteMap(new Slabs());
  for (let round = 0; round < 20; round++) {
    for (let i = 0; i < 5_000; i++) {
      get(map, `key ${i}`);
      put(map, `key ${i}`, `value ${round} ${i}`);
      if (map.usedBytes > 2 * map.liveBytes) assert.ok(map.retireOldest(true));
    }
    assert.ok(map.usedBytes <= 2 * map.liveBytes + 300_000);
  }
  for (let i = 0; i < 5_000; i++) assert.equal(get(map, `key ${i}`), `value 19 ${i}`);
  for (let i = 0; i < 5_000; i++) map.remove(`key ${i}`, hashKey(`key ${i}`));
  while (map.retireOldest(true));
  assert.equal(map.liveBytes, 0);
  assert.ok(map.usedBytes <= 256 * 1024, 'only the current chunk remains');
});

test('retiring the oldest chunk without `keep` drops its entries', () => {
  const map = new ByteMap(new Slabs());
  for (let i = 0; i < 100_000; i++) put(map, `key ${i}`, `value ${i}`);
  const { size } = map;
  assert.ok(map.retireOldest(false));
  assert.ok(map.size < size);
  assert.equal(get(map, 'key 0'), undefined);
  assert.equal(get(map, 'key 99999'), 'value 99999');
  let there = 0;
  for (let i = 0; i < 100_000; i++) if (get(map, `key ${i}`) !== undefined) there++;
  assert.equal(there, map.size);
});

test('a reference decodes to its chunk index and offset, up to the largest values', () => {
  for (const chunkIndex of [1, 1_023, 1_024, 65_535, 65_536, 131_071]) {
    for (const at of [0, 8, 262_136]) {
      const reference = new Int32Array([referenceTo(chunkIndex, at)])[0] ?? 0;
      assert.deepEqual([chunkIndexOf(reference), startOf(reference)], [chunkIndex, at]);
      assert.notEqual(reference, 0);
    }
  }
});

test('a replaced large entry frees its memory, and a live one is kept', () => {
  const map = new ByteMap(new Slabs());
  put(map, 'large', 'v'.repeat(300_000));
  put(map, 'small', 'v');
  get(map, 'large');
  put(map, 'large', 'w'.repeat(300_000));
  for (let i = 0; i < 4; i++) map.retireOldest(true);
  assert.ok(map.usedBytes < 310_000, String(map.usedBytes));
  assert.equal(get(map, 'large'), 'w'.repeat(300_000));
  assert.equal(get(map, 'small'), 'v');
});
