import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nodeClock } from '../base/node-clock.ts';
import { ApplyHeartbeats } from './apply-heartbeats.ts';

/** Each step takes one millisecond. `givenMs` records when heartbeats were sent. */
function open() {
  let nowMs = 0;
  const givenMs: number[] = [];
  const clock = { ...nodeClock, monotonicMs: () => nowMs };
  const signs = new ApplyHeartbeats({ clock, intervalMs: 125, durationMsMax: 2_000 }, () =>
    givenMs.push(nowMs),
  );
  const steps = (count: number): void => {
    for (const endMs = nowMs + count; nowMs < endMs; nowMs++) signs.step();
  };
  return { signs, steps, givenMs };
}

test('short applies send no heartbeats, and neither do reads between them', () => {
  const { signs, steps, givenMs } = open();
  for (let i = 0; i < 10; i++) {
    signs.during(() => steps(100));
    steps(1_000);
  }
  assert.deepEqual(givenMs, []);
});

test('a long apply sends heartbeats until it reaches the disk stall limit', () => {
  const { signs, steps, givenMs } = open();
  signs.during(() => steps(10_000));
  assert.deepEqual(
    givenMs,
    Array.from({ length: 15 }, (_, i) => 128 * (i + 1)),
  );
  signs.during(() => steps(200));
  assert.equal(givenMs.at(-1), 10_128);
});
