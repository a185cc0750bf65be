import assert from 'node:assert/strict';
import { test } from 'node:test';
import { byTier } from '#test/support/full.js';
import { checkSeeds, findBug, seedsFrom } from '#test/support/verification/joiner/checks.js';
import { INCIDENTS, KILLED_PRIMARY } from '#test/support/verification/joiner/incidents.js';
import { sabotages } from '#test/support/verification/joiner/sabotages.js';

/** `npm run soak` also starts at a random seed. */
const FIRST_SEED = Number(process.env['KVRAFT_FIRST_SEED'] ?? 1);

const EVENTS = [
  ...Object.values(INCIDENTS).map(({ name }) => name),
  ...['cluster', 'data', 'files'].map((what) => `kvraft settle gives up the ${what}`),
  ...['kvraft recover', 'a server recovers by itself', 'restore a copy', 'scale down'],
];

test('whatever an operator does, no server gives up an acknowledged write, and the advice ends in one cluster', async () => {
  const events = await checkSeeds(seedsFrom(FIRST_SEED, byTier(150, 500, 10_000)));
  assert.deepEqual(
    EVENTS.filter((event) => !events.has(event)),
    [],
  );
});

test('the replicas serve without their primary', async () => {
  await checkSeeds(seedsFrom(FIRST_SEED, byTier(10, 30, 300)), { incident: KILLED_PRIMARY });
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
  await checkSeeds([2], { incident: lossDuringJoin, size: 3 });
  // One of two voters has returned from an older copy, and no server has named a command.
  await checkSeeds([124]);
  // An invited primary has announced a loopback address.
  await checkSeeds([315]);
  // After a power loss, the replicas have trusted their connections to the primary, and missed its empty successor.
  await checkSeeds([766]);
  // Two recovered clusters have taken turns inviting the primary, and have not reported each other.
  await checkSeeds([38, 313]);
});

for (const sabotage of sabotages)
  test(`a planted bug is found: ${sabotage.name}`, async (t) => {
    const seed = await findBug(sabotage);
    assert.ok(seed !== null, 'the simulation did not find the bug');
    t.diagnostic(`seed ${seed}`);
    await checkSeeds([seed], sabotage.focus);
  });
