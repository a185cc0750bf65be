import assert from 'node:assert/strict';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { startLocalWriter } from '#test/support/storage/store/local-writer.js';
import { at, bytes, contents, realClock, text } from '#test/support/storage/store/store.js';
import { createPrng } from '../../../base/prng.ts';
import { openLmdbStore } from '../lmdb-backend.ts';
import { verifyClosedStore } from '../lmdb-scrub.ts';
import { addToFilter, mayContain, newFilter } from './key-filter.ts';

/** A store, and a map with the entries that it must have. */
function stage(t: TestContext) {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'kvraft-bulk-'));
  t.after(() => fs.rmSync(directory, { recursive: true }));
  const open = () => openLmdbStore(directory, { clock: realClock, prng: createPrng(1) }, startLocalWriter);
  // The timers of a store do not keep the process alive.
  const timer = setInterval(() => undefined, 60_000);
  t.after(() => clearInterval(timer));
  const model = new Map<string, string>();
  let store = open();
  const expected = (start = '', end = '\u0100'): [string, string][] =>
    [...model].filter(([key]) => key >= start && key < end).sort(([a], [b]) => (a < b ? -1 : 1));
  const close = (): Promise<unknown> => new Promise((resolve) => store.close(resolve));
  return {
    ...{ model, expected, close },
    store: () => store,
    write: (key: string, value: string | null): void => {
      model.delete(key);
      if (value === null) return store.delete(key);
      model.set(key, value);
      store.put(key, bytes(value));
    },
    checkpoint: () => promisify(store.whenDurable.bind(store))(),
    endBulk: () => promisify(store.endBulk.bind(store))(),
    runs: () => fs.readdirSync(path.join(directory, 'state-1')).filter((name) => name.startsWith('run-')),
    /** Verifies the pages and the entries on disk. */
    reopen: async (): Promise<void> => {
      await close();
      assert.equal(verifyClosedStore(directory, '', Infinity), null);
      store = open();
      store.setLogDurable(store.position.index);
      assert.deepEqual(contents(store), expected());
    },
  };
}

test('a bulk load reads its own writes, and leaves a file that LMDB can continue to write', async (t) => {
  const { model, expected, store, write, checkpoint, endBulk, reopen, close } = stage(t);
  const prng = createPrng(1);
  const keyOf = (number: number): string =>
    `${'kx'[number % 2]}${'\xff'.repeat(number % 50 === 0 ? 1_900 + (number % 17) : number % 7)}${number}`;
  const writeSome = async (): Promise<void> => {
    for (let left = 60; left > 0; left--) {
      const key = keyOf(prng.below(1_500));
      assert.equal(text(store().get(key)), model.get(key));
      const length = prng.chance(0.05)
        ? 1_990 + prng.below(40)
        : prng.chance(0.01)
          ? 300_000
          : prng.below(300);
      write(key, prng.chance(0.2) ? null : String(prng.uint32()).padEnd(length, '.').slice(0, length));
    }
    await checkpoint();
  };
  await writeSome();
  store().beginBulk();
  assert.throws(() => store().holdState(), /being loaded/);
  for (let batch = 0; batch < 36; batch++) {
    await writeSome();
    if (batch % 6 !== 0) continue;
    const [start = '', end = ''] = [keyOf(prng.below(1_500)), keyOf(prng.below(1_500))].sort();
    assert.deepEqual(contents(store(), { start, end }), expected(start, end));
    assert.deepEqual(contents(store(), { start, end, reverse: true }), expected(start, end).reverse());
  }
  store().advance(at(7));
  store().setLogDurable(7);
  await endBulk();
  await writeSome();
  await reopen();
  assert.deepEqual(store().position, at(7));
  for (const key of model.keys()) write(key, null);
  await checkpoint();
  await reopen();
  await close();
});

test('the last branch of each height has two children, for any number of leaves', async (t) => {
  // Two such entries fill a leaf, and three fill a branch.
  for (const count of [0, 1, 3, 7, 9, 19, 21]) {
    const { store, write, checkpoint, endBulk, reopen, close } = stage(t);
    const keys = Array.from({ length: count }, (_, number) => `k${number}`.padEnd(1_900, '.'));
    store().beginBulk();
    for (const key of keys) write(key, 'v');
    await endBulk();
    // LMDB aborts if it searches a branch with one child.
    for (const key of keys) write(key, 'w');
    await checkpoint();
    await reopen();
    await close();
  }
});

test('a store that is closed during a bulk load keeps no runs', async (t) => {
  const { model, store, write, checkpoint, reopen, runs, close } = stage(t);
  store().beginBulk();
  write('k', 'v');
  await checkpoint();
  assert.equal(runs().length, 2);
  model.clear();
  await reopen();
  assert.deepEqual(runs(), []);
  await close();
});

test('a filter passes all of its keys, and few others', () => {
  const [prng, filter] = [createPrng(1), newFilter(20_000)];
  const hashes = (): number[] => Array.from({ length: 20_000 }, () => prng.uint32() | 0);
  const added = hashes();
  for (const hash of added) addToFilter(filter, hash);
  assert.ok(added.every((hash) => mayContain(filter, hash)));
  assert.ok(hashes().filter((hash) => mayContain(filter, hash)).length < 30);
});
