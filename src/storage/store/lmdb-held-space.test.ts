import assert from 'node:assert/strict';
import fs from 'node:fs';
import os from 'node:os';
import { test, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { createPrng } from '../../base/prng.ts';
import { openLmdbStore } from './lmdb-backend.ts';
import { LOCK_BYTES } from './lmdb-file.ts';
import { sizeOf } from './lmdb-held-space.ts';
import { startLocalWriter } from '#test/support/storage/store/local-writer.js';
import { realClock } from '#test/support/storage/store/store.js';

const MIB = 1024 * 1024;

function open(t: TestContext, directory = fs.mkdtempSync(`${os.tmpdir()}/kvraft-held-`)) {
  const time = { nowMs: 0 };
  const clock = { ...realClock, monotonicMs: () => time.nowMs };
  const store = openLmdbStore(directory, { clock, prng: createPrng(1) }, startLocalWriter);
  const close = promisify((done: (error: Error | null) => void) => store.close(done));
  t.after(async () => {
    if (!store.isClosing) await close();
    fs.rmSync(directory, { recursive: true, force: true });
  });
  return { store, time, close, directory, path: `${directory}/state-1` };
}

/** A store that takes its value file for this large, on a disk with this much free space. Returns from `hold` when it is idle again. */
function openLarge(t: TestContext, stateMib: number, freeMib: number) {
  const disk = { blocks: 2 ** 30, bavail: freeMib, frsize: MIB };
  t.mock.method(fs, 'statfsSync', () => disk);
  const syncs = t.mock.method(fs, 'fdatasyncSync', () => undefined).mock;
  const opened = open(t);
  const file = opened.store.files.open('values-1', 0) ?? assert.fail();
  const resize = (mib: number): unknown => Object.assign(file, { bytes: mib * MIB });
  resize(stateMib);
  const hold = async (): Promise<number> => {
    opened.store.holdSpace();
    // The writer of this thread needs only microtasks to extend files.
    await setImmediate();
    return Math.round(opened.store.heldBytes / MIB);
  };
  return { ...opened, disk, syncs, resize, hold };
}

test('a file that a quota stops returns to its size, and the next attempt waits', async (t) => {
  // The steps are those of LMDB's file, of the journal and the lock file, and of the first spare file.
  for (const [syncsAllowed, heldMib] of [
    [2, 0],
    [4 + 4 + 1 + 6, 8],
  ] as const) {
    const { time, syncs, hold, path, close } = openLarge(t, 32, 1_000);
    const exceed = (): never => assert.fail(Object.assign(new Error('quota exceeded'), { code: 'EDQUOT' }));
    syncs.mockImplementationOnce(exceed, syncsAllowed);
    assert.equal(await hold(), heldMib);
    assert.deepEqual(fs.readdirSync(`${path}/files`), ['values-1']);
    assert.equal(await hold(), heldMib);
    time.nowMs += 60_000;
    assert.equal(await hold(), 40);
    await close();
  }
});

test('a spare file keeps its completed steps if the disk fills meanwhile', async (t) => {
  const { disk, syncs, hold, close } = openLarge(t, 32, 1_000);
  const fill = (): never => {
    disk.bavail = 0;
    assert.fail(Object.assign(new Error('no space left'), { code: 'ENOSPC' }));
  };
  syncs.mockImplementationOnce(fill, 4 + 4 + 1 + 6);
  assert.equal(await hold(), 8 + 4);
  await close();
});

test('closing waits for only one step of the held space', async (t) => {
  const { store, syncs, close } = openLarge(t, 512, 1_000);
  store.holdSpace();
  await close();
  assert.equal(syncs.callCount(), 4);
});

test('a growing state holds more space once a minute, or at once if the disk could soon be full', async (t) => {
  const { time, disk, resize, hold } = openLarge(t, 8, 10_000);
  assert.equal(await hold(), 16);
  resize(16);
  assert.equal(await hold(), 16);
  time.nowMs += 60_000;
  assert.equal(await hold(), 24);
  resize(32);
  disk.bavail = 1_000;
  assert.equal(await hold(), 40);
});

test('a start reuses both lock files after a crash between their renames', async (t) => {
  for (const missing of ['lock.mdb', 'lock.spare']) {
    const { close, directory, path } = open(t);
    await close();
    fs.copyFileSync(`${path}/lock.mdb`, `${path}/lock.spare`);
    const inodes = (): Set<number> =>
      new Set(['lock.mdb', 'lock.spare'].map((name) => fs.statSync(`${path}/${name}`).ino));
    const before = inodes();
    fs.renameSync(`${path}/${missing}`, `${path}/lock.old`);
    await open(t, directory).close();
    assert.deepEqual(inodes(), before);
    assert.deepEqual([sizeOf(`${path}/lock.spare`), sizeOf(`${path}/lock.old`)], [LOCK_BYTES, 0]);
  }
});
