import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sample } from '#test/support/full.js';
import { checkSeeds, seedsFrom } from '#test/support/verification/joiner/checks.js';
import { FIRST_START } from '#test/support/verification/joiner/incidents.js';
import { Operator } from '#test/support/verification/joiner/operator.js';
import { SENTINEL_INCIDENTS } from '#test/support/verification/joiner/sentinel-incidents.js';
import { simulate } from '#test/support/verification/joiner/simulation.js';
import { World } from '#test/support/verification/joiner/world.js';
import { recordReplacement } from './member-record.ts';

const SETTINGS = { hasNames: true, hasSign: false, hasCount: false, replicasMin: 0, isCache: false };

test('whatever an operator does, no server gives up an acknowledged write, and the advice ends in one cluster', async () => {
  await checkSeeds(seedsFrom(1, sample(8)));
});

test('one of two servers continues alone with the grant of its Sentinels', async () => {
  await checkSeeds(seedsFrom(1, sample(4)), { incident: SENTINEL_INCIDENTS.split, size: 2, sentinels: 3 });
});

test('a seed determines the run', async () => {
  assert.deepEqual(await simulate(2), await simulate(2));
});

test('a primary that is still joining judges a copied dump at once, and not at a later start', async () => {
  const world = new World(1);
  const operator = new Operator(world, world.deploy('a', SETTINGS, 3));
  const primary = operator.containers[0]!;
  await operator.runRedis(primary);
  await operator.startAll(10);
  await world.pass(8_000);
  await operator.halt(primary);
  primary.volume.updateMember({ stage: 'waiting', follows: { host: 'a-1', port: 6379 } });
  world.start(primary);
  assert.ok(await world.until(() => primary.volume.member.stage === 'joining', 10_000, 10));
  await operator.copyDump(primary, primary);
  world.start(primary);
  await world.pass(5_000);
  const { messages } = primary;
  await operator.halt(primary);
  world.start(primary);
  await world.pass(5_000);
  assert.equal(primary.messages, messages);
});

test('after a crash has undone a load, the cluster no longer counts as replaced', async () => {
  const world = new World(1);
  const operator = new Operator(world, world.deploy('a', SETTINGS, 2));
  const primary = operator.containers[0]!;
  await FIRST_START.run(operator);
  assert.ok(await world.until(() => primary.volume.member.stage === 'member', 10_000));
  await operator.halt(primary);
  recordReplacement(primary.volume);
  assert.equal(primary.volume.member.replaces.length, 1);
  world.start(primary);
  await world.pass(2_000);
  assert.deepEqual(primary.volume.member.replaces, []);
});

test('an invited primary keeps its own address when it restarts to join', async () => {
  const world = new World(1);
  const operator = new Operator(world, world.deploy('a', { ...SETTINGS, hasNames: false }, 3));
  const primary = operator.containers[0]!;
  await FIRST_START.run(operator);
  assert.ok(await world.until(() => primary.run?.server.local().electorates[0]?.length === 3, 20_000));
  assert.ok(await world.acknowledges([primary]));
  await world.pass(1_000);
  await operator.wipe(primary);
  world.start(primary);
  assert.ok(await world.until(() => primary.volume.member.stage === 'waiting', 10_000, 1));
  assert.equal(primary.volume.member.host, primary.ip);
});

test('no replica reports its primary as unreachable once that has returned', async () => {
  for (const seed of seedsFrom(1, 6)) {
    const world = new World(seed);
    const operator = new Operator(world, world.deploy('a', SETTINGS, 2));
    const [primary, replica] = [operator.containers[0]!, operator.containers[1]!];
    await FIRST_START.run(operator);
    await world.pass(10_000);
    await operator.halt(primary);
    assert.ok(await world.until(() => replica.host!.logger.current.length > 0, 20_000));
    await world.pass(300 * seed);
    world.start(primary);
    await world.pass(10_000);
    assert.deepEqual(replica.host!.logger.current, [], `seed ${seed}`);
  }
});
