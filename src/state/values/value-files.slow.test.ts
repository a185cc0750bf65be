/** Value files on real files, under a real store. */
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import { after, test } from 'node:test';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { createPrng } from '../../base/prng.ts';
import { takeCrashImages } from '#test/support/storage/store/crash-images.js';
import { StoreUnderTest } from '#test/support/storage/store/lmdb-faults.js';
import { drain, installed } from '#test/support/storage/store/store.js';
import { exploreFaults } from '#test/support/verification/fault-injection.js';
import { StateBackup } from '../backup/backup.ts';
import { isValueFile } from '../format/reference.ts';
import { openWorkload, verifyDirectory, Workload } from '#test/support/state/values/workload.js';
import { flipBit } from '#test/support/damage.js';
import { soak } from '#test/support/full.js';

const root = fs.mkdtempSync(`${os.tmpdir()}/kvraft-values-`);
after(() => fs.rmSync(root, { recursive: true }));

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await setImmediate();
}

const valueFiles = ({ store }: Workload): string[] => store.files.names().filter(isValueFile);

test('a checkpoint that writes, moves and removes values survives a fault or a power failure at every step', () => {
  let isFirstTrial = true;
  return exploreFaults({
    interruptions: ['close'],
    async run(trial) {
      const subject = new StoreUnderTest(trial, 'store');
      const workload = new Workload(subject.store);
      const { store, machine } = workload;
      for (const entries of [12, 12, 4]) await workload.checkpoint(entries);
      const [oldest = ''] = valueFiles(workload);

      trial.begin({ close: () => subject.close() });
      const images = isFirstTrial ? takeCrashImages(trial, 'store') : [];
      isFirstTrial = false;
      // A failed read ends a server, so only the writes of the checkpoint are explored.
      const syncStep = trial.syncStep.bind(trial);
      trial.syncStep = (label) => label.startsWith('readSync') || syncStep(label);
      workload.apply(4);
      machine.space.defragment();
      store.checkpoint();
      await trial.until(() => subject.isClosing || store.durablePosition.index === 32);
      if (!subject.isClosing) {
        workload.verify();
        if (!trial.failedStep?.startsWith('unlink')) assert.ok(!valueFiles(workload).includes(oldest));
      }
      await subject.closed();
      trial.end();

      const isFatal = /^thread |^fdatasync .*\/files\//.test(trial.failedStep ?? '');
      assert.ok(isFatal || subject.fatalErrors.length === 0, subject.fatalErrors[0]?.message);
      assert.ok((await verifyDirectory(`${trial.folder}/store`)) >= store.durablePosition.index);
      const indexes = new Set<number>();
      for (const { name } of images.splice(0)) indexes.add(await verifyDirectory(`${trial.folder}/${name}`));
      if (indexes.size > 0) assert.deepEqual([...indexes], [28, 32]);
    },
  });
});

test('a process that is killed while it collects garbage and shrinks its files loses nothing', async () => {
  const prng = createPrng(1);
  const kills = Number(process.env['KILLS'] ?? (soak ? 20 : 2));
  for (let kill = 0; kill < kills; kill++) {
    const directory = `${root}/killed-${kill >> 2}`;
    const child = fork(
      fileURLToPath(new URL('../../test/support/state/values/workload.js', import.meta.url)),
      ['until-killed', directory],
    );
    const exit = once(child, 'exit');
    const durable: number[] = [];
    child.on('message', (index) => durable.push(index as number));
    while (durable.length < 4)
      await Promise.race([once(child, 'message'), exit.then(() => assert.fail('it exited'))]);
    await setTimeout(prng.below(300));
    child.kill('SIGKILL');
    assert.deepEqual(await exit, [null, 'SIGKILL']);
    assert.ok((await verifyDirectory(directory)) >= Math.max(...durable));
  }
});

test('a snapshot and a backup keep their values while the files are collected', async () => {
  const source = openWorkload(`${root}/source`);
  for (let i = 0; i < 3; i++) await source.checkpoint(10);
  const before = new StateBackup(source.store.holdState());
  const expected = before.next(Infinity);
  before.close();
  const snapshot = source.store.openSnapshot();
  const backup = new StateBackup(source.store.holdState());
  const held = valueFiles(source);
  while (valueFiles(source).some((name) => held.includes(name))) await source.checkpoint(10);
  assert.ok(expected !== null && expected.length > 10_000);
  assert.deepEqual(backup.next(Infinity), expected);

  const target = openWorkload(`${root}/target`);
  await target.checkpoint(5);
  await installed({ until }, target.store, snapshot.position, drain(snapshot));
  target.machine.load();
  target.store.setLogDurable(Infinity);
  target.verify();
  await target.checkpoint(10);
  await Promise.all([source.close(), target.close()]);
  assert.equal(await verifyDirectory(`${root}/target`), snapshot.position.index + 10);
});

test('a backup of the applied state equals one of its checkpoint, and removes no file that a restart needs', async () => {
  const [stuck, twin] = [openWorkload(`${root}/stuck`), openWorkload(`${root}/twin`)];
  for (const each of [stuck, twin]) await each.checkpoint(30);
  stuck.store.setLogDurable(30);
  for (let i = 0; i < 5; i++) {
    stuck.apply(20);
    await twin.checkpoint(20);
    const [found, expected] = [stuck.store.holdAppliedState(), twin.store.holdState()].map((held) => {
      const backup = new StateBackup(held);
      const contents = [backup.facts, backup.next(Infinity)];
      backup.close();
      return contents;
    });
    assert.deepEqual(found, expected);
  }
  stuck.verify();
  await Promise.all([stuck.close(), twin.close()]);
  assert.equal(await verifyDirectory(`${root}/stuck`), 30);
});

test('a damaged value file is not sent to another server', async () => {
  const workload = openWorkload(`${root}/damaged`);
  await workload.checkpoint(5);
  const file = fs.openSync(`${root}/damaged/state-1/files/${valueFiles(workload)[0]}`, 'r+');
  fs.writeSync(file, '!', 500);
  fs.closeSync(file);
  const fatal: Error[] = [];
  workload.store.onFatal = (error) => fatal.push(error);
  const damaged = { code: 'STORE_DAMAGED', message: /values-00000001 is damaged/ };
  assert.throws(() => drain(workload.store.openSnapshot()), damaged);
  assert.equal(fatal.length, 1);
  await workload.close();
  await assert.rejects(verifyDirectory(`${root}/damaged`), damaged);
});

test('a damaged history file is found by a scrub, and is not sent to another server', async () => {
  const workload = openWorkload(`${root}/history`);
  const { store } = workload;
  for (let round = 0; round < 5; round++) {
    const scrub = store.scrubFiles();
    scrub.next();
    await workload.checkpoint(12);
    Array.from(scrub);
  }
  const name = store.files.names().find((each) => !isValueFile(each));
  flipBit(`${root}/history/state-1/files/${name}`, 20);
  store.onFatal = () => undefined;
  const damaged = { code: 'STORE_DAMAGED', message: new RegExp(`${name} is damaged`) };
  assert.throws(() => [...store.scrubFiles()], damaged);
  assert.throws(() => drain(store.openSnapshot()), damaged);
  await workload.close();
});
