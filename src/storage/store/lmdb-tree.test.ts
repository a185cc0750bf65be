import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import { dirname } from 'node:path';
import { test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { flipBit, offsetsOf } from '#test/support/damage.js';
import { fieldsOf } from '#test/support/storage/store/lmdb-fields.js';
import { startLocalWriter } from '#test/support/storage/store/local-writer.js';
import { at, realClock } from '#test/support/storage/store/store.js';
import { createPrng } from '../../base/prng.ts';
import { isDamage } from '../../common/damage.ts';
import { stateClosed } from './backend.ts';
import { LAST_KEY, POSITION_KEY } from './keys.ts';
import { openLmdbStore } from './lmdb-backend.ts';
import { openEnv } from './lmdb-env.ts';
import { META, PAGE, type Meta } from './lmdb-layout.ts';
import { FileMap, WINDOW_BYTES } from './lmdb-map.ts';
import { withPageFile } from './lmdb-page-file.ts';
import { EnvReader } from './lmdb-reader.ts';
import { EnvStates } from './lmdb-states.ts';
import { EntryTree } from './lmdb-tree.ts';
import type { Store } from './store.ts';

const DAMAGED = { code: 'STORE_DAMAGED' };
const keysOf = (count: number, padding = ''): string[] =>
  Array.from({ length: count }, (_, i) => `k${10_000 + 2 * i}${padding}`);
const KEYS = keysOf(24);
/** Makes nodes of 512 bytes, so that a flipped offset can point to another node. */
const VALUE = Buffer.alloc(494, 1);

function write(store: Store, keys: readonly string[], value: Buffer | null): Promise<void> {
  for (const key of keys) {
    if (value === null) store.delete(key);
    else store.put(key, value);
  }
  store.advance(at(store.position.index + 1));
  return new Promise((resolve, reject) => {
    store.onFatal = reject;
    store.onCheckpoint = resolve;
    store.checkpoint();
  });
}

async function filled(t: TestContext, keys = KEYS, value = VALUE): Promise<{ store: Store; path: string }> {
  const directory = fs.mkdtempSync(`${os.tmpdir()}/kvraft-tree-`);
  const store = openLmdbStore(
    directory,
    { clock: realClock, prng: createPrng(1), cacheBytes: 0 },
    startLocalWriter,
  );
  t.after(async () => {
    await promisify(store.close.bind(store))();
    fs.rmSync(directory, { recursive: true });
  });
  store.setLogDurable(Infinity);
  await write(store, keys, value);
  return { store, path: `${directory}/state-1/data.mdb` };
}

const openStates = (path: string): EnvStates => new EnvStates(dirname(path), openEnv(dirname(path), false));
const metaOf = (path: string): Meta => withPageFile(path, (file) => file.meta());
const offsetOf = (path: string, role: string, index = 0): number =>
  fieldsOf(path).get(role)?.[index]?.[0] ?? assert.fail(role);

function overwrite(path: string, offset: number, byte: number): void {
  const file = fs.openSync(path, 'r+');
  fs.writeSync(file, Uint8Array.of(byte), 0, 1, offset);
  fs.closeSync(file);
}

function flipKey(path: string, key: string): void {
  for (const offset of offsetsOf(path, key)) flipBit(path, offset + key.length - 1);
}

function unlessDamaged(check: () => void): void {
  try {
    check();
  } catch (error) {
    if (!isDamage(error)) throw error;
  }
}

test('each lookup and scan is correct or reports damage after a bit flips in a key, count, offset or page number', async (t) => {
  const { path } = await filled(t);
  const fields = [...fieldsOf(path)].filter(([role]) => /^(leaf|branch) (key|count|offset|child)/.test(role));
  const prng = createPrng(1);
  for (const [start, length] of fields.flatMap(([, each]) => each)) {
    const [offset, bit] = [start + length - 1, prng.below(3)];
    flipBit(path, offset, bit);
    withPageFile(path, (file) => {
      const tree = new EntryTree(file);
      const reader = new EnvReader(() => tree);
      for (const key of KEYS) {
        unlessDamaged(() => assert.deepEqual(reader.get(key), VALUE));
        for (const reverse of [false, true])
          unlessDamaged(() =>
            assert.equal([...reader.range({ start: key, end: `${key}\0`, reverse })].length, 1),
          );
      }
    });
    flipBit(path, offset, bit);
  }
});

test('a page number that points to an older copy of the page is damage', async (t) => {
  const { store, path } = await filled(t);
  const older = fs.readFileSync(path).readUInt8(offsetOf(path, 'branch child'));
  await write(store, ['k10001'], Buffer.from('new'));
  overwrite(path, offsetOf(path, 'branch child'), older);
  assert.throws(() => store.get('k10001'), DAMAGED);
});

test('a transaction number that makes the older state look like the newer one is damage', async (t) => {
  for (const isRaised of [false, true]) {
    const { store, path } = await filled(t);
    await write(store, ['k10001'], VALUE);
    const { transaction, pageSize } = metaOf(path);
    const wrong = isRaised ? transaction + 1 : transaction - 2;
    overwrite(path, (wrong % 2) * pageSize + META.transaction, wrong);
    assert.throws(() => store.get('k10001'), DAMAGED);
  }
});

test('a key that is damaged after it has been read does not become absent', async (t) => {
  for (const value of [VALUE, Buffer.alloc(70_000)]) {
    const { store, path } = await filled(t, keysOf(3), value);
    assert.deepEqual(store.get('k10002'), value);
    await write(store, ['z'], VALUE);
    flipKey(path, 'k10002');
    assert.throws(() => store.get('k10002'), DAMAGED);
    assert.throws(() => [...store.range({ start: 'k', end: 'l', isHidden: () => true })], DAMAGED);
  }
});

test('a checkpoint does not overwrite a damaged key, or separate it from where it belongs', async (t) => {
  for (const key of ['k10003', 'k10002x']) {
    const { store, path } = await filled(t);
    flipKey(path, 'k10002');
    await assert.rejects(write(store, [key], VALUE), DAMAGED);
  }
});

test('a checkpoint does not refill a leaf from a damaged sibling', async (t) => {
  const keys = keysOf(300);
  const { store, path } = await filled(t, keys);
  const bytes = fs.readFileSync(path);
  const count = bytes.readUInt16LE(offsetOf(path, 'leaf count')) / 2;
  const sibling = offsetOf(path, 'leaf header', 1) + PAGE.offsetBytes;
  overwrite(path, sibling, bytes.readUInt8(sibling) - 2);
  await assert.rejects(write(store, keys.slice(0, count), null), DAMAGED);
});

test('a shrink does not copy a state without the entries that damage hides', async (t) => {
  const { store, path } = await filled(t);
  await write(store, ['z'], Buffer.alloc(2_000_000));
  await write(store, ['z'], null);
  overwrite(path, offsetOf(path, 'leaf count'), 2);
  await assert.rejects(promisify(store.shrink.bind(store))(), DAMAGED);
});

test('a scan continues after writes have reused its pages', async (t) => {
  const keys = keysOf(100);
  const { store, path } = await filled(t, keys);
  const states = openStates(path);
  const scanned = [];
  for (const [key] of new EnvReader(states.current).range({ start: 'k', end: 'l' })) {
    if (scanned.push(key) > 3) continue;
    states.env.resetReadTxn();
    for (const length of [100, 200, 300]) await write(store, keys, Buffer.alloc(length));
  }
  await states.close();
  assert.deepEqual(scanned, keys);
});

test('a key that is damaged between two lookups does not become absent', async (t) => {
  const { store, path } = await filled(t);
  assert.equal(store.get('k10003'), undefined);
  flipKey(path, 'k10002');
  assert.throws(() => store.get('k10002'), DAMAGED);
});

test('a miss is searched for once, until the state changes', async (t) => {
  const { store } = await filled(t);
  const searches = t.mock.method(EntryTree.prototype, 'find');
  assert.deepEqual([store.get('k10003'), store.get('k10003')], [undefined, undefined]);
  assert.equal(searches.mock.calls.filter(({ arguments: [, key] }) => key === 'k10003').length, 1);
  await write(store, ['k10003'], VALUE);
  assert.deepEqual(store.get('k10003'), VALUE);
});

test('misses between the same two keys share one search', async (t) => {
  const { store } = await filled(t);
  const searches = t.mock.method(EntryTree.prototype, 'find');
  for (const key of ['k10002:lock', 'k10002:logs', 'k10003', 'x1', 'x2'])
    assert.equal(store.get(key), undefined);
  assert.deepEqual([store.get('k10002'), store.get('k10004')], [VALUE, VALUE]);
  assert.deepEqual(
    searches.mock.calls.map(({ arguments: [, key] }) => key).filter((key) => key !== POSITION_KEY),
    ['k10002:lock', 'x1', 'k10002', 'k10004'],
  );
});

test('the last key bounds a scan at every position in a word', async (t) => {
  const prefixes = ['k', 'kk', 'kkk', 'kkkk'];
  const keys = prefixes.flatMap((prefix) => [`${prefix}\0\0\0\0\0`, `${prefix}\xff\xff\xff\xff`]).sort();
  const { store } = await filled(t, keys);
  for (const prefix of prefixes) {
    const end = prefix + LAST_KEY;
    assert.deepEqual(
      Array.from(store.range({ start: 'k', end, reverse: true }), ([key]) => key).reverse(),
      keys.filter((key) => key < end),
    );
  }
});

const skip = process.platform !== 'linux' && 'only Linux shows where a file is mapped';

test('lookups and the checks of a checkpoint take no system call for a page', { skip }, async (t) => {
  const keys = keysOf(1_000);
  const { store } = await filled(t, keys);
  const reads = t.mock.method(fs, 'readSync');
  for (const key of keys) assert.deepEqual([store.get(key), store.get(`${key}x`)], [VALUE, undefined]);
  await write(store, keys, null);
  assert.ok(reads.mock.callCount() < 10, `${reads.mock.callCount()} reads`);
});

test('a map has each part of a file that is larger than a window', { skip }, async (t) => {
  const { path } = await filled(t);
  const file = fs.openSync(path, 'r+');
  t.after(() => fs.closeSync(file));
  const map = FileMap.of(file) ?? assert.fail();
  for (const offset of [2 ** 20, WINDOW_BYTES - 4, WINDOW_BYTES, 5 * WINDOW_BYTES + 8]) {
    const bytes = randomBytes(4);
    fs.writeSync(file, bytes, 0, 4, offset);
    const start = offset % WINDOW_BYTES;
    assert.deepEqual(map.windowOf(offset, 4)?.bytes.subarray(start, start + 4), bytes);
  }
  assert.equal(map.windowOf(WINDOW_BYTES - 4, 8), null);
});

test('a scan that outlasts its environment fails instead of reading the map', async (t) => {
  const { path } = await filled(t);
  const copy = `${dirname(path)}-copy/data.mdb`;
  fs.cpSync(path, copy);
  const states = openStates(copy);
  const tree = states.current();
  const scan = new EnvReader(() => tree).range({ start: 'k', end: 'l' });
  scan.next();
  await states.close();
  assert.throws(() => scan.next(), stateClosed());
});

test('a sample of keys is spread over its range', async (t) => {
  const keys = keysOf(900);
  const { store } = await filled(t, keys);
  const [start, end] = [keys[100]!, keys[700]!];
  const ranks = store.sampleKeys!({ start, end }, 20).map((key) => keys.indexOf(key));
  assert.equal(ranks.length, 20);
  for (const [i, rank] of ranks.entries()) assert(Math.abs(rank - (115 + 30 * i)) < 30, String(ranks));
  assert.deepEqual(store.sampleKeys!({ start: keys[5]!, end: keys[7]! }, 20), keys.slice(6, 7));
  assert.deepEqual(store.sampleKeys!({ start: 'x', end: 'y' }, 20), []);
});
