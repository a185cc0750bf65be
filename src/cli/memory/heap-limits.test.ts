import assert from 'node:assert/strict';
import { test } from 'node:test';
import { virtualTime } from '#test/support/replication/store/store.js';
import { raiseHeapLimits } from './heap-limits.ts';

const MIB = 2 ** 20;

function tuned() {
  const { scheduler, startIncarnation } = virtualTime();
  const longWork = { onStep: (): void => undefined };
  const state = {
    heapBytes: 16 * MIB,
    youngBytes: 2 * MIB,
    busyShare: 0,
    flags: [] as string[],
    scheduler,
    longWork,
  };
  longWork.onStep = raiseHeapLimits(256 * MIB, {
    clock: startIncarnation(),
    heapBytes: () => state.heapBytes,
    youngBytes: () => state.youngBytes,
    busyShare: () => state.busyShare,
    setFlag: (flag) => state.flags.push(flag),
  });
  return state;
}

test('a small heap can grow to 256 MiB, but a large heap does not multiply', () => {
  const server = tuned();
  assert.deepEqual(server.flags, ['--semi-space-growth-factor=4', '--heap-growing-percent=1500']);
  server.heapBytes = 200 * MIB;
  server.scheduler.runFor(10_000);
  assert.equal(server.flags.at(-1), '--heap-growing-percent=0');
});

test('the young generation stays small under a light load, and grows under a heavy one', () => {
  const server = tuned();
  server.youngBytes = 8 * MIB;
  server.scheduler.runFor(10_000);
  assert.equal(server.flags.at(-1), '--semi-space-growth-factor=1');
  server.busyShare = 0.9;
  server.scheduler.runFor(10_000);
  assert.equal(server.flags.at(-1), '--semi-space-growth-factor=4');
});

test('a heap that grows within one request is limited before any timer fires', () => {
  const server = tuned();
  server.heapBytes = 200 * MIB;
  for (let step = 0; step < 100; step++) server.longWork.onStep();
  assert.equal(server.flags.at(-1), '--heap-growing-percent=30');
});
