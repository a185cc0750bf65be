import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { kvraft } from '../../support/command.ts';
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
    const layout = engine === 'raft' ? { size: 3 } : { size: 2, monitors: 1 };
    await using cluster = await ProcessCluster.create(
      { ...layout, tls: true, ports: ['EtcdPort'] },
      { etcdMemberPrefix: 'store' },
    );
    const ports = cluster.ports('EtcdPort');
    const { id: leaderId } = await cluster.launch();
    const [leader, other] = [leaderId, leaderId === 0 ? 1 : 0].map(
      (id) => new EtcdClient(ports[id]!, readFileSync(cluster.ca)),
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
