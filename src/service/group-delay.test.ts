import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GroupDelay } from './group-delay.ts';

const ROUND_MS = 3;

/**
 * Rounds of `ROUND_MS`, one after the other. `arrivals` says how many requests have come at a time for a round that ended
 * at 0, of those that were answered then. Returns how long each round waited, and how many it carried.
 */
function rounds(count: number, first: number, arrivals: (answered: number, ms: number) => number) {
  const delay = new GroupDelay();
  const waits: number[] = [];
  const sizes: number[] = [];
  let answered = first;
  let waiting = first;
  for (let nowMs = 0; waits.length < count; nowMs += ROUND_MS) {
    delay.answered(answered, waiting, ROUND_MS, nowMs);
    let waitedMs = 0;
    const there = (): number => waiting + arrivals(answered, waitedMs);
    while (delay.waitMs(there(), nowMs + waitedMs) > 0) waitedMs += 0.25;
    waits.push(waitedMs);
    sizes.push(there());
    waiting = arrivals(answered, waitedMs + ROUND_MS) - arrivals(answered, waitedMs);
    answered = sizes.at(-1) ?? 0;
    nowMs += waitedMs;
  }
  return { delay, waits, sizes };
}

test('clients that come back right after their answers end up in one round', () => {
  const { delay, waits, sizes } = rounds(20, 25, (answered, ms) =>
    Math.min(answered, Math.floor(answered * ms)),
  );
  assert.ok(delay.pays);
  assert.deepEqual(new Set(sizes.slice(3)), new Set([50]));
  assert.ok(Math.max(...waits) <= 1);
});

test('requests that come evenly are waited for in few rounds only, and ever fewer', () => {
  const { delay, waits } = rounds(2_000, 15, (_, ms) => Math.floor(5 * ms));
  assert.ok(!delay.pays);
  const waited = waits.flatMap((ms, round) => (ms > 0 ? [round] : []));
  assert.deepEqual(waited.slice(0, 4), [0, 3, 8, 17]);
  assert.ok(waited.length <= 15, `${waited.length} rounds waited`);
});

test('a wait ends after half of what a round takes, two milliseconds at most', () => {
  for (const [tookMs, waitMs] of [
    [1, 0.5],
    [3, 1.5],
    [100, 2],
  ] as const) {
    const delay = new GroupDelay();
    delay.answered(10, 0, tookMs, 50);
    assert.equal(delay.waitMs(5, 50), waitMs);
    assert.equal(delay.waitMs(5, 50 + waitMs), 0);
  }
});

test('answers that come during a wait make it longer, but for no more than four milliseconds in all', () => {
  const delay = new GroupDelay();
  for (const nowMs of [0, 1, 2, 3]) {
    delay.answered(10, 1, 50, nowMs);
    assert.equal(delay.waitMs(1, nowMs), Math.min(2, 4 - nowMs));
  }
  delay.answered(10, 1, 50, 4);
  assert.equal(delay.waitMs(1, 4), 0);
});

test('few answers are not waited for', () => {
  const delay = new GroupDelay();
  delay.answered(3, 40, 3, 0);
  assert.equal(delay.waitMs(40, 0), 0);
});
