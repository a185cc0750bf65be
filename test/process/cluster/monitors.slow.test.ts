import assert from 'node:assert/strict';
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { VIEW_SERVER_IDS_FROM } from '#dist/replication/replica/members/view-server-ids.js';
import { PrimaryBackupCluster } from '../../support/primary-backup.ts';
import { until } from '../../support/processes.ts';

const GENERATION = 65_536;

test('a monitor that lost its log exits, and votes again after a rebuild', async () => {
  await using cluster = await PrimaryBackupCluster.create(2, 3);
  const { servers } = cluster;
  await cluster.startAll();
  const { id: leading } = await cluster.inSync();
  const [lost = 0, third = 0] = cluster.monitors.map(({ Id }) => Id).filter((id) => id !== leading);
  // Two monitors are a quorum, so this one may still be starting.
  await until('the monitor has data to lose', async () =>
    Boolean((await cluster.monitorStatus(lost))?.clusterId),
  );
  await cluster.killMonitors(lost);
  rmSync(join(servers.folder, 'data', `monitor-${lost}`, 'log'), { recursive: true });
  const refusal = await cluster.startMonitor(lost).ended();
  assert.equal(refusal.code, 3);
  assert.match(refusal.stderr, /log is missing or empty: .* rebuild/);

  cluster.startMonitor(lost, '--rebuild');
  await until('the rebuilt monitor has replaced its previous incarnation', async () =>
    [leading, third].some((id) => cluster.logOf(id).includes('a server has joined')),
  );
  const member = GENERATION + VIEW_SERVER_IDS_FROM + lost;
  assert.ok((await cluster.monitorStatus(leading))?.members.includes(member));

  // The rebuilt monitor is now needed for a quorum.
  await cluster.killMonitors(third);
  const { primary, backup, view } = await until('a monitor leads', () => cluster.service());
  assert.ok(primary !== null && backup !== null);
  await servers.kill('SIGKILL', primary);
  await until('the backup leads', async () => {
    const service = await cluster.service();
    return service?.primary === backup && service.view > view && service.acknowledged;
  });
  // Pings must also reach the new incarnation, because it can become the leader.
  await cluster.killMonitors(leading);
  cluster.startMonitor(third);
  servers.start(primary);
  await cluster.inSync();
});

test('rebuilding the only monitor fails and leaves its data intact', async () => {
  await using cluster = await PrimaryBackupCluster.create(2, 1);
  await cluster.startAll();
  const { view } = await cluster.inSync();
  await cluster.killMonitors(0);
  const { code, stderr } = await cluster.startMonitor(0, '--rebuild').ended();
  assert.equal(code, 2);
  assert.match(stderr, /cannot rebuild the only monitor/);
  assert.ok(existsSync(join(cluster.servers.folder, 'data', 'monitor-0', 'log')));
  cluster.startMonitor(0);
  await cluster.inSync((status) => status.view === view);
});
