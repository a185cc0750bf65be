import assert from 'node:assert/strict';
import { mock, test } from 'node:test';
import { nodeClock } from '../../base/node-clock.ts';
import { ApplyHeartbeats } from './apply-heartbeats.ts';

/** Each step takes one millisecond. `sentMs` records when heartbeats were sent. */
function open() {
  let nowMs = 0;
  const sentMs: number[] = [];
  const turns: (() => void)[] = [];
  const endsMs = new Set<number>();
  const resume = mock.fn();
  const clock = { ...nodeClock, monotonicMs: () => nowMs, nextTurn: (run: () => void) => turns.push(run) };
  const heartbeats = new ApplyHeartbeats(
    { clock, intervalMs: 125, durationMsMax: 2_000, resume },
    ({ forMs }) => {
      sentMs.push(nowMs);
      endsMs.add(nowMs + forMs);
    },
  );
  const steps = (count: number): void => {
    for (const endMs = nowMs + count; nowMs < endMs; nowMs++) heartbeats.step();
  };
  return { heartbeats, steps, sentMs, endsMs, turns, resume };
}

test('short applies send no heartbeats, and neither do reads between them', () => {
  const { heartbeats, steps, sentMs } = open();
  for (let i = 0; i < 10; i++) {
    heartbeats.during(() => steps(100));
    steps(1_000);
  }
  assert.deepEqual(sentMs, []);
  assert.equal(heartbeats.mustYield, false);
});

test('a long apply sends heartbeats until it reaches the disk stall limit', () => {
  const { heartbeats, steps, sentMs } = open();
  heartbeats.during(() => steps(10_000));
  assert.deepEqual(
    sentMs,
    Array.from({ length: 15 }, (_, i) => 128 * (i + 1)),
  );
  heartbeats.during(() => steps(200));
  assert.equal(sentMs.at(-1), 10_128);
});

test('after a long apply, the next entry waits for a whole event-loop iteration', () => {
  const { heartbeats, steps, endsMs, turns, resume } = open();
  heartbeats.during(() => steps(1_000));
  assert.deepEqual([...endsMs], [2_000]);
  for (let turn = 0; turn < 2; turn++) {
    assert.deepEqual([heartbeats.mustYield, resume.mock.callCount(), turns.length], [true, 0, 1]);
    turns.pop()?.();
  }
  assert.deepEqual([heartbeats.mustYield, resume.mock.callCount()], [false, 1]);
});
