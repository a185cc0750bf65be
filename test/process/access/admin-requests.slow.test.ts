import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { connect } from '#dist/client/index.js';
import { askAdmin } from '#dist/replication/net/admin-client.js';
import { services } from '#dist/server/protocols/etcd/wire/services.js';
import type { adminRequests } from '#dist/server/admin/requests.js';
import type { ServerStatus } from '#dist/server/status/status.js';
import { Program } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { executableOf, ProcessCluster, until } from '../../support/processes.ts';

const ROOT = join(import.meta.dirname, '..', '..', '..', '..');

let cluster: ProcessCluster;
let http: string;
let etcd: string;
let servers: string;
/** `reader` can read `a/`, and `manager` manages it. */
const tokens = { anonymous: '', reader: '', manager: '', root: '' };
type User = keyof typeof tokens;

before(async () => {
  const [HttpPort, EtcdPort] = await freePorts(2);
  const settings = { publicMetrics: true, auditLog: { file: 'audit.log' } };
  cluster = await ProcessCluster.create(1, settings, () => ({ HttpPort, EtcdPort }));
  cluster.startAll();
  await cluster.leader();
  [http, etcd] = [`http://127.0.0.1:${HttpPort}`, `http://127.0.0.1:${EtcdPort}`];
  servers = `127.0.0.1:${cluster.address(0).ClientPort}`;
  await using db = await connect({ servers });
  await db.access.setRole('reader', { read: ['a/'] });
  await db.access.setRole('manager', { manage: ['a/'] });
  for (const user of ['reader', 'manager', 'root'] as const) {
    await db.access.setUser(user, { roles: [user === 'root' ? 'admin' : user] });
    tokens[user] = (await db.access.createToken(user)).token;
  }
  for (const prefix of ['a/team/', 'b/team/']) await db.quotas.set(prefix, { keys: 5, bytes: 1_000 });
  await using root = await connect({ servers, token: tokens.root });
  await root.access.enable();
});
after(() => cluster[Symbol.asyncDispose]());

async function send(user: User, url: string, body?: object): Promise<{ status: number; text: string }> {
  const token = url.startsWith(etcd) ? tokens[user] : `Bearer ${tokens[user]}`;
  const response = await fetch(url, {
    headers: { 'Content-Type': 'application/json', ...(user !== 'anonymous' && { Authorization: token }) },
    ...(body && { method: 'POST', body: JSON.stringify(body) }),
  });
  return { status: response.status, text: await response.text() };
}

const atLogPort = (request: unknown): Promise<unknown> =>
  askAdmin({ host: '127.0.0.1', port: cluster.address(0).LogPort, timeoutMs: 20_000 }, request);

const expected = async (): Promise<number[]> =>
  ((await atLogPort({ ask: 'status' })) as ServerStatus).places?.flatMap(({ id, at }) => (at ? [] : [id])) ??
  [];

test('every etcd cluster and maintenance method needs a login, and all but three an administrator', async () => {
  const methods = { ...services['etcdserverpb.Cluster'], ...services['etcdserverpb.Maintenance'] };
  const calls: { name: string; path: string; body: object }[] = Object.entries(methods).flatMap(
    ([name, { paths }]) => paths.slice(0, 1).map((path) => ({ name, path, body: {} })),
  );
  calls.push({ name: 'disarm', path: '/v3/maintenance/alarm', body: { action: 'DEACTIVATE' } });
  const open: string[] = [];
  for (const { name, path, body } of calls) {
    const { text } = await send('anonymous', etcd + path, body);
    if (name === 'Downgrade') assert.match(text, /"code":(5|12)\b/);
    else assert.match(text, /user name is empty/, name);
    const asManager = await send('manager', etcd + path, body);
    if (name !== 'Downgrade' && !asManager.text.includes('permission denied')) {
      assert.equal(asManager.status, 200, name);
      open.push(name);
    }
  }
  assert.deepEqual(open.sort(), ['Alarm', 'MemberList', 'Status']);
});

