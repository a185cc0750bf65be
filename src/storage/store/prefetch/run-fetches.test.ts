import assert from 'node:assert/strict';
import fs from 'node:fs';
import os from 'node:os';
import { test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { createPrng } from '../../../base/prng.ts';
import { at, bytes, realClock } from '#test/support/storage/store/store.js';
import { openLmdbStore } from '../lmdb-backend.ts';
import type { Fetch } from './fetch.ts';
import { runFetches } from './run-fetches.ts';

/** Stores keys and values of many sizes, and returns the path of the data file. Each value ends with its number. */
async function writeState(t: TestContext): Promise<{ path: string; keys: string[] }> {
  const directory = fs.mkdtempSync(`${os.tmpdir()}/kvraft-fetches-`);
  t.after(() => fs.rmSync(directory, { recursive: true }));
  const prng = createPrng(1);
  const store = openLmdbStore(directory, { clock: realClock, prng });
  const keys = Array.from({ length: 2_000 }, (_, number) => {
    const key = `k${String.fromCharCode(prng.below(256))}${number}`.padEnd(
      prng.below(number % 50 ? 200 : 5_000),
      '\xff',
    );
    store.put(key, bytes(`<${number}>`.padStart(prng.below(number % 20 ? 300 : 40_000))));
    return key;
  });
  store.setLogDurable(Infinity);
  store.advance(at(1));
  await promisify(store.whenDurable.bind(store))();
  await promisify(store.close.bind(store))();
  return { path: `${directory}/state-1/data.mdb`, keys };
}

/** Returns a function that runs a fetch, and returns the result of each of its reads. */
function observe(t: TestContext): (fetch: Fetch) => Buffer[] {
  const { readSync } = fs;
  const reads: Buffer[] = [];
  t.mock.method(
    fs,
    'readSync',
    (file: number, target: Buffer, start: number, length: number, from: number) => {
      const count = readSync(file, target, start, length, from);
      reads.push(Buffer.from(target.subarray(start, start + count)));
      return count;
    },
  );
  return (fetch) => {
    runFetches([fetch]);
    return reads.splice(0);
  };
}

test('a fetch of a key reads one path through the tree, and the whole value', async (t) => {
  const { path, keys } = await writeState(t);
  const run = observe(t);
  for (const [number, key] of keys.entries()) {
    const reads = run({ path, key });
    assert.ok(reads.at(-1)?.includes(`<${number}>`), `key ${number}`);
    assert.ok(reads.length <= 8, `${reads.length} reads`);
  }
});

test('a fetch of a part of a file reads all of it, up to the end of the file', async (t) => {
  const { path } = await writeState(t);
  const file = fs.readFileSync(path);
  const run = observe(t);
  for (const length of [1, 700_000, 2 * file.length])
    assert.ok(Buffer.concat(run({ path, offset: 5, length })).equals(file.subarray(5, 5 + length)));
});

test('fetches from a damaged or missing file end without an error', async (t) => {
  const { path, keys } = await writeState(t);
  const file = fs.readFileSync(path);
  const prng = createPrng(2);
  const fetches = keys.slice(0, 200).map((key) => ({ path, key }));
  for (let round = 0; round < 10; round++) {
    for (let i = 0; i < 20_000; i++) file[32_768 + prng.below(file.length - 32_768)] = prng.below(256);
    fs.writeFileSync(path, file);
    assert.equal(runFetches(fetches).length, fetches.length);
  }
  assert.deepEqual(runFetches([{ path: `${path}.missing`, key: 'k' }]), [0]);
});
