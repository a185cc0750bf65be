import assert from 'node:assert/strict';
import fs from 'node:fs';
import os from 'node:os';
import { after, mock, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { createPrng } from '../../base/prng.ts';
import { exploreFaults } from '#test/support/verification/fault-injection.js';
import { takeCrashImages } from '#test/support/storage/store/crash-images.js';
import { openLmdbStore } from './lmdb-backend.ts';
import { StoreUnderTest, type State } from '#test/support/storage/store/lmdb-faults.js';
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

const MIB = 1024 * 1024;

const root = fs.mkdtempSync(`${os.tmpdir()}/kvraft-shrink-`);
after(() => fs.rmSync(root, { recursive: true }));

const open = (name: string): Store =>
  openLmdbStore(`${root}/${name}`, { clock: realClock, prng: createPrng(1), cacheBytes: 0 });

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await setImmediate();
}

test('a store shrinks while it is written and read, and an open snapshot keeps its state', async () => {
  const store = open('busy');
  const model = new Map<string, string>();
  const prng = createPrng(2);
  let index = 0;
  const write = async (count: number, deletedShare: number): Promise<void> => {
    const writes: Record<string, string> = {};
    for (let i = 0; i < count; i++) {
      const key = `k${prng.below(6_000)}`;
      if (key in writes) continue;
      if (prng.chance(deletedShare)) {
        store.delete(key);
        model.delete(key);
      } else model.set(key, (writes[key] = ''.padEnd(3_000, `${index} `)));
    }
    await checkpointAt({ until }, store, ++index, writes);
  };
  // The copy can finish while this thread is not scheduled, so repeat until checkpoints are seen to overlap it.
  for (let round = 1, checkpoints = 0; checkpoints < 3; round++) {
    assert.ok(round <= 5, 'checkpoints continue during the copy');
    await write(12_000, 0);
    await write(6_000, 1);
    const before = { bytes: store.bytesOnDisk, contents: contents(store) };
    const held = store.holdState();
    const results: (Error | null)[] = [];
    store.shrink((error) => results.push(error));
    store.shrink((error) => results.push(error));
    for (checkpoints = 0; results.length === 0; checkpoints++) await write(50, 0.6);
    assert.deepEqual(results, [null, null]);
    assert.ok(store.bytesOnDisk < 0.6 * before.bytes);
    await write(50, 0.6);
    assert.deepEqual(contents(store), [...model].sort());
    assert.deepEqual(
      held.read((state) => contents(state, everything)),
      before.contents,
    );
    held.close();
  }
  await promisify(store.close.bind(store))();
  const reopened = open('busy');
  assert.deepEqual([reopened.position, contents(reopened)], [at(index), [...model].sort()]);
  await promisify(reopened.close.bind(reopened))();
});

test('a store shrinks by itself after a large delete', async () => {
  const store = open('emptied');
  const keys = Array.from({ length: 70 }, (_, i) => `k${i}`);
  await checkpointAt({ until }, store, 1, Object.fromEntries(keys.map((key) => [key, 'x'.repeat(MIB)])));
  for (const key of keys) store.delete(key);
  await checkpointAt({ until }, store, 2, { ka: 'left' });
  await until(() => store.bytesOnDisk < MIB);
  assert.deepEqual(contents(store), [['ka', 'left']]);
  await promisify(store.close.bind(store))();
});

const files = { kept: 'file' };
const before: State = { index: 2, entries: { ka: 'old', kz: 'old' }, files };
const during: State = { index: 3, entries: { ka: 'new', kz: 'old', kzz: 'new' }, files };
const later: State = { index: 4, entries: { ...during.entries, kz: 'last' }, files };
const snapshot: State = { index: 9, entries: { ks: 'snapshot' }, files: {} };
const states = [before, during, later, snapshot];

/** The death of the thread, and failures to replace the file or to open the new one. */
const MAY_BE_FATAL =
  /^thread |^renameSync |^(open|fsync)Sync store\/state-1 |Sync store\/state-1\/(lock|data)\.mdb/;

test('a shrink survives a fault or a power failure at every step', () => {
  let isFirstTrial = true;
  return exploreFaults({
    interruptions: ['close', 'install'],
    async run(trial) {
      const subject = new StoreUnderTest(trial, 'store');
      const { store } = subject;
      await subject.populate({ ...before, index: 1, entries: { kfreed: 'x'.repeat(1.1 * MIB) } });
      store.delete('kfreed');
      subject.checkpoint(before);
      await trial.until(() => store.durablePosition.index === before.index);
      const install = store.beginInstall(at(snapshot.index));
      assert.equal(await stage(trial, install, snapshotOf(at(snapshot.index), snapshot.entries)), null);

      trial.begin({ close: () => subject.close(), install: () => subject.isClosing || install.commit() });
      const images = isFirstTrial ? takeCrashImages(trial, 'store') : [];
      isFirstTrial = false;
      const results: (Error | null)[] = [];
      store.shrink((error) => results.push(error));
      for (const state of [during, later]) {
        if (subject.isClosing || trial.interruption !== null) break;
        subject.checkpoint(state);
        await trial.until(
          () => subject.isClosing || (results.length > 0 && store.durablePosition.index >= state.index),
        );
      }
      if (trial.failedStep === null && trial.interruption === null) {
        assert.deepEqual([results, store.bytesOnDisk < MIB], [[null], true]);
        // The reads of this check are not steps of the shrink.
        const steps = mock.method(trial, 'syncStep', () => undefined);
        assert.deepEqual(Object.fromEntries(contents(store)), later.entries);
        steps.mock.restore();
      }
      await subject.closed();
      trial.end();

      assert.equal(results.length, 1, 'the shrink calls back once');
      assert.ok(
        MAY_BE_FATAL.test(trial.failedStep ?? '') || subject.fatalErrors.length === 0,
        'fatal errors',
      );
      await subject.verify(states);
      for (const { name, step } of images.splice(0)) {
        const image = new StoreUnderTest(trial, name);
        const state = states.find(({ index }) => index === image.store.position.index);
        assert.deepEqual(Object.fromEntries(contents(image.store)), state?.entries, step);
        assert.ok(!fs.existsSync(`${trial.folder}/${name}/state-1/copy`));
        await image.closed();
      }
    },
  });
});
