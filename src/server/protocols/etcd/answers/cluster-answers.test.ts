import assert from 'node:assert/strict';
import { test } from 'node:test';
import { backendOf, LoneMember, openStore, put, serve } from '#test/support/server/protocols/etcd/etcd.js';
import { clusterAnswers } from './cluster-answers.ts';
import { maintenanceAnswers } from './maintenance-answers.ts';

const CLUSTER = 'etcdserverpb.Cluster';
const MAINTENANCE = 'etcdserverpb.Maintenance';

async function open(t: Parameters<typeof serve>[0], store = openStore()) {
  const cluster = new LoneMember();
  const backend = { ...backendOf(store), cluster };
  const answers = { [CLUSTER]: clusterAnswers(backend), [MAINTENANCE]: maintenanceAnswers(backend) };
  return { client: await serve(t, answers, store), store, cluster };
}

test('members are listed, and member requests become kvraft membership changes', async (t) => {
  const { client, cluster } = await open(t);
  const { members } = await client.ask(CLUSTER, 'MemberList', { linearizable: true });
  assert.deepEqual(members, [
    {
      ...{ ID: 1, name: 'server-0', isLearner: false },
      ...{ peerURLs: ['http://127.0.0.1:2380'], clientURLs: ['http://127.0.0.1:2379'] },
    },
  ]);
  const added = await client.ask(CLUSTER, 'MemberAdd', { peerURLs: ['http://kv-1:9000'], isLearner: true });
  assert.deepEqual([added.member?.ID, added.members.length], [2, 2]);
  await client.ask(CLUSTER, 'MemberUpdate', { ID: 1, peerURLs: ['http://kv-2:9001'] });
  await client.ask(CLUSTER, 'MemberRemove', { ID: 1 });
  await client.ask(MAINTENANCE, 'MoveLeader', { targetID: 1 });
  const clients = ['kvraft:8000', 'etcd:2379'];
  assert.deepEqual(cluster.changes, [
    { kind: 'add', server: 1, place: { host: 'kv-1', logPort: 9_000, clients }, copy: true },
    { kind: 'move', server: 0, place: { host: 'kv-2', logPort: 9_001, clients } },
    { kind: 'remove', server: 0 },
    { kind: 'transfer', server: 0 },
  ]);
});

test('a new member gets an id and client ports that no configured server has, unless it replaces that server', async (t) => {
  const { client, cluster } = await open(t);
  const at = { host: 'kv-1', logPort: 7, clients: ['etcd:8'] };
  cluster.removed.push({ id: 1, at });
  const add = (url: string) => client.ask(CLUSTER, 'MemberAdd', { peerURLs: [url] });
  await add('http://kv-1:7');
  await add('http://127.0.0.1:22380');
  await assert.rejects(add('http://127.0.0.1:65000'), /given member URLs are invalid/);
  const place = { host: '127.0.0.1', logPort: 22_380, clients: ['kvraft:28000', 'etcd:22379'] };
  assert.deepEqual(cluster.changes, [
    { kind: 'add', server: 1, place: at, copy: false },
    { kind: 'add', server: 2, place, copy: false },
  ]);
});

test("a new member's client ports avoid the peer ports on its host, including its own", async (t) => {
  const { client, cluster } = await open(t);
  cluster.places.push({ id: 1, at: { host: 'kv-1', logPort: 8_000, clients: [] } });
  for (const url of ['http://kv-1:2390', 'http://kv-2:2379'])
    await client.ask(CLUSTER, 'MemberAdd', { peerURLs: [url] });
  assert.deepEqual(
    cluster.changes.map((change) => change.kind === 'add' && change.place.clients),
    [
      ['kvraft:8010', 'etcd:2389'],
      ['kvraft:7999', 'etcd:2378'],
    ],
  );
});

test('a member that has not started is listed without a name, and its address is taken', async (t) => {
  const { client, cluster } = await open(t);
  cluster.places.push({ id: 1, at: null, to: { host: 'kv-1', logPort: 1, clients: ['etcd:2'] }, copy: true });
  const member = { ID: 2, name: '', peerURLs: ['http://kv-1:1'], clientURLs: [], isLearner: true };
  assert.deepEqual((await client.ask(CLUSTER, 'MemberList', {})).members[1], member);
  const { peerURLs } = member;
  await assert.rejects(client.ask(CLUSTER, 'MemberAdd', { peerURLs }), /Peer URLs already exists/);
  await assert.rejects(client.ask(CLUSTER, 'MemberUpdate', { ID: 1, peerURLs }), /Peer URLs already exists/);
  const moved = { ID: 2, peerURLs: ['http://kv-2:1'] };
  assert.deepEqual((await client.ask(CLUSTER, 'MemberUpdate', moved)).members[1], { ...member, ...moved });
});

