import assert from 'node:assert/strict';
import { test } from 'node:test';
import { handOver } from './lock-scenarios.ts';
import { Stage } from './stage.ts';
import { soak } from '#test/support/full.js';

/** Passes one lock around under kills and pauses, and returns what its holders encountered. Throws if a check fails. */
function play(seed: number, times: number, fenced: boolean) {
  const stage = new Stage(seed, { servers: 3 });
  stage.startAll();
  const locks = handOver(stage, times, fenced);
  stage.finish();
  locks.check();
  return { ...locks.seen, acquired: locks.tokens.length };
}

test("no former lock holder's write is accepted while clients and servers are killed and paused", () => {
  const [seeds, times] = soak ? [4, 2_000] : [2, 150];
  const met = { fenced: 0, lost: 0, stale: 0 };
  for (let seed = 1; seed <= seeds; seed++) {
    const { fenced, lost, stale, acquired } = play(seed, times, true);
    assert(acquired >= times);
    met.fenced += fenced;
    met.lost += lost;
    met.stale += stale;
  }
  assert(met.fenced > 0, 'writes of former holders were refused');
  assert(
    met.lost > 0 && met.stale > 0,
    'holders were notified of lost locks, and also detected the loss by their clocks',
  );
});

test('without fencing, the check detects two holders writing at once', () => {
  assert.throws(
    () => {
      for (let seed = 1; seed <= 10; seed++) play(seed, 60, false);
    },
    { message: /comes after token/ },
  );
});
