import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { test } from 'node:test';
import { nodeClock } from '../../../base/node-clock.ts';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { FetchThreads, startFetchThread } from './fetch-threads.ts';

class FakeThread extends EventEmitter {
  batch: unknown[] = [];
  isTerminated = false;

  postMessage(batch: unknown[]): void {
    assert.equal(this.batch.length, 0, 'one batch at a time');
    this.batch = batch;
  }

  answer(): void {
    const waitsMs = this.batch.map(() => 1);
    this.batch = [];
    this.emit('message', waitsMs);
  }

  unref(): void {}

  terminate(): Promise<number> {
    this.isTerminated = true;
    return Promise.resolve(0);
  }
}

function start(beforeStart = (): void => undefined) {
  const clock = new ManualClock();
  const threads: FakeThread[] = [];
  const fetcher = new FetchThreads(clock, () => {
    beforeStart();
    return threads[threads.push(new FakeThread()) - 1] as FakeThread;
  });
  const results: number[] = [];
  const fetch = (count: number): void => {
    for (let i = 0; i < count; i++) fetcher.fetch({ path: 'data', key: 'k' }, (ms) => results.push(ms));
    clock.advance(0);
  };
  return { clock, threads, results, fetch };
}

test('threads start on demand up to a limit, bypass one that hangs, and stop when idle', () => {
  const { clock, threads, results, fetch } = start();
  fetch(2);
  assert.deepEqual([results.splice(0), threads.length], [[0, 0], 1], 'nothing waits for the first thread');
  threads[0]?.answer();
  fetch(1);
  fetch(200);
  for (let step = 0; step < 20; step++) {
    for (const thread of threads.slice(1)) if (step < 3 || thread.batch.length > 0) thread.answer();
    clock.advance(0);
  }
  assert.deepEqual([results.length, threads.length], [200, 4]);
  clock.advance(10_000);
  assert.deepEqual(
    threads.map(({ isTerminated }) => isTerminated),
    [false, true, true, true],
  );
});

test('the fetches of a thread that fails end, and the next thread starts after a pause', () => {
  const { clock, threads, results, fetch } = start();
  fetch(1);
  threads[0]?.answer();
  fetch(1);
  threads[0]?.emit('error', new Error('out of memory'));
  fetch(1);
  assert.deepEqual([results, threads.length], [[0, 0, 0], 1]);
  clock.advance(10_000);
  fetch(1);
  assert.equal(threads.length, 2);
});

test('fetches end if no thread can start', () => {
  const { results, fetch } = start(() => assert.fail('out of threads'));
  fetch(3);
  assert.deepEqual(results, [0, 0, 0]);
});

test('a real thread answers, and exits when it is stopped', async (t) => {
  const thread = startFetchThread();
  t.mock.method(thread, 'unref', () => undefined);
  const fetcher = new FetchThreads(nodeClock, () => thread);
  const fetch = (): void =>
    fetcher.fetch({ path: `${import.meta.filename}.missing`, key: 'k' }, () => undefined);
  fetch();
  assert.deepEqual(await once(thread, 'message'), [[]]);
  fetch();
  assert.deepEqual(await once(thread, 'message'), [[0]]);
  fetcher.stop();
  await once(thread, 'exit');
});
