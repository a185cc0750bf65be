import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KeyUses } from './key-uses.ts';
import type { Quotas } from './quotas.ts';

function cacheOf(keys: number) {
  const cache = { evictable: { keys }, version: 2 ** 33 + 70_000 };
  const evicting = [{ eviction: cache }];
  const quotas = { evicting, matching: () => evicting } as unknown as Quotas;
  return Object.assign(cache, { uses: new KeyUses(quotas, () => cache.version, Infinity) });
}

test('one use allocates a small part of a large table', () => {
  const { uses } = cacheOf(5_000_000);
  const before = process.memoryUsage().arrayBuffers;
  uses.note('key', false);
  assert(uses.bytes > 50_000_000);
  assert(process.memoryUsage().arrayBuffers - before < 1_000_000);
});

test('a table that grows keeps the uses, and those of different keys stay apart', () => {
  const cache = cacheOf(100);
  const names = Array.from({ length: 200 }, (_, at) => `key ${at}`);
  for (const name of names) cache.uses.note(name, false);
  cache.evictable.keys = 100_000;
  cache.version += 70_000;
  for (let use = 0; use < 1_024; use++) cache.uses.note('other', false);
  for (const name of names.slice(100)) cache.uses.note(name, false);
  assert.deepEqual(
    names.map((name) => cache.uses.of(name, 0)),
    names.map((_, at) => (at < 100 ? { age: 70_000, count: 2 } : { age: 0, count: 3 })),
  );
  assert.equal(cacheOf(100).uses.of('other', 0).count, 1);
});
