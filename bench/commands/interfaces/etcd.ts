import { EtcdClient } from '#dist/migration/etcd/etcd-client.js';
import { services } from '#dist/server/protocols/etcd/wire/services.js';
import { entriesOf, LIST, suite } from './suite.ts';

const KV = 'etcdserverpb.KV';
const LEASE = 'etcdserverpb.Lease';
const LOCK = 'v3lockpb.Lock';
const ELECTION = 'v3electionpb.Election';
const LISTED_RANGE = { key: LIST, range_end: 'list0' };

type Client = EtcdClient & AsyncDisposable & { readonly lease: bigint };

async function lockAndUnlock(client: Client, name: string): Promise<void> {
  const { key } = await client.ask(LOCK, 'Lock', { name, lease: client.lease });
  await client.ask(LOCK, 'Unlock', { key });
}

export const etcd = suite({
  ...{ port: 'EtcdPort', original: 'etcd' },
  async open(port, own): Promise<Client> {
    const endpoints = [`http://127.0.0.1:${port}`];
    const client = new EtcdClient({ endpoints, tls: {}, login: null, timeoutMs: 120_000 });
    for (const [key, value] of entriesOf(own)) await client.ask(KV, 'Put', { key, value });
    const { ID } = await client.ask(LEASE, 'LeaseGrant', { TTL: 86_400 });
    const close = async (): Promise<void> => {
      await client.ask(LEASE, 'LeaseRevoke', { ID });
      client.close();
    };
    return Object.assign(client, { lease: ID, [Symbol.asyncDispose]: close });
  },
  cycles: {
    Range: (client, { key }) => client.ask(KV, 'Range', { key }),
    'Range of 20 keys': (client) => client.ask(KV, 'Range', LISTED_RANGE),
    'Range that counts': (client) => client.ask(KV, 'Range', { ...LISTED_RANGE, count_only: true }),
    'RangeStream of 20 keys': (client) => client.ask(KV, 'RangeStream', LISTED_RANGE),
    Put: (client, { key, value }) => client.ask(KV, 'Put', { key, value }),
    async 'Put; DeleteRange'(client, { fresh: key, value }) {
      await client.ask(KV, 'Put', { key, value });
      await client.ask(KV, 'DeleteRange', { key, range_end: `${key}z` });
    },
    Txn: (client, { key, value }) =>
      client.ask(KV, 'Txn', {
        compare: [{ key, result: 'GREATER', target: 'VERSION', version: 0 }],
        success: [{ request_put: { key, value } }, { request_range: { key } }],
      }),
    async 'Watch; Put'(client, { key, value }) {
      const call = await client.open('etcdserverpb.Watch', 'Watch');
      call.send({ create_request: { key } });
      for await (const { created, events } of call.responses()) {
        if (created) await client.ask(KV, 'Put', { key, value });
        if (events.length > 0) return;
      }
    },
    async 'LeaseGrant; Put; LeaseRevoke'(client, { fresh: key, value }) {
      const { ID } = await client.ask(LEASE, 'LeaseGrant', { TTL: 600 });
      await client.ask(KV, 'Put', { key, value, lease: ID });
      await client.ask(LEASE, 'LeaseRevoke', { ID });
    },
    LeaseKeepAlive: (client) => client.ask(LEASE, 'LeaseKeepAlive', { ID: client.lease }),
    LeaseTimeToLive: (client) => client.ask(LEASE, 'LeaseTimeToLive', { ID: client.lease, keys: true }),
    LeaseLeases: (client) => client.ask(LEASE, 'LeaseLeases', {}),
    'Lock; Unlock': (client, { fresh }) => lockAndUnlock(client, fresh),
    'Lock that all want; Unlock': (client) => lockAndUnlock(client, 'lock'),
    async 'Campaign; Proclaim; Leader; Observe; Resign'(client, { fresh: name, value }) {
      const { leader } = await client.ask(ELECTION, 'Campaign', { name, value, lease: client.lease });
      await client.ask(ELECTION, 'Proclaim', { leader, value });
      for (const method of ['Leader', 'Observe'] as const) await client.ask(ELECTION, method, { name });
      await client.ask(ELECTION, 'Resign', { leader });
    },
    MemberList: (client) => client.ask('etcdserverpb.Cluster', 'MemberList', {}),
    Status: (client) => client.ask('etcdserverpb.Maintenance', 'Status', {}),
    Alarm: (client) => client.ask('etcdserverpb.Maintenance', 'Alarm', {}),
    AuthStatus: (client) => client.ask('etcdserverpb.Auth', 'AuthStatus', {}),
    Check: (client) => client.ask('grpc.health.v1.Health', 'Check', {}),
  },
  operations: () => Object.values(services).flatMap((methods) => Object.keys(methods)),
  untimed: {
    'fails if another client was first': /^Compact$/,
    'needs users': /^Authenticate$/,
    'is for operators':
      /^(Member(Add|Remove|Update|Promote)|Defragment|Hash|HashKV|Snapshot|MoveLeader|Downgrade|Auth(En|Dis)able|(User|Role)\w+)$/,
  },
});
