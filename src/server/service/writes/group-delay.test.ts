import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GroupDelay } from './group-delay.ts';

const ROUND_MS = 3;

/**
 * Simulates consecutive rounds of `ROUND_MS`. `arrivals` returns how many requests have arrived a given time
 * after a round ended, given the number that it answered. Returns how long each round waited, and how many
 * requests it carried.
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

test('closed-loop clients converge on a single round', () => {
  const { delay, waits, sizes } = rounds(20, 25, (answered, ms) =>
    Math.min(answered, Math.floor(answered * ms)),
  );
  assert.ok(delay.pays);
  assert.deepEqual(new Set(sizes.slice(3)), new Set([50]));
  assert.ok(Math.max(...waits) <= 1);
});

test('with evenly spaced requests, waits become increasingly rare', () => {
  const { delay, waits } = rounds(2_000, 15, (_, ms) => Math.floor(5 * ms));
  assert.ok(!delay.pays);
  const waited = waits.flatMap((ms, round) => (ms > 0 ? [round] : []));
  assert.deepEqual(waited.slice(0, 4), [0, 3, 8, 17]);
  assert.ok(waited.length <= 15, `${waited.length} rounds waited`);
});

test('a wait lasts half the duration of a round, and at most two milliseconds', () => {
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

test('rounds that complete during a wait extend it, up to four milliseconds in total', () => {
  const delay = new GroupDelay();
  for (const nowMs of [0, 1, 2, 3]) {
    delay.answered(10, 1, 50, nowMs);
    assert.equal(delay.waitMs(1, nowMs), Math.min(2, 4 - nowMs));
  }
  delay.answered(10, 1, 50, 4);
  assert.equal(delay.waitMs(1, 4), 0);
});

test('a round that answers few requests causes no wait', () => {
  const delay = new GroupDelay();
  delay.answered(3, 40, 3, 0);
  assert.equal(delay.waitMs(40, 0), 0);
});
