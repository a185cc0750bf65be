import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { createPrng } from '#dist/base/prng.js';
import { soak } from '../../support/full.ts';
import { writePastTheLog } from '../../support/past-the-log.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { RELIABLE } from '../../support/proxy.ts';
import { ProxiedNetwork } from '../../support/scenarios/proxied-network.ts';
import { Workload } from '../../support/workload.ts';

const MIB = 1024 * 1024;
const ROUNDS = soak ? 2 : 1;

test('a follower that was down during log compaction catches up from a snapshot under load', async () => {
  await using cluster = await ProcessCluster.create(3, { logBytesMax: MIB });
  cluster.startAll();
  const leader = await cluster.leader();
  const follower = cluster.ids.find((id) => id !== leader) ?? 0;
  await using workload = new Workload(cluster, { writers: 2, readers: 1 });
  for (let round = 0; round < ROUNDS; round++) {
    await cluster.kill('SIGKILL', follower);
    await writePastTheLog(cluster, leader, round);
    cluster.logs.delete(follower);
    cluster.start(follower);
    await until('the follower has installed a snapshot', async () =>
      cluster.logs.get(follower)?.includes('installed a snapshot'),
    );
    const goal = (await cluster.status(leader))?.commitIndex ?? 0;
    await until(
      'the follower has caught up',
      async () => ((await cluster.status(follower))?.lastApplied ?? 0) >= goal,
    );
  }
  await workload.stop();
  await workload.verify(follower);
  assert.deepEqual(workload.violations, []);
  const { keys } = await cluster.converged();
  assert.equal(keys, ROUNDS * 150 + 2);
});

test('a rebuilt server catches up with one snapshot over a link of twice the write rate', async (t) => {
  const [valueBytes, writesPerSecond, values] = [100_000, 10, 200];
  // The transfer takes as long as writing ten times this much log.
  await using cluster = await ProcessCluster.create(3, { logBytesMax: MIB });
  const network = await ProxiedNetwork.between(cluster, createPrng(1));
  t.after(() => network.close());
  cluster.startAll();
  const leader = await cluster.leader();
  const rebuilt = (leader + 1) % 3;
  const client = await cluster.client(leader);
  const write = async (key: string): Promise<void> =>
    assert.match(await client.set(key, randomBytes(valueBytes / 2).toString('hex')), /^OK/);
  for (let key = 0; key < values; key++) await write(`key-${key}`);
  await cluster.converged();
  await cluster.kill('SIGKILL', rebuilt);
  const bytesPerSecond = 2 * valueBytes * writesPerSecond;
  network.link(leader, rebuilt).faults = { ...RELIABLE, bytesPerSecond };
  cluster.logs.delete(leader);
  cluster.startRebuild(rebuilt);

  const catchingUp = { isOver: false };
  const keepWriting = async (): Promise<void> => {
    while (!catchingUp.isOver) await Promise.all([write('load'), sleep(1_000 / writesPerSecond)]);
  };
  const hasCaughtUp = async (): Promise<boolean> => {
    const goal = (await cluster.status(leader))?.commitIndex ?? Infinity;
    return ((await cluster.status(rebuilt))?.lastApplied ?? 0) >= goal;
  };
  await Promise.all([
    keepWriting(),
    until('the server has caught up', hasCaughtUp, 180_000).finally(() => (catchingUp.isOver = true)),
  ]);
  client.close();
  assert.equal(cluster.logs.get(leader)?.match(/sending a snapshot/g)?.length, 1);
  assert.equal((await cluster.converged()).keys, values + 1);
});

test('the log on disk stays bounded under load', async () => {
  await using cluster = await ProcessCluster.create(1, { logBytesMax: MIB });
  cluster.startAll();
  await cluster.leader();
  for (let round = 0; round < 3; round++) await writePastTheLog(cluster, 0, round);
  const status = await until('the log is compacted', async () => {
    const row = await cluster.status(0);
    return row !== null && row.logBytes < 4 * MIB ? row : null;
  });
  assert.ok(status.walBytesOnDisk <= 3 * 64 * MIB, `${status.walBytesOnDisk} bytes of log on disk`);
});
