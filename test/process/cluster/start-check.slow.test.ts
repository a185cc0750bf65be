import assert from 'node:assert/strict';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { test, type TestContext } from 'node:test';
import { flipBit, offsetsOf } from '../../support/damage.ts';
import { cannotMount, SmallDisk } from '../../support/small-disk.ts';
import { silentLogger } from '#dist/base/logger.js';
import { nodeClock } from '#dist/base/node-clock.js';
import { createPrng } from '#dist/base/prng.js';
import { openLmdbStore } from '#dist/storage/store/lmdb-backend.js';
import { resetStarts, verifyAtStart } from '#dist/server/integrity/start-check.js';

const DAMAGED = { code: 'STORE_DAMAGED' };
/** No verification runs out of time, however busy the machine is. */
const STOPPED_CLOCK = { ...nodeClock, monotonicMs: () => 0 };

function newDirectory(t: TestContext): string {
  const directory = fs.mkdtempSync(`${tmpdir()}/kvraft-test-`);
  t.after(() => fs.rmSync(directory, { recursive: true }));
  return directory;
}

const start = (directory: string, clock = STOPPED_CLOCK): Promise<void> =>
  verifyAtStart(directory, clock, silentLogger);

/** Writes a state whose damage is at its end, which by default is in the second step of a verification. */
async function writeDamaged(directory: string, keyCount = 60): Promise<void> {
  const store = openLmdbStore(`${directory}/state`, { clock: nodeClock, prng: createPrng(1) });
  store.setLogDurable(Infinity);
  for (let i = 100; i < 100 + keyCount; i++) store.put(`key-${i}`, Buffer.from(`<${i}>`.padEnd(100_000)));
  store.advance({ ...store.position, index: 1 });
  await new Promise((resolve) => store.whenDurable(resolve));
  await new Promise((resolve) => store.close(resolve));
  const file = `${directory}/state/state-1/data.mdb`;
  for (const at of offsetsOf(file, `<${99 + keyCount}>`)) flipBit(file, at);
}

async function crashTwice(directory: string): Promise<void> {
  await start(directory);
  await start(directory);
}

test(
  'the whole state is verified after two crashes, even on a full disk',
  { skip: cannotMount() },
  async (t) => {
    const directory = newDirectory(t);
    using disk = SmallDisk.mount(directory, 24);
    await writeDamaged(directory);
    disk.fill();
    await crashTwice(directory);
    resetStarts(directory);
    await crashTwice(directory);
    for (let i = 0; i < 2; i++) await assert.rejects(start(directory), DAMAGED);
  },
);

test('a slow verification lets the server start, and continues after the next crash', async (t) => {
  const directory = newDirectory(t);
  await writeDamaged(directory);
  await crashTwice(directory);
  let nowMs = 0;
  const slow = { ...nodeClock, monotonicMs: () => (nowMs += 60_000) };
  await start(directory, slow);
  await assert.rejects(start(directory, slow), DAMAGED);
});

test('the first verification of a large state is short, and each further crash doubles its time', async (t) => {
  const directory = newDirectory(t);
  await writeDamaged(directory, 400);
  await crashTwice(directory);
  let nowMs = 0;
  const clock = { ...nodeClock, monotonicMs: () => (nowMs += 500) };
  const durations = [];
  for (let crashes = 0; crashes < 3; crashes++) {
    const beganMs = nowMs + 500;
    await start(directory, clock);
    durations.push(nowMs - beganMs);
  }
  assert.deepEqual(durations, [500, 1_000, 2_000]);
  await assert.rejects(start(directory, clock), DAMAGED);
});

test('a server that is killed during the verification starts quickly the next time', async (t) => {
  const [directory, killed] = [newDirectory(t), newDirectory(t)];
  await writeDamaged(directory);
  await crashTwice(directory);
  const verifying = start(directory);
  fs.cpSync(directory, killed, { recursive: true });
  await assert.rejects(verifying, DAMAGED);
  await start(killed);
  await assert.rejects(start(killed), DAMAGED);
});

test('a bad sector counts as damage', async (t) => {
  const directory = newDirectory(t);
  await writeDamaged(directory);
  t.mock.method(fs, 'readSync', () => {
    throw Object.assign(new Error('i/o error'), { code: 'EIO' });
  });
  await assert.rejects(start(directory), DAMAGED);
});
