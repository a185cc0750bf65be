import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from './clock.ts';
import { acceptedConnection, nodeClock } from './node-clock.ts';

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test('deferred callbacks run asynchronously, and nested ones run in the same event-loop iteration', async () => {
  const order: string[] = [];
  nodeClock.defer(() => {
    order.push('first');
    nodeClock.defer(() => {
      order.push('third');
      nodeClock.defer(() => order.push('fourth'));
    });
  });
  nodeClock.defer(() => order.push('second'));
  assert.deepEqual(order, []);
  await turn();
  assert.deepEqual(order, ['first', 'second', 'third', 'fourth']);
});

test('deferring endlessly does not starve the event loop', async () => {
  let runs = 0;
  let isOver = false;
  const again = (): void => {
    runs++;
    if (!isOver) nodeClock.defer(again);
  };
  nodeClock.defer(again);
  await turn();
  assert.ok(runs > 1);
  await new Promise((resolve) => setTimeout(resolve, 1));
  isOver = true;
  const before = runs;
  await turn();
  await turn();
  assert.ok(runs <= before + 1);
});

test('a timer can exceed the maximum delay of setTimeout', async (t) => {
  const timers: { readonly run: () => void; readonly delayMs: number }[] = [];
  t.mock.method(globalThis, 'setTimeout', (run: () => void, delayMs: number) =>
    timers.push({ run, delayMs }),
  );
  // Import a fresh copy of the module, so that it captures the mocked timers.
  const copy = new URL('node-clock.js?copy', import.meta.url).href;
  const clock = ((await import(copy)) as { nodeClock: Clock }).nodeClock;
  const monthMs = 30 * 24 * 60 * 60 * 1_000;
  let hasFired = false;
  let waitedMs = 0;
  clock.setTimer(monthMs, () => (hasFired = true));
  for (const { run, delayMs } of timers) {
    assert.ok(delayMs < 2 ** 31 && !hasFired);
    waitedMs += delayMs;
    run();
  }
  assert.ok(hasFired);
  assert.equal(waitedMs, monthMs);
});

test('a callback that throws does not prevent the others from running', async () => {
  const ran: string[] = [];
  const caught = new Promise<unknown>((resolve) => {
    const listeners = process.listeners('uncaughtException');
    process.removeAllListeners('uncaughtException');
    process.once('uncaughtException', (error) => {
      for (const listener of listeners) process.on('uncaughtException', listener);
      resolve(error);
    });
  });
  nodeClock.defer(() => ran.push('before'));
  nodeClock.defer(() => {
    nodeClock.defer(() => ran.push('deferred by it'));
    throw new Error('mine');
  });
  nodeClock.defer(() => ran.push('after'));
  assert.equal(((await caught) as Error).message, 'mine');
  await turn();
  await turn();
  assert.deepEqual(ran, ['before', 'after', 'deferred by it']);
});

test('deferred callbacks yield to new connections for as long as their last run took', async () => {
  const takes = (ms: number): void => {
    for (const startMs = nodeClock.monotonicMs(); nodeClock.monotonicMs() < startMs + ms;);
  };
  nodeClock.defer(() => takes(20));
  await turn();
  let hasRun = false;
  const deferredMs = nodeClock.monotonicMs();
  nodeClock.defer(() => (hasRun = true));
  while (!hasRun) {
    acceptedConnection();
    await turn();
  }
  const waitedMs = nodeClock.monotonicMs() - deferredMs;
  assert.ok(waitedMs >= 20, `it waited for ${waitedMs} ms`);

  nodeClock.defer(() => (hasRun = false));
  await turn();
  assert.equal(hasRun, false, 'there is no delay without new connections');
});
