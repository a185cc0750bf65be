import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { PacedWork } from './paced-work.ts';

test('long tasks run in chunks, round-robin, over many iterations, and a short task does not wait', () => {
  const clock = new ManualClock();
  const work = new PacedWork(clock);
  const done: string[] = [];
  const chunks = (name: string, count: number) => (): boolean => {
    done.push(name);
    // Each chunk uses the whole budget of an iteration.
    clock.advance(2);
    return --count > 0;
  };
  work.add(() => {
    done.push('short');
    return false;
  });
  assert.deepEqual(done, ['short']);
  work.add(chunks('a', 3));
  work.add(chunks('b', 2));
  assert.deepEqual(done, ['short'], 'the budget of this iteration is used up');
  for (let turns = 0; turns < 10; turns++) clock.advance(1);
  assert.deepEqual(done, ['short', 'a', 'b', 'a', 'b', 'a']);
});
