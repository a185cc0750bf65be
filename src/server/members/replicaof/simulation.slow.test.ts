import assert from 'node:assert/strict';
import { test } from 'node:test';
import { byTier } from '#test/support/full.js';
import { checkSeeds, findBug, firstSeeds } from '#test/support/verification/joiner/checks.js';
import { INCIDENTS } from '#test/support/verification/joiner/incidents.js';
import { sabotages } from '#test/support/verification/joiner/sabotages.js';

const EVENTS = [
  ...Object.values(INCIDENTS).map(({ name }) => name),
  ...['cluster', 'data', 'files'].map((what) => `kvraft settle gives up the ${what}`),
  ...['kvraft recover', 'a server recovers by itself', 'restore a copy', 'scale down'],
];

test('whatever an operator does, no server gives up an acknowledged write, and the advice ends in one cluster', async () => {
  const events = await checkSeeds(firstSeeds(byTier(200, 600, 10_000)));
  assert.deepEqual(
    EVENTS.filter((event) => !events.has(event)),
    [],
  );
});

test('seeds that once failed pass', async () => {
  const { lossDuringJoin, movingReplica } = INCIDENTS;
  // A replica has counted twice for KVRAFT_REPLICAS.
  await checkSeeds([5, 6], {
    incident: movingReplica,
    hasCount: true,
    hasNames: false,
    size: 3,
    writeEveryMs: 300,
  });
  // A joining primary has waited for a lost cluster without naming a command.
  await checkSeeds([10]);
  await checkSeeds(firstSeeds(8), { incident: lossDuringJoin, size: 3 });
});

for (const sabotage of sabotages)
  test(`a planted bug is found: ${sabotage.name}`, async (t) => {
    const seed = await findBug(sabotage);
    assert.ok(seed !== null, 'the simulation did not find the bug');
    t.diagnostic(`seed ${seed}`);
    await checkSeeds([seed], sabotage.focus);
  });
