import assert from 'node:assert/strict';
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { VIEW_SERVER_IDS_FROM } from '#dist/replication/replica/members/view-server-ids.js';
import { ProcessCluster, until } from '../../support/processes.ts';

const GENERATION = 65_536;

test('a monitor that lost its log exits, and votes again after a rebuild', async () => {
  await using cluster = await ProcessCluster.create({ size: 2, monitors: 3 });
  await cluster.launch();
  const { id: leading } = await cluster.monitors.inSync();
  const [lost = 0, third = 0] = cluster.monitors.ids.filter((id) => id !== leading);
  // Two monitors are a quorum, so this one may still be starting.
  await until('the monitor has data to lose', async () =>
    Boolean((await cluster.monitors.status(lost))?.clusterId),
  );
  await cluster.monitors.kill(lost);
  rmSync(join(cluster.folder, 'data', `monitor-${lost}`, 'log'), { recursive: true });
  const refusal = await cluster.monitors.startWith(lost).ended();
  assert.equal(refusal.code, 3);
  assert.match(refusal.stderr, /log is missing or empty: .* rebuild/);

  cluster.monitors.startWith(lost, '--rebuild');
  await until('the rebuilt monitor has replaced its previous incarnation', async () =>
    [leading, third].some((id) => cluster.monitors.logOf(id).includes('a server has joined')),
  );
  const member = GENERATION + VIEW_SERVER_IDS_FROM + lost;
  assert.ok((await cluster.monitors.status(leading))?.members.includes(member));

  // The rebuilt monitor is now needed for a quorum.
  await cluster.monitors.kill(third);
  const { primary, backup, view } = await until('a monitor leads', () => cluster.monitors.service());
  assert.ok(primary !== null && backup !== null);
  await cluster.kill('SIGKILL', primary);
  await until('the backup leads', async () => {
    const service = await cluster.monitors.service();
    return service?.primary === backup && service.view > view && service.acknowledged;
  });
  // Pings must also reach the new incarnation, because it can become the leader.
  await cluster.monitors.kill(leading);
  cluster.monitors.start(third);
  cluster.start(primary);
  await cluster.monitors.inSync();
});

test('rebuilding the only monitor fails and leaves its data intact', async () => {
  await using cluster = await ProcessCluster.create({ size: 2, monitors: 1 });
  await cluster.launch();
  const { view } = await cluster.monitors.inSync();
  await cluster.monitors.kill(0);
  const { code, stderr } = await cluster.monitors.startWith(0, '--rebuild').ended();
  assert.equal(code, 2);
  assert.match(stderr, /cannot rebuild the only monitor/);
  assert.ok(existsSync(join(cluster.folder, 'data', 'monitor-0', 'log')));
  cluster.monitors.start(0);
  await cluster.monitors.inSync((status) => status.view === view);
});
