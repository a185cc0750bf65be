import assert from 'node:assert/strict';
import { test } from 'node:test';
import { virtualTime } from '#test/support/storage/store/store.js';
import { raiseHeapLimits, sizeYoungGeneration } from './heap-limits.ts';

const MIB = 2 ** 20;

function tuned() {
  const { scheduler, startIncarnation } = virtualTime();
  const longWork = { onStep: (): void => undefined };
  const state = {
    heapBytes: 16 * MIB,
    youngBytes: 2 * MIB,
    scavenge: (): void => undefined,
    flags: [] as string[],
    scheduler,
    longWork,
  };
  const owner = {
    clock: startIncarnation(),
    heapBytes: () => state.heapBytes,
    youngBytes: () => state.youngBytes,
    onScavenge: (listener: () => void) => (state.scavenge = listener),
    setFlag: (flag: string) => state.flags.push(flag),
  };
  sizeYoungGeneration(owner);
  longWork.onStep = raiseHeapLimits(256 * MIB, owner);
  return state;
}

test('a small heap can grow to 256 MiB, but a large heap does not multiply', () => {
  const server = tuned();
  assert.deepEqual(server.flags, ['--heap-growing-percent=1500']);
  server.heapBytes = 200 * MIB;
  server.scheduler.runFor(10_000);
  assert.equal(server.flags.at(-1), '--heap-growing-percent=0');
});

test('the young generation stays small under a light load, and grows under a heavy one', () => {
  const server = tuned();
  const growthAfter = (count: number, intervalMs: number): string | undefined => {
    for (let done = 0; done < count; done++) {
      server.scheduler.runFor(intervalMs);
      server.scavenge();
    }
    return server.flags.findLast((flag) => flag.startsWith('--semi-space-growth-factor='))?.split('=')[1];
  };
  assert.equal(growthAfter(10, 1_000), '2');
  server.youngBytes = 8 * MIB;
  assert.equal(growthAfter(10, 1_000), '1');
  assert.equal(growthAfter(2, 10), '1', 'one large request is no heavy load');
  assert.equal(growthAfter(2, 50), '16');
  assert.equal(growthAfter(4, 1_000), '1');
});

test('a heap that grows within one request is limited before any timer fires', () => {
  const server = tuned();
  server.heapBytes = 200 * MIB;
  for (let step = 0; step < 100; step++) server.longWork.onStep();
  assert.equal(server.flags.at(-1), '--heap-growing-percent=30');
});
