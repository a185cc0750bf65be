import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ProcessCluster, until } from '../../support/processes.ts';
import { Workload } from '../../support/workload.ts';

const MIB = 1024 * 1024;

test('a server that lost its data is refused, and rejoins with --rebuild under load', async () => {
  await using cluster = await ProcessCluster.create(3, { logBytesMax: MIB });
  const { id: leader } = await cluster.launch();
  const lost = cluster.ids.find((id) => id !== leader) ?? 0;
  await using workload = new Workload(cluster, { writers: 2, readers: 1 });
  await cluster.kill('SIGKILL', lost);
  cluster.wipe(`server-${lost}`);
  cluster.start(lost);
  await until('the server logs why it was refused', async () =>
    cluster.logs.get(lost)?.includes('different data directory than the one its cluster knows'),
  );
  await cluster.kill('SIGTERM', lost);

  for (const round of [1, 2]) {
    cluster.startRebuild(lost);
    const member = 65_536 * round + lost;
    await until('the rebuilt server has replaced its previous incarnation as a voter', async () => {
      const status = await cluster.status(leader);
      // The server that leads at the time logs this, and the leader can change.
      const swaps = [...cluster.logs.values()].join('').split('a server has joined').length;
      return status?.members.includes(member) && swaps > round && status.learners.length === 0;
    });
    await cluster.kill('SIGKILL', lost);
  }
  cluster.start(lost);
  await cluster.up();
  await cluster.kill('SIGKILL', leader);
  const goal = workload.writesAcknowledged + 50;
  await until('the rebuilt server forms a quorum', async () => workload.writesAcknowledged >= goal);
  cluster.start(leader);
  await workload.stop();
  await cluster.settled();
  for (const id of cluster.ids) await workload.verify(id);
  assert.deepEqual(workload.violations, []);
  await cluster.converged();
});

test('a rebuild gives up and keeps the data if a member that the quorum needs stays silent', async () => {
  await using cluster = await ProcessCluster.create(3);
  await cluster.launch();
  await cluster.kill('SIGKILL', 0);
  cluster.signal('SIGSTOP', 1);
  cluster.startRebuild(0);
  assert.equal(await cluster.exitOf(0), 4);
  assert.match(cluster.logs.get(0) ?? '', /the other members have no quorum/);
  assert.ok(!existsSync(join(cluster.folder, 'data', 'server-0', 'replaced-1')));
});

test('a rebuild fails with an explanation when no other server is running', async () => {
  await using cluster = await ProcessCluster.create(3);
  cluster.startRebuild(0);
  assert.equal(await cluster.exitOf(0), 4);
  assert.match(cluster.logs.get(0) ?? '', /no other member with data is responding; start the others first/);
});
