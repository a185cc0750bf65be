import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { oneAtATime } from './one-at-a-time.ts';

test('calls do not overlap, and a failed call does not block the next', async () => {
  const events: string[] = [];
  const run = oneAtATime(async (name: string) => {
    events.push(`start ${name}`);
    await nextTurn();
    events.push(`end ${name}`);
    if (name === 'a') throw new Error('failed');
  });
  const outcomes = await Promise.allSettled([run('a'), run('b')]);
  assert.deepEqual(events, ['start a', 'end a', 'start b', 'end b']);
  assert.deepEqual(
    outcomes.map(({ status }) => status),
    ['rejected', 'fulfilled'],
  );
});