test("an invalid membership change is refused with etcd's error text", async (t) => {
  const { client, cluster } = await open(t);
  const refusals = [
    [client.ask(CLUSTER, 'MemberRemove', { ID: 9 }), '5: etcdserver: member not found'],
    [client.ask(CLUSTER, 'MemberPromote', { ID: 9 }), '5: etcdserver: member not found'],
    [client.ask(CLUSTER, 'MemberPromote', { ID: 1 }), '9: etcdserver: can only promote a learner member'],
    [
      client.ask(CLUSTER, 'MemberAdd', { peerURLs: ['nothing'] }),
      '3: etcdserver: given member URLs are invalid',
    ],
    [
      client.ask(CLUSTER, 'MemberAdd', { peerURLs: ['http://127.0.0.1:2380'] }),
      '9: etcdserver: Peer URLs already exists',
    ],
    [client.ask(MAINTENANCE, 'MoveLeader', { targetID: 9 }), '9: etcdserver: bad leader transferee'],
  ] as const;
  await Promise.all(refusals.map(([asked, message]) => assert.rejects(asked, { message })));
  assert.deepEqual(cluster.changes, []);
});

test('the status reports the leader, the log indexes and a full disk', async (t) => {
  const { client, cluster } = await open(t);
  const { header, version, ...status } = await client.ask(MAINTENANCE, 'Status', {});
  assert.match(version, /^3\.5\.\d+$/);
  assert.equal(header?.member_id, 1);
  assert.deepEqual(status, {
    ...{ dbSize: 4_096, dbSizeInUse: 1_024, leader: 1, raftIndex: 7, raftTerm: 2, raftAppliedIndex: 7 },
    ...{ errors: [], isLearner: false, storageVersion: '3.5.0', dbSizeQuota: 0, kvraft_request_bytes_max: 0 },
    downgradeInfo: { enabled: false, targetVersion: '' },
  });
  assert.deepEqual((await client.ask(MAINTENANCE, 'Alarm', {})).alarms, []);
  cluster.refusal = 'the disk is full';
  assert.deepEqual((await client.ask(MAINTENANCE, 'Status', {})).errors, [
    'the disk is full',
    'memberID:1 alarm:NOSPACE ',
  ]);
  assert.deepEqual((await client.ask(MAINTENANCE, 'Alarm', {})).alarms, [{ memberID: 1, alarm: 'NOSPACE' }]);
  const alarm = { memberID: 1, alarm: 'NOSPACE' } as const;
  assert.deepEqual((await client.ask(MAINTENANCE, 'Alarm', { ...alarm, action: 'DEACTIVATE' })).alarms, []);
});

test('HashKV depends on the contents of the keys', async (t) => {
  const { client, store } = await open(t);
  const hash = async (): Promise<number> => (await client.ask(MAINTENANCE, 'HashKV', {})).hash;
  const whole = async (): Promise<number> => (await client.ask(MAINTENANCE, 'Hash', {})).hash;
  const seen = [await hash()];
  const wholes = [await whole()];
  for (let at = 0; at < 3; at++) {
    await put(store, `key ${at}`, 'x');
    seen.push(await hash());
    wholes.push(await whole());
  }
  assert.equal(new Set(seen).size, 4);
  assert.equal(new Set(wholes).size, 4);
  assert.equal(await hash(), seen.at(-1));
  assert.equal(
    (await client.ask(MAINTENANCE, 'HashKV', { revision: 3 })).hash,
    seen[2],
    'the hash at an earlier revision',
  );
  const first = await client.ask(MAINTENANCE, 'HashKV', { revision: 1 });
  assert.deepEqual([first.hash, first.compact_revision], [seen[0], -1], 'the empty store, never compacted');
  await assert.rejects(client.ask(MAINTENANCE, 'HashKV', { revision: 1_000 }), /11: .*future revision/);
  await client.ask(MAINTENANCE, 'Defragment', {});
});
