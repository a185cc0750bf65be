import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nodeClock } from '../../base/node-clock.ts';
import { ScanDelay } from './scan-delay.ts';

test('scans are not starved by flushes that arrive almost as often as checkpoints', () => {
  let nowMs = 0;
  const wait = new ScanDelay({ ...nodeClock, monotonicMs: () => nowMs });
  const wasOver = [1, 2, 3, 4].map((index) => {
    wait.begin(index);
    nowMs += 500;
    wait.durable(index - 1);
    assert.ok(wait.wantsCheckpoint && !wait.isOver);
    nowMs += 500;
    wait.durable(index);
    nowMs += 700;
    return wait.isOver;
  });
  assert.deepEqual(wasOver, [false, true, false, true]);
});
