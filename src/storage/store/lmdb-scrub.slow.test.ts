import assert from 'node:assert/strict';
import fs from 'node:fs';
import os from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { flipBit, offsetsOf } from '#test/support/damage.js';
import { drain } from '#test/support/storage/store/store.js';
import { nodeClock } from '../../base/node-clock.ts';
import { createPrng } from '../../base/prng.ts';
import { openLmdbStore } from './lmdb-backend.ts';
import { PAGE, type Meta } from './lmdb-layout.ts';
import { withPageFile } from './lmdb-page-file.ts';
import { verifyClosedStore } from './lmdb-scrub.ts';
import type { Store } from './store.ts';

const DAMAGED = { code: 'STORE_DAMAGED' };

function open(t: TestContext): { store: Store; file: string } {
  const directory = fs.mkdtempSync(`${os.tmpdir()}/kvraft-pages-`);
  const store = openLmdbStore(directory, { clock: nodeClock, prng: createPrng(1) });
  store.setLogDurable(Infinity);
  store.onFatal = () => undefined;
  t.after(async () => {
    await new Promise((resolve) => store.close(resolve));
    fs.rmSync(directory, { recursive: true });
  });
  return { store, file: `${directory}/state-1/data.mdb` };
}

async function checkpoint(store: Store): Promise<void> {
  store.advance({ ...store.position, index: store.position.index + 1 });
  assert.ifError(await new Promise((resolve) => store.whenDurable(resolve)));
}

const KEYS = Array.from({ length: 60 }, (_, i) => `key-${100 + i}`);
const valueOf = (key: string): Buffer => Buffer.alloc(key === 'key-105' ? 3_000 : 90, key.slice(4));

/** `leaf` is the offset of the first leaf page. */
async function filled(t: TestContext): Promise<{ store: Store; file: string; meta: Meta; leaf: number }> {
  const { store, file } = open(t);
  for (const key of KEYS) store.put(key, valueOf(key));
  await checkpoint(store);
  const meta = withPageFile(file, (pages) => pages.meta());
  const root = fs.readFileSync(file).subarray(meta.entries.root * meta.pageSize + PAGE.headerBytes);
  return { store, file, meta, leaf: root.readUIntLE(root.readUInt16LE(0), 6) * meta.pageSize };
}

test('a scrub finds no damage while keys and values of all sizes change and the file shrinks', async (t) => {
  const { store, file } = open(t);
  const prng = createPrng(2);
  const size = (): number => prng.below([4, 40, 400, 6_000][prng.below(4)] as number);
  const keys = Array.from({ length: 3_000 }, () =>
    Array.from({ length: 1 + size() }, (_, at) => (at === 0 ? 'k' : '\0a\xff'[prng.below(3)])).join(''),
  );
  const progress = { isWriting: true, passes: 0 };
  const scrub = async (): Promise<void> => {
    for (; progress.isWriting; progress.passes++) for (const _ of store.scrubEntries()) await setImmediate();
  };
  const write = async (): Promise<void> => {
    for (let round = 0; round < 12; round++) {
      for (const key of keys.filter(() => prng.chance(0.6))) {
        if (prng.chance(round % 3 === 2 ? 1 : 0.2)) store.delete(key);
        else store.put(key, Buffer.alloc(size(), round));
      }
      await checkpoint(store);
      verifyClosedStore(join(file, '../..'), '', Infinity);
      if (round === 8) assert.ifError(await new Promise((resolve) => store.shrink(resolve)));
      assert.ok([...store.scrubEntries()].reduce((sum, bytes) => sum + bytes) > store.entryBytesOnDisk / 2);
    }
  };
  await Promise.all([scrub(), write().finally(() => (progress.isWriting = false))]);
  assert.ok(progress.passes > 1);
});

test('a flipped bit in a branch or leaf page is either found or changes no result', async (t) => {
  const { store, file, meta, leaf } = await filled(t);
  const expected = KEYS.map(valueOf);
  let found = 0;
  for (const page of [meta.entries.root * meta.pageSize, leaf]) {
    for (let bit = 0; bit < 8 * meta.pageSize; bit += bit < 8 * 32 ? 1 : 9) {
      flipBit(file, page + (bit >> 3), bit & 7);
      try {
        Array.from(store.scrubEntries());
        const held = store.holdState();
        const values = held.read((state) => KEYS.map((key) => state.get(key) ?? Buffer.alloc(0)));
        held.close();
        assert.ok(Buffer.concat(values).equals(Buffer.concat(expected)), `bit ${bit} of the page at ${page}`);
      } catch (error) {
        if (error instanceof assert.AssertionError) throw error;
        assert.throws(() => Array.from(store.scrubEntries()), DAMAGED);
        found++;
      }
      flipBit(file, page + (bit >> 3), bit & 7);
    }
  }
  assert.ok(found > 1_000, `${found} were found`);
});

test('a snapshot fails instead of omitting the entries that a damaged page hides', async (t) => {
  const { store, file, leaf } = await filled(t);
  const offsetBytes = fs.readFileSync(file).readUInt8(leaf + PAGE.offsetBytes);
  flipBit(file, leaf + PAGE.offsetBytes, Math.log2(offsetBytes & -offsetBytes));
  assert.throws(() => drain(store.openSnapshot()), DAMAGED);
});

test('a backup fails instead of ending at a key that damage has moved out of its range', async (t) => {
  // The second key also hides the position record, and the third stays in order.
  for (const [key, bit] of [
    ['key-110', 2],
    ['key-155', 2],
    ['key-100', 0],
  ] as const) {
    const { store, file } = await filled(t);
    const reported: Error[] = [];
    store.onFatal = (error) => reported.push(error);
    for (const at of offsetsOf(file, key)) flipBit(file, at, bit);
    assert.throws(
      () => store.holdState().read((state) => [...state.range({ start: 'k', end: 'l' })]),
      DAMAGED,
    );
    assert.equal(reported.length, 1);
  }
});

test('a page of the wrong type is reported as damage', async (t) => {
  const { store, file, leaf } = await filled(t);
  const held = store.holdState();
  flipBit(file, leaf + PAGE.flags, 1);
  assert.throws(() => held.read((state) => state.get('key-105')), DAMAGED);
});

test('the pages of a long free list pass, unless one is damaged', async (t) => {
  const { store, file } = await filled(t);
  const verify = (): unknown => verifyClosedStore(join(file, '../..'), '', Infinity);
  // An open snapshot keeps the free pages from being reused.
  store.openSnapshot();
  for (let i = 0; i < 200; i++) {
    store.put('key', Buffer.alloc(100 * i));
    await checkpoint(store);
    verify();
  }
  const { free, pageSize } = withPageFile(file, (pages) => pages.meta());
  assert.ok(free.depth > 1);
  flipBit(file, free.root * pageSize + PAGE.headerBytes + 1, 6);
  assert.throws(verify, DAMAGED);
});
