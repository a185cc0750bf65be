import assert from 'node:assert/strict';
import { fork, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { after, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { Worker } from 'node:worker_threads';
import { createPrng } from '../../base/prng.ts';
import { openLmdbStore } from './lmdb-backend.ts';
import { many, shapes, writesAt, type Shape } from '#test/support/storage/store/lmdb-child.js';
import { openReadOnly } from './lmdb-read-only.ts';
import { at, contents, realClock, text } from '#test/support/storage/store/store.js';
import type { Position, StateKey } from './store.ts';
import { full } from '#test/support/full.js';

const root = fs.mkdtempSync(path.join(os.tmpdir(), 'kvraft-kill-'));
after(() => fs.rmSync(root, { recursive: true }));

const CHILD = fileURLToPath(new URL('../../test/support/storage/store/lmdb-child.js', import.meta.url));
const prng = createPrng(1);
/** The number of kills in each test. */
const KILLS = full ? 10 : 2;

/** Resolves with the index in the last message once `count` messages have arrived. */
function messages(from: ChildProcess | Worker, count: number): Promise<number> {
  let seen = 0;
  return new Promise((resolve) => {
    const listener = (index: number): void => {
      seen++;
      if (seen === count) resolve(index);
    };
    if (from instanceof Worker) from.on('message', listener);
    else from.on('message', listener as (message: unknown) => void);
  });
}

/** Recomputes the expected state at an index. */
function stateAt(index: number, shape: Shape): [StateKey, string][] {
  const state = new Map<StateKey, string>();
  for (let i = 1; i <= index; i++) {
    for (const [key, value] of writesAt(i, shape)) {
      if (value === null) state.delete(key);
      else state.set(key, text(value) ?? '');
    }
  }
  return [...state].sort(([a], [b]) => (a < b ? -1 : 1));
}

function checkState(directory: string, durableIndex: number, shape: Shape): void {
  const state = openReadOnly(directory);
  const { index } = state.position;
  assert.ok(index >= durableIndex, `${index} is at least the reported durable index ${durableIndex}`);
  assert.deepEqual(state.position, at(index));
  assert.deepEqual(contents(state.storage), stateAt(index, shape));
  state.close();
}

for (const shape of Object.keys(shapes) as Shape[]) {
  test(`a process killed while checkpointing ${shape} keys leaves the state of exactly one position`, async () => {
    const directory = path.join(root, `killed-${shape}`);
    let durableIndex = 0;
    for (let incarnation = 0; incarnation < KILLS; incarnation++) {
      const child = fork(CHILD, [directory, shape]);
      child.on('message', (index) => (durableIndex = index as number));
      await messages(child, 2);
      // Kill at a random point during the next checkpoints.
      await new Promise((resolve) => setTimeout(resolve, prng.below(150)));
      child.kill('SIGKILL');
      await once(child, 'exit');
      checkState(directory, durableIndex, shape);
    }
  });
}

test('a process that exits during a checkpoint does not hang', async () => {
  for (let incarnation = 0; incarnation < 3; incarnation++) {
    const directory = path.join(root, `exit-${incarnation}`);
    const child = fork(CHILD, [directory, 'exit']);
    assert.deepEqual(await once(child, 'exit'), [7, null]);
    checkState(directory, 500, 'few');
  }
});

test('the store works in a worker thread, which can exit during a checkpoint', async () => {
  const directory = path.join(root, 'thread');
  let durableIndex = 0;
  for (let incarnation = 0; incarnation < KILLS; incarnation++) {
    const thread = new Worker(CHILD, { workerData: [directory, 'many'] });
    thread.on('message', (index) => (durableIndex = index as number));
    await messages(thread, 2);
    await new Promise((resolve) => setTimeout(resolve, prng.below(40)));
    thread.postMessage('exit');
    await once(thread, 'exit');
    const store = openLmdbStore(directory, { clock: realClock, prng: createPrng(1) });
    const { index } = store.position;
    assert.ok(index >= durableIndex);
    assert.deepEqual(contents(store), stateAt(index, 'many'));
    await new Promise((resolve) => store.close(resolve));
  }
});

test('neither a closed store nor an idle one keeps a process alive', async () => {
  for (const [mode, index] of [
    ['close', 1],
    ['leave', 1],
    ['idle', 0],
  ] as const) {
    const directory = path.join(root, mode);
    const child = fork(CHILD, [directory, mode]);
    assert.deepEqual(await once(child, 'exit'), [0, null]);
    checkPosition(directory, index);
  }
});

test('a real out-of-space error stalls the checkpoint and preserves the data on disk', async () => {
  const directory = path.join(root, 'full');
  // A file size limit (in blocks of 512 or 1,024 bytes) simulates a full disk.
  const shell = spawn(
    'sh',
    ['-c', 'ulimit -f 2000; exec "$0" "$@"', process.execPath, CHILD, directory, 'full'],
    {
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    },
  );
  const [durableIndex] = (await once(shell, 'message')) as [number];
  shell.kill('SIGKILL');
  await once(shell, 'exit');
  assert.ok(durableIndex > 0);
  checkPosition(directory, durableIndex);
});

test('a disk that fills up during a large checkpoint loses nothing, and the checkpoint completes once there is space', async () => {
  const directory = path.join(root, 'full of many');
  const command = 'ulimit -f 2000; exec "$0" "$@"';
  const shell = spawn('sh', ['-c', command, process.execPath, CHILD, directory, 'full of many'], {
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
  const [durableIndex] = (await once(shell, 'message')) as [number];
  shell.kill('SIGKILL');
  await once(shell, 'exit');
  const whole = (storage: Parameters<typeof contents>[0], { index }: Position): void => {
    assert.equal(index, durableIndex, 'the checkpoint is durable once its journal is written');
    assert.equal(contents(storage).length, index * many.keys);
  };
  const state = openReadOnly(directory);
  whole(state.storage, state.position);
  state.close();
  const store = openLmdbStore(directory, { clock: realClock, prng: createPrng(1) });
  whole(store, store.position);
  await new Promise<void>((resolve) => {
    store.onCheckpoint = resolve;
    store.setLogDurable(store.position.index);
  });
  await new Promise((resolve) => store.close(resolve));
  fs.rmSync(path.join(directory, 'state-1', 'journal'));
  const ended = openReadOnly(directory);
  whole(ended.storage, ended.position);
  ended.close();
});

function checkPosition(directory: string, index: number): void {
  const state = openReadOnly(directory);
  assert.equal(state.position.index, index);
  state.close();
}
