/** A shrink that must leave infinite space free cannot copy the file, so it packs and moves pages. */
import assert from 'node:assert/strict';
import fs from 'node:fs';
import os from 'node:os';
import { after, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import { createPrng } from '../../base/prng.ts';
import { openLmdbStore } from './lmdb-backend.ts';
import { movePages } from './lmdb-move.ts';
import { byTier } from '#test/support/full.js';
import {
  at,
  checkpointAt,
  contents,
  everything,
  realClock,
  snapshotOf,
  stage,
} from '#test/support/storage/store/store.js';
import type { Store } from './store.ts';

const root = fs.mkdtempSync(`${os.tmpdir()}/kvraft-move-`);
after(() => fs.rmSync(root, { recursive: true }));

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await setTimeout(1);
}

const open = (name: string): Store =>
  openLmdbStore(`${root}/${name}`, { clock: realClock, prng: createPrng(1), cacheBytes: 0 });
const close = (store: Store): Promise<void> => promisify(store.close.bind(store))();
const shrink = (store: Store): Promise<Error | null> =>
  new Promise((resolve) => store.shrink(resolve, Infinity));

function assertIntact(store: Store, entries: [string, string][]): void {
  assert.deepEqual(contents(store), entries);
  assert.ok([...store.scrubEntries()].length > 0);
}

/** Stores 4 MB, and deletes every other key, which leaves the pages sparse. */
async function halfDeleted(name: string, valueBytes: number): Promise<Store> {
  const store = open(name);
  const keys = Array.from({ length: 4_000_000 / (valueBytes + 100) }, (_, i) => `k${1_000_000 + i}`);
  const writes = Object.fromEntries(keys.map((key) => [key, key.padEnd(valueBytes)]));
  // Long keys and large values are stored differently.
  Object.assign(writes, { ['k1000100'.padEnd(5_000)]: 'long', 'k1000200+': 'large'.repeat(2_000) });
  await checkpointAt({ until }, store, 1, writes);
  for (const [i, key] of keys.entries()) if (i % 2 === 0) store.delete(key);
  await checkpointAt({ until }, store, 2, {});
  return store;
}

for (const valueBytes of [100, 900]) {
  test(`a store returns the space of deleted values of ${valueBytes} bytes without a copy`, async () => {
    const store = await halfDeleted(`${valueBytes}`, valueBytes);
    const entries = contents(store);
    assert.equal(await shrink(store), null);
    const bytesMax = 1.3 * entries.length * (valueBytes + 24);
    assert.ok(store.bytesOnDisk < bytesMax, `${store.bytesOnDisk} bytes, instead of at most ${bytesMax}`);
    assertIntact(store, entries);
    // Reads are slow unless the file has exactly one map.
    if (process.platform === 'linux')
      assert.equal(
        fs.readFileSync('/proc/self/maps', 'utf8').split(`/${valueBytes}/state-1/data.mdb`).length,
        2,
      );
    await close(store);
  });
}

test('a received snapshot fills its pages, so it fits wherever its original does', async () => {
  const store = open('staged');
  const entries = Object.fromEntries(
    Array.from({ length: 2_000 }, (_, i) => [`k${10_000 + i}`, 'v'.repeat(900)]),
  );
  const install = store.beginInstall(at(5));
  assert.equal(await stage({ until }, install, snapshotOf(at(5), entries)), null);
  install.commit();
  assertIntact(store, Object.entries(entries));
  assert.ok(store.entryBytesOnDisk < 2_000 * 1_100, `${store.entryBytesOnDisk} bytes`);
  await close(store);
});

test('a crash before the moved tree is committed changes nothing', async () => {
  const store = open('crash');
  const keys = Array.from({ length: 4_000 }, (_, i) => `k${10_000 + i}`);
  await checkpointAt({ until }, store, 1, Object.fromEntries(keys.map((key) => [key, key.padEnd(900)])));
  for (const key of keys.slice(0, 3_000)) store.delete(key);
  await checkpointAt({ until }, store, 2, {});
  const entries = contents(store);
  await close(store);
  assert.notEqual(movePages(`${root}/crash/state-1`), null);
  const reopened = open('crash');
  await checkpointAt({ until }, reopened, 3, {});
  assertIntact(reopened, entries);
  await close(reopened);
});

test('shrinking succeeds wherever the new end of the file cuts through a large value', async () => {
  for (let kept = 100; kept <= 600; kept += 100) {
    const store = open(`across-${kept}`);
    const keys = Array.from({ length: 1_200 }, (_, i) => `k${10_000 + i}`);
    await checkpointAt({ until }, store, 1, Object.fromEntries(keys.map((key) => [key, key.padEnd(900)])));
    await checkpointAt({ until }, store, 2, { l1: 'v'.repeat(500_000), l2: 'v'.repeat(600_000) });
    for (const key of keys.slice(kept)) store.delete(key);
    await checkpointAt({ until }, store, 3, {});
    const entries = contents(store);
    assert.equal(await shrink(store), null);
    assertIntact(store, entries);
    await close(store);
  }
});

test('an open snapshot keeps its pages', async () => {
  const store = await halfDeleted('held', 900);
  const [entries, bytes] = [contents(store), store.bytesOnDisk];
  const shrinking = shrink(store);
  const held = store.holdState();
  assert.equal(await shrinking, null);
  assert.equal(store.bytesOnDisk, bytes);
  assert.deepEqual(
    held.read((state) => contents(state, everything)),
    entries,
  );
  assert.equal(store.pinned?.bytes, store.freePageBytes);
  held.close();
  assert.equal(store.pinned, null);
  await close(store);
});

test('shrinking in place keeps every entry during random writes, reads and restarts', async () => {
  const prng = createPrng(3);
  const model = new Map<string, string>();
  let [store, index, shrinks] = [open('random'), 0, 0];
  const write = async (count: number, deletedShare: number): Promise<void> => {
    const writes = new Map<string, string>();
    for (let left = count; left > 0; left--) {
      const key = `k${prng.below(5_000)}`;
      const bytes = prng.chance(0.02) ? prng.below(20_000) : prng.below(1_500);
      if (prng.chance(deletedShare)) {
        store.delete(key);
        model.delete(key);
        writes.delete(key);
      } else writes.set(key, `${index} ${key}`.padEnd(bytes));
    }
    for (const entry of writes) model.set(...entry);
    await checkpointAt({ until }, store, ++index, Object.fromEntries(writes));
  };
  for (let round = 0; round < byTier(4, 10, 100); round++) {
    await write(6_000, 0);
    await write(6_000, 1);
    const bytes = store.bytesOnDisk;
    const results: (Error | null)[] = [];
    void shrink(store).then((error) => results.push(error));
    while (results.length === 0) await write(20, 0.5);
    assert.deepEqual(results, [null]);
    if (store.bytesOnDisk < bytes) shrinks++;
    if (prng.chance(0.5)) store = await close(store).then(() => open('random'));
    await write(200, 0.5);
    assertIntact(
      store,
      [...model].sort(([a], [b]) => (a < b ? -1 : 1)),
    );
  }
  assert.ok(shrinks > 1, `${shrinks} shrinks`);
  await close(store);
});
