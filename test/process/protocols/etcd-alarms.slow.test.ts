import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { openTls } from '#dist/common/tls/open-tls.js';
import { Authority } from '../../support/common/tls/authority.ts';
import { kvraft } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { PrimaryBackupCluster } from '../../support/primary-backup.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { bytesOf, EtcdClient } from '../../support/server/protocols/etcd/etcd.ts';

const AUTH = 'etcdserverpb.Auth';
const KV = 'etcdserverpb.KV';
const MAINTENANCE = 'etcdserverpb.Maintenance';
const key = bytesOf('k');

/** Enables authentication, and returns the metadata of root. */
async function logInAsRoot(client: EtcdClient): Promise<{ token: string }> {
  const root = { name: 'root', password: 'secret' };
  await client.ask(AUTH, 'UserAdd', root);
  await client.ask(AUTH, 'UserGrantRole', { user: 'root', role: 'root' });
  await client.ask(AUTH, 'AuthEnable', {});
  return { token: (await client.ask(AUTH, 'Authenticate', root)).token };
}

/** Waits for the leader or the primary. */
async function leaderOf(cluster: ProcessCluster): Promise<number> {
  const { id } = await until('a running server leads', async () => {
    const statuses = await Promise.all(cluster.running.map((id) => cluster.status(id)));
    return statuses.find((status) => status !== null && status.leaderId === status.id);
  });
  return id;
}

for (const engine of ['raft', 'primary-backup']) {
  test(`${engine}: with users and TLS, alarms apply on every server and outlast the leader`, async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'kvraft-alarms-'));
    t.after(() => rmSync(folder, { recursive: true }));
    const tls = await (await Authority.create(folder)).issue('server', { hosts: ['127.0.0.1'] });
    const ports = await freePorts(3);
    const config = { tls, etcdMemberPrefix: 'store' };
    const portOf = (id: number): object => ({ EtcdPort: ports[id] });
    await using started = await (engine === 'raft'
      ? ProcessCluster.create(3, config, portOf)
      : PrimaryBackupCluster.create(2, 1, portOf, config));
    const cluster = started instanceof ProcessCluster ? started : started.servers;
    cluster.tls = await openTls(tls);
    await started.startAll();
    await cluster.up();
    const leaderId = await leaderOf(cluster);
    const [leader, other] = [leaderId, leaderId === 0 ? 1 : 0].map(
      (id) => new EtcdClient(ports[id]!, readFileSync(tls.ca)),
    ) as [EtcdClient, EtcdClient];
    t.after(() => [leader, other].forEach((client) => client.close()));

    const { members } = await leader.ask('etcdserverpb.Cluster', 'MemberList', {});
    assert.deepEqual(
      members.map(({ name }) => name),
      cluster.ids.map((id) => `store${id}`),
    );
    const alarms = [0, members[0]!.ID].map((memberID) => ({ memberID, alarm: 'NOSPACE' as const }));
    for (const alarm of alarms)
      assert.deepEqual((await leader.ask(MAINTENANCE, 'Alarm', { action: 'ACTIVATE', ...alarm })).alarms, [
        alarm,
      ]);
    assert.deepEqual((await other.ask(MAINTENANCE, 'Alarm', {})).alarms, alarms);
    assert.match((await kvraft('status', '--config', cluster.configFile)).stdout, /the etcd alarm NOSPACE/);

    const root = await logInAsRoot(other);
    await cluster.kill('SIGKILL', leaderId);
    await leaderOf(cluster);
    for (const alarm of alarms) {
      const disarm = { action: 'DEACTIVATE', ...alarm } as const;
      await assert.rejects(other.ask(MAINTENANCE, 'Alarm', disarm), /user name is empty/);
      await assert.rejects(other.ask(KV, 'Put', { key }, root), /database space exceeded/);
      assert.deepEqual((await other.ask(MAINTENANCE, 'Alarm', disarm, root)).alarms, [alarm]);
    }
    await other.ask(KV, 'Put', { key }, root);
    assert.equal((await other.ask(KV, 'RangeStream', { key }, root)).range_response?.count, 1);
  });
}