test('metrics show the quotas that the same user can list, on both ports', async () => {
  for (const user of Object.keys(tokens) as User[]) {
    let listed: string[] = [];
    if (user !== 'anonymous') {
      await using db = await connect({ servers, token: tokens[user] });
      listed = (await db.quotas.list()).map(({ prefix }) => String(prefix));
      assert.deepEqual(listed, user === 'root' ? ['a/team/', 'b/team/'] : ['a/team/']);
    }
    for (const port of [http, etcd]) {
      const { status, text } = await send(user, `${port}/metrics`);
      assert.equal(status, 200);
      assert.deepEqual([...new Set(text.match(/\w\/team\//g))], listed, `${user} at ${port}`);
    }
  }
});

test('only administrators see the state hash', async () => {
  const hasHash = (text: string): boolean => /"stateHash": ?"[0-9a-f]+"/.test(text);
  for (const user of ['manager', 'root'] as const) {
    for (const path of ['/status', '/v1/cluster'])
      assert.equal(hasHash((await send(user, http + path)).text), user === 'root', `${user} ${path}`);
    const env = { KVRAFT_TOKEN: tokens[user] };
    const args = ['status', '--json', '--servers', servers];
    const { stdout } = await new Program(executableOf(ROOT), args, { env }).ended();
    assert.match(stdout, /stateHash/);
    assert.equal(hasHash(stdout), user === 'root', `kvraft status as ${user}`);
  }
});

test('HTTP and etcd validate, plan and audit member changes in the same way', async () => {
  const overHttp = (body: object) => send('root', `${http}/v1/cluster/members`, body);
  const add = (url: string) => send('root', `${etcd}/v3/cluster/member/add`, { peerURLs: [url] });
  assert.match((await overHttp({ change: 'add', id: 1, host: 'a b' })).text, /valid host name/);
  assert.match((await add('http://127.0.0.2:99999')).text, /valid host name and ports/);
  const samePorts = { change: 'add', id: 1, host: '127.0.0.2', clientPort: 7000, logPort: 7000 };
  assert.match((await overHttp(samePorts)).text, /is specified twice/);
  assert.deepEqual(await expected(), []);

  const ports = await freePorts(2);
  const ids: string[] = [];
  const urls = ports.map((port, at) => `http://127.0.0.${at + 2}:${port}`);
  for (const url of urls) ids.push(JSON.parse((await add(url)).text).member.ID);
  assert.deepEqual(ids, ['2', '3']);
  for (const url of urls) assert.match((await add(url)).text, /Peer URLs already exists/);
  assert.deepEqual(await expected(), [1, 2]);
  assert.equal((await send('root', `${etcd}/v3/cluster/member/remove`, { ID: '2' })).status, 200);
  assert.equal(
    (await send('manager', `${http}/v1/cluster/members`, { change: 'remove', id: 2 })).status,
    403,
  );
  assert.equal((await overHttp({ change: 'remove', id: 2 })).status, 200);
  assert.deepEqual(await expected(), []);

  const removals = await until('the removals are recorded', async () => {
    const lines = readFileSync(join(cluster.folder, 'audit.log'), 'utf8').split('\n');
    const found = lines.filter((line) => /(remove|forget)-server/.test(line));
    return found.length >= 3 && found.map((line) => JSON.parse(line) as Record<string, unknown>);
  });
  assert.deepEqual(
    removals.map(({ user, protocol, target, allowed }) => [user, protocol, target, allowed]),
    [
      ['root', 'etcd', '1', true],
      ['manager', 'http', '2', false],
      ['root', 'http', '2', true],
    ],
  );
});

type Rows = typeof adminRequests;
type PeerRequestName = { [N in keyof Rows]: Rows[N]['needs'] extends 'secret' ? N : never }[keyof Rows];

const [logPort] = await freePorts(1);
const place = { host: '127.0.0.1', logPort, clients: ['kvraft:2'] };

/** A valid request of each kind, none of which changes anything. The type forces an example for every new kind. */
const examples: Record<PeerRequestName, object> = {
  serving: {},
  administrators: {},
  survey: {},
  adopt: { users: [] },
  'admin-token': { user: '', id: '', hash: '', keeps: true },
  'finish-upgrade': {},
  'count-copies': { index: 1, count: 0, waitMs: 0 },
  'change-members': { change: { kind: 'add', server: 0, place, copy: false } },
  remove: { server: 99 },
  join: { server: 99 },
  'redis-settings': {},
  'redis-digests': {},
  'redis-succeed': {},
  detach: { isDryRun: true },
  standing: {},
  settle: { conflict: 'another', loadsFiles: false },
  'redis-write-back': { isAppendOnly: false, choices: [] },
  survivor: {},
  verify: { restart: false },
  recover: { clusterId: 'another' },
  'skip-entry': { clusterId: 'another', isTrial: true },
  rebuild: { clusterId: 'another' },
  'discard-log': { index: 0 },
  process: {},
  'redis-clients': { action: 'list', ids: [] },
  slow: {},
  top: { seconds: 60, sort: 'rate', limit: 9 },
  'slow-log': { limit: 9 },
  'command-feed': {},
  'key-reads': { hashes: 'AAAAAA==' },
  series: {},
  integrity: {},
  disk: {},
  'seal-history': {},
  reclaim: { name: 'a', oldest: 0 },
  presence: { keys: ['a'], leases: [1], sessions: [1] },
  clients: { after: 0, limit: 9 },
};

const isStatus = (response: unknown): boolean => 'stateHash' in Object(response);

/** Copies of a value in which one field, at any depth, is replaced. */
function* mutations(value: unknown, junk: unknown): Iterable<unknown> {
  if (typeof value !== 'object' || value === null) return;
  for (const [name, field] of Object.entries(value)) {
    for (const other of [junk, ...mutations(field, junk)])
      yield Object.assign(structuredClone(value), { [name]: other });
  }
}

test('a malformed request at the LogPort gets the status, like an unknown one', async () => {
  const nested = Array.from({ length: 20 }).reduce<object>((inner) => ({ inner }), {});
  const junk = [null, 0.5, Number.NaN, 2 ** 60, nested, [[]], Buffer.alloc(1), Array(20_000).fill(0)];
  for (const request of [...junk, 'status', { ask: '__proto__' }, { ask: 'cluster-change' }])
    assert.ok(isStatus(await atLogPort(request)));
  for (const [ask, example] of Object.entries(examples)) {
    const response = await atLogPort({ ask, ...example, addedByNewerRelease: 1 });
    assert.ok(response !== null && !isStatus(response), ask);
    for (const value of junk) {
      for (const fields of mutations(example, value))
        assert.ok(isStatus(await atLogPort({ ask, ...(fields as object) })), JSON.stringify(fields));
    }
  }
});

test('only a valid address is written to the log, without unknown fields', async () => {
  const add = (change: object) =>
    atLogPort({ ask: 'change-members', change: { kind: 'add', server: 5, copy: false, place, ...change } });
  const invalid = [{ host: '' }, { host: 'a b' }, { logPort: 0 }, { clients: [] }, { clients: ['8000'] }];
  for (const fields of [...invalid, { clients: ['kvraft:99999'] }, { clients: Array(65).fill('rpc:3') }])
    assert.ok(isStatus(await add({ place: { ...place, ...fields } })), JSON.stringify(fields));
  for (const fields of [{ server: -1 }, { server: 65_536 }, { kind: 'x' }])
    assert.ok(isStatus(await add(fields)), JSON.stringify(fields));

  assert.deepEqual(await add({ place: { ...place, extra: 'x' } }), { state: 'begun' });
  const added = await until('the pending server is listed', async () =>
    (await cluster.status(0))?.places?.find(({ id }) => id === 5),
  );
  assert.deepEqual(added.to, place);
});
