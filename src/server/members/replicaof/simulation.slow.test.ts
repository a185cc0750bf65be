import assert from 'node:assert/strict';
import { test } from 'node:test';
import { byTier } from '#test/support/full.js';
import { checkSeeds, findBug, seedsFrom } from '#test/support/verification/joiner/checks.js';
import {
  COPY_BEFORE_FIRST_START,
  EMPTY_SECOND_VOTER,
  INCIDENTS,
  ISOLATED_LEADER,
  KILLED_PRIMARY,
  KILLED_REPLICA,
  ONE_WAY_FIREWALL,
  REUSED_INVITER,
  type Incident,
} from '#test/support/verification/joiner/incidents.js';
import { sabotages } from '#test/support/verification/joiner/sabotages.js';
import { SENTINEL_INCIDENTS } from '#test/support/verification/joiner/sentinel-incidents.js';
import type { Focus } from '#test/support/verification/joiner/simulation.js';

/** `npm run soak` also starts at a random seed. */
const FIRST_SEED = Number(process.env['KVRAFT_FIRST_SEED'] ?? 1);

const EVENTS = [
  ...Object.values(INCIDENTS).map(({ name }) => name),
  ...['cluster', 'data', 'files'].map((what) => `kvraft settle gives up the ${what}`),
  'kvraft settle replaces the data',
  ...['kvraft recover', 'a server recovers by itself', 'restore a copy', 'scale down'],
];

test('whatever an operator does, no server gives up an acknowledged write, and the advice ends in one cluster', async () => {
  const events = await checkSeeds(seedsFrom(FIRST_SEED, byTier(150, 500, 10_000)));
  assert.deepEqual(
    EVENTS.filter((event) => !events.has(event)),
    [],
  );
});

test('seeds that once failed pass', async () => {
  await checkSeeds([250, 792, 2_713, 3_361, 4_209, 5_215, 5_270, 8_572]);
});

test('the replicas serve without their primary', async () => {
  await checkSeeds(seedsFrom(FIRST_SEED, byTier(10, 30, 300)), { incident: KILLED_PRIMARY });
});

for (const incident of Object.values(INCIDENTS))
  test(`the rule holds after ${incident.name}`, async () => {
    await checkSeeds(seedsFrom(FIRST_SEED, byTier(5, 20, 200)), { incident });
  });

for (const incident of Object.values<Incident>(SENTINEL_INCIDENTS))
  test(`two servers and their Sentinels have one master after ${incident.name}`, async () => {
    for (const sentinels of [1, 2, 3])
      await checkSeeds(seedsFrom(FIRST_SEED + 1_000 * sentinels, byTier(4, 15, 300)), {
        ...{ incident, sentinels, size: 2, writeEveryMs: 300 },
      });
  });

const PLAIN = {
  ...{ hasNames: false, hasSign: false, hasCount: false, replicasMin: 0, isCache: false },
  ...{ size: 3, writeEveryMs: 300 },
};

/** Checks one incident in one kind of deployment, and that the seeds have reached it. */
async function checkIncident(incident: Incident, focus: Focus): Promise<void> {
  const events = await checkSeeds(seedsFrom(FIRST_SEED, byTier(2, 3, 100)), { ...PLAIN, ...focus, incident });
  assert.ok(events.has(incident.name), incident.name);
}

/** The deployments of test/support/deployments/shapes.ts. */
const DEPLOYMENTS: Record<string, Focus> = {
  'the Compose file': { hasSign: true, hasCount: true },
  'three Sentinels': { hasNames: true, hasSign: true, sentinels: 3 },
  'a StatefulSet': { hasNames: true, replicasMin: 1 },
  'only replicaof': {},
};

for (const [name, focus] of Object.entries(DEPLOYMENTS))
  test(`a deployment with ${name} needs no command after a kill, a partition, a lost volume or a recreation`, async () => {
    for (const incident of [KILLED_PRIMARY, ISOLATED_LEADER, INCIDENTS.lostVolume, INCIDENTS.recreation])
      await checkIncident(incident, focus);
  });

test('an empty primary with only masterauth or an announced address waits for its replicas', async () => {
  for (const sign of [{ hasSign: true }, { hasNames: true }])
    await checkIncident(INCIDENTS.emptyPrimary, sign);
});

test('a cache with min-replicas-to-write heals itself when servers return empty', () =>
  checkIncident(INCIDENTS.lostCache, { isCache: true, replicasMin: 1 }));

test('a primary stays available without its only replica', () => checkIncident(KILLED_REPLICA, { size: 2 }));

test('one of two voters gives the data back to the other, which returns empty', () =>
  checkIncident(EMPTY_SECOND_VOTER, { size: 2, replicasMin: 1 }));

test('a replica that keeps changing its address counts once for KVRAFT_REPLICAS', async () => {
  const focus = {
    incident: INCIDENTS.movingReplica,
    hasCount: true,
    hasNames: false,
    size: 3,
    writeEveryMs: 300,
  };
  await checkSeeds(seedsFrom(FIRST_SEED, 10), focus);
});

test('one of two voters that returns from an older copy names a command that works', async () => {
  await checkSeeds(seedsFrom(FIRST_SEED, 20), { incident: INCIDENTS.olderCopy, size: 2, replicasMin: 1 });
});

test('a voter or a spare joins again from a copy that precedes its first start', async () => {
  await checkSeeds(seedsFrom(FIRST_SEED, 12), { incident: COPY_BEFORE_FIRST_START, size: 4 });
});

test('a joining server that the leader cannot reach keeps its id', async () => {
  await checkSeeds(seedsFrom(FIRST_SEED, 8), { incident: ONE_WAY_FIREWALL, size: 3 });
});

test("an empty primary does not join another deployment that has got its inviter's address", async () => {
  await checkSeeds(seedsFrom(FIRST_SEED, 6), { incident: REUSED_INVITER, size: 3, hasNames: false });
});

test('a power loss at any step of a load leaves a volume that starts', async () => {
  await checkSeeds(seedsFrom(FIRST_SEED, 40), { incident: INCIDENTS.load, size: 2 });
});

for (const sabotage of sabotages)
  test(`a planted bug is found: ${sabotage.name}`, async (t) => {
    const seed = await findBug(sabotage);
    assert.ok(seed !== null, 'the simulation did not find the bug');
    t.diagnostic(`seed ${seed}`);
    await checkSeeds([seed], sabotage.focus);
  });
