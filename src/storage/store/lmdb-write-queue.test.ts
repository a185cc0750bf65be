import assert from 'node:assert/strict';
import { EventEmitter } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import { test, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { nodeClock } from '../../base/node-clock.ts';
import { createPrng } from '../../base/prng.ts';
import { EnvWriter } from './env-writer.ts';
import { openLmdbStore } from './lmdb-backend.ts';
import { openEnv } from './lmdb-env.ts';
import { LmdbWriteQueue } from './lmdb-write-queue.ts';
import type { WriterThread } from './lmdb-writer.ts';
import {
  at,
  checkpointAt,
  contents,
  encoded,
  realClock,
  snapshotOf,
  stage,
} from '#test/support/storage/store/store.js';
import { encodePosition } from './position-record.ts';
import type { VfsFiles } from './vfs-files.ts';

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await setImmediate();
}

/** Opens a store whose writer runs in this thread. `pause` fires the writer's timers, and `threads` are those still running. */
function open(t: TestContext) {
  const timers = new Set<() => void>();
  t.mock.method(nodeClock, 'setTimer', (_delayMs: number, callback: () => void) => {
    timers.add(callback);
    return { cancel: () => void timers.delete(callback) };
  });
  const threads = new Set<EventEmitter>();
  const startThread = (): WriterThread => {
    const thread = new EventEmitter();
    threads.add(thread);
    const port = {
      postMessage: (answer: object) => void thread.emit('message', answer),
      close: () => void (threads.delete(thread) && thread.emit('exit', 0)),
    };
    const queue = new LmdbWriteQueue(port, (directory) => openEnv(directory, false));
    return Object.assign(thread, { postMessage: queue.receive.bind(queue), ref() {}, unref() {} });
  };
  const directory = fs.mkdtempSync(`${os.tmpdir()}/kvraft-idle-`);
  const store = openLmdbStore(
    directory,
    { clock: realClock, prng: createPrng(1), cacheBytes: 0 },
    startThread,
  );
  t.after(async () => {
    await promisify(store.close.bind(store))();
    fs.rmSync(directory, { recursive: true });
  });
  const pause = async (): Promise<void> => {
    await setImmediate();
    for (const callback of timers) if (timers.delete(callback)) callback();
    await setImmediate();
  };
  return { store, threads, pause };
}

test('a snapshot keeps its staged entries during a long pause, and the idle writer stops afterwards', async (t) => {
  const { store, threads, pause } = open(t);
  const entries = { ka: 'a'.repeat(100), kb: 'b'.repeat(100) };
  const install = store.beginInstall(at(9));
  for (const chunk of snapshotOf(at(9), entries)) {
    await promisify(install.write.bind(install))(chunk);
    await pause();
  }
  assert.equal(await stage({ until }, install, []), null);
  install.commit();
  assert.deepEqual(Object.fromEntries(contents(store)), entries);
  while (threads.size > 0) await pause();
});

test('a checkpoint keeps its entries while it waits a long time for the state files', async (t) => {
  const { store, pause } = open(t);
  const files = store.files as VfsFiles;
  const settle = t.mock.method(files, 'settle', () => undefined);
  const checkpoint = checkpointAt({ until }, store, 1, { ka: 'a' });
  await until(() => settle.mock.callCount() > 0);
  // The reply to any other request starts the writer's idle timer.
  store.beginInstall(at(9)).abort();
  await pause();
  settle.mock.calls[0]?.arguments[0]?.(null);
  await checkpoint;
  assert.deepEqual(contents(store), [['ka', 'a']]);
});

test('a large checkpoint takes few syncs on a disk with a high latency', async (t) => {
  const directory = fs.mkdtempSync(`${os.tmpdir()}/kvraft-slow-`);
  const env = openEnv(directory, false);
  const writer = new EnvWriter(directory, env);
  t.after(() => writer.close().then(() => fs.rmSync(directory, { recursive: true })));
  const calls = [t.mock.method(fs, 'fdatasyncSync').mock, t.mock.method(env, 'batch').mock];
  const syncs = (): number => calls.reduce((sum, mock) => sum + mock.callCount(), 0);
  t.mock.method(nodeClock, 'monotonicMs', () => 1_000 * syncs());
  const chunks = Array.from({ length: 16 }, (_, chunk) =>
    encoded(Array.from({ length: 1_000 }, (_, key) => [`k${chunk}-${key}`, Buffer.alloc(150)])),
  );
  await writer.write(chunks, encodePosition({ position: at(1), installedIndex: 0, hasJournal: false }));
  assert.equal(syncs(), 4);
});
