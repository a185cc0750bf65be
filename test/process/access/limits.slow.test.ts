/** The general limits in docs/configuration.md. The policy matrix tests those of keys, values and etcd requests. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, before, test } from 'node:test';
import { limits } from '#dist/common/limits.js';
import { connect, type Client } from '#dist/client/index.js';
import type { AccessChange, RangeGrant } from '#dist/api/access-change.js';
import type { Op } from '#dist/api/ops.js';
import type { Reply } from '../../support/policy/entry.ts';
import { bytes, etcdJson, grpc, type EtcdConnection } from '../../support/policy/etcd.ts';
import { http, type HttpConnection } from '../../support/policy/http.ts';
import { rpc, setOp } from '../../support/policy/rpc.ts';
import { newToken, PolicyServer, setPassword, setRole } from '../../support/policy/server.ts';

const KIB = 1_024;
const MIB = KIB * KIB;

/** The numbers in each row of the two tables. */
const documented: Readonly<Record<string, readonly number[]>> = {
  'servers in a cluster': [limits.serversMax],
  'typed clients at a time': [limits.sessionsMax],
  'watches and lock waiters of a server': [limits.watchesMax],
  'watches and lock waiters of a typed client': [limits.rpcWatchesMax],
  leases: [limits.leasesMax],
  'length of a key': [limits.keyBytesMax, limits.keyBytesConfigurableMax],
  'length of a value': [limits.valueBytesMax, limits.valueBytesCeiling],
  users: [limits.usersMax],
  roles: [limits.rolesMax],
  quotas: [limits.quotasMax],
  'roles of a user': [limits.userRolesMax],
  'tokens of a user, including logins': [limits.userTokensMax],
  'prefixes of a role': [limits.rolePrefixesMax],
  'etcd key ranges of a role': [limits.roleRangesMax],
  'size of a role, as JSON': [limits.accessChangeBytesMax],
  'prefix of a role or quota': [limits.prefixBytesMax],
  'name of a user or role': [limits.nameCharsMax],
  'operations of an RPC batch': [limits.rpcBatchOpsMax, limits.rpcBatchValueOpsMax],
  'keys of an RPC read': [limits.rpcReadKeysMax],
  'operations of an HTTP batch': [limits.httpBatchOpsMax],
  'prefixes of an HTTP change stream': [limits.httpWatchPrefixesMax],
  'other JSON bodies in HTTP': [limits.httpJsonBytesMax],
  'etcd request': [limits.etcdRequestBytesMax],
  JSON: [limits.jsonDepthMax, limits.decodedValuesMax],
  MessagePack: [limits.msgpackDepthMax, limits.decodedValuesMax],
  'Protocol Buffers': [limits.protobufDepthMax, limits.protobufItemsMax],
  'etcd transaction': [limits.transactionDepthMax, limits.transactionOpsMax],
};

const numbersIn = (text: string): number[] =>
  [...text.matchAll(/(\d+(?:,\d{3})*(?:\.\d+)?)(?: (KiB|MiB))?/g)].map(
    ([, digits = '', unit]) =>
      Number(digits.replaceAll(',', '')) * (unit === 'KiB' ? KIB : unit === 'MiB' ? MIB : 1),
  );

test('docs/configuration.md agrees with the table of limits', () => {
  const manual = readFileSync(new URL('../../../../docs/configuration.md', import.meta.url), 'utf8');
  const general = manual.slice(manual.indexOf('### General limits'), manual.indexOf('### Redis limits'));
  const rows = [...general.matchAll(/^\| (.+?) +\|(.*\d.*)/gm)];
  assert.deepEqual(
    Object.fromEntries(rows.map(([, name, values = '']) => [name, numbersIn(values)])),
    documented,
  );
});

let server: PolicyServer;
let db: Client;
let web: HttpConnection;
let etcds: EtcdConnection[];

before(async () => {
  server = await PolicyServer.start();
  const { ports, login } = server;
  db = await connect({ servers: `127.0.0.1:${ports.ClientPort}`, token: login.secret });
  web = await http.connect(ports, login);
  etcds = [await grpc.connect(ports, login), await etcdJson.connect(ports, login)];
});
after(async () => {
  for (const connection of [web, ...etcds]) connection[Symbol.dispose]();
  await db.close();
  await server[Symbol.asyncDispose]();
});

const times = <T>(length: number, make: (at: number) => T): T[] =>
  Array.from({ length }, (_, at) => make(at));
const names = (count: number, prefix: string): string[] => times(count, (at) => `${prefix}${at}`);

async function assertOk(reply: Promise<Reply>): Promise<void> {
  const { verdict, text } = await reply;
  assert.equal(verdict, 'ok', text.slice(0, 300));
}

/** Asserts that the error has the code, and that it states the limit unless `limit` is null. */
async function assertRefused(reply: Promise<Reply>, code: string, limit: number | null): Promise<void> {
  const { text } = await reply;
  assert.ok(
    text.includes(code) && (limit === null || numbersIn(text).includes(limit)),
    `${code}, ${limit}: ${text.slice(0, 300)}`,
  );
}

const typed = (call: Promise<unknown>): Promise<Reply> =>
  call.then(
    () => ({ verdict: 'ok', text: '' }),
    ({ code, message }: { code: string; message: string }) => ({
      verdict: 'other',
      text: `${code} ${message}`,
    }),
  );

const INVALID = 'INVALID_ARGUMENT';
const ETCD_INVALID = 'code 3:';
const ETCD_EXHAUSTED = 'code 8:';

async function assertEtcdRefuses(
  method: string,
  request: object,
  limit: number | null,
  code = ETCD_INVALID,
): Promise<void> {
  for (const etcd of etcds) await assertRefused(etcd.call(method, request), code, limit);
}

test('the prefixes per role are limited', async () => {
  const max = limits.rolePrefixesMax;
  const full = names(max, 'p/');
  await db.access.setRole('wide', { read: full, write: full, manage: full });
  for (const right of ['read', 'write', 'manage'])
    await assertRefused(typed(db.access.setRole('wide', { [right]: [...full, 'q/'] })), INVALID, max);
  await db.access.setRole('wide', { read: full });
  await assertEtcdRefuses(
    'RoleGrantPermission',
    { name: 'wide', perm: { key: bytes('q/'), range_end: bytes('q0') } },
    max,
  );
});

test('the key ranges per role are limited', async () => {
  const ranges = names(limits.roleRangesMax, 'k').map((start): RangeGrant => ({
    right: 'read',
    start,
    end: `${start}\0`,
  }));
  await server.root.change(setRole('wide', { ranges }));
  await assertEtcdRefuses(
    'RoleGrantPermission',
    { name: 'wide', perm: { key: bytes('q') } },
    limits.roleRangesMax,
  );
});

test('the sizes of a role and of a prefix are limited', async () => {
  const max = limits.prefixBytesMax;
  await db.access.setRole('wide', { read: ['p'.repeat(max)] });
  await assertRefused(typed(db.access.setRole('wide', { read: ['p'.repeat(max + 1)] })), INVALID, max);
  await assertRefused(typed(db.quotas.set('p'.repeat(max + 1), { keys: 1 })), INVALID, max);
  await assertEtcdRefuses(
    'RoleGrantPermission',
    { name: 'wide', perm: { key: bytes('p'.repeat(max + 1)) } },
    max,
  );
  // JSON escapes each of these control bytes as six characters.
  const read = times(limits.rolePrefixesMax, (at) => Buffer.alloc(max - at, 1));
  await assertRefused(typed(db.access.setRole('wide', { read })), INVALID, limits.accessChangeBytesMax);
});

test('the length of user and role names is limited', async () => {
  const max = limits.nameCharsMax;
  const name = 'n'.repeat(max + 1);
  await db.access.setUser(name.slice(1));
  await assertRefused(typed(db.access.setUser(name)), INVALID, max);
  await assertRefused(typed(db.access.setRole(name, {})), INVALID, max);
  for (const method of ['UserAdd', 'RoleAdd']) await assertEtcdRefuses(method, { name }, max);
});

test('the roles per user are limited', async () => {
  const max = limits.userRolesMax;
  const roles = names(max, 'own-');
  await server.root.change(...roles.map((role) => setRole(role, {})));
  await db.access.setUser('busy', { roles });
  await assertRefused(typed(db.access.setUser('busy', { roles: [...roles, 'admin'] })), INVALID, max);
  await assertEtcdRefuses('UserGrantRole', { user: 'busy', role: 'admin' }, max);
});

test('the tokens per user are limited', async () => {
  const max = limits.userTokensMax;
  await server.root.change(setPassword('many', 'password'), ...times(max, () => newToken('many').change));
  await assertRefused(typed(db.access.createToken('many')), 'TOO_LARGE', max);
  await assertRefused(
    web.send('POST', '/v1/login', { user: 'many', password: 'password' }),
    'TOO_LARGE',
    max,
  );
  await assertEtcdRefuses('Authenticate', { name: 'many', password: 'password' }, max, ETCD_EXHAUSTED);
});

test('the operations and keys per RPC request are limited', async () => {
  const { root } = server;
  const cases: readonly (readonly [number, (count: number) => Promise<Reply>])[] = [
    [limits.rpcBatchOpsMax, (count) => root.batch(times(count, () => setOp('k', '')))],
    [
      limits.rpcBatchValueOpsMax,
      (count) => root.batch(times(count, (): Op => ({ op: 'touch', key: 'k', ttlMs: 0 }))),
    ],
    [limits.rpcReadKeysMax, (count) => root.send({ type: 'get', stale: false, keys: names(count, 'k') })],
  ];
  for (const [max, send] of cases) {
    await assertOk(send(max));
    await assertRefused(send(max + 1), INVALID, max);
  }
});

test('the waiting requests per RPC connection are limited', async () => {
  await server.root.apply([setOp('lock', '')]);
  using connection = await rpc.connect(server.ports, server.login);
  const replies = times(limits.rpcWatchesMax + 1, () => connection.send({ type: 'turn', key: 'lock' }));
  await assertRefused(Promise.race(replies), 'OVERLOADED', limits.rpcWatchesMax);
  for (let id = connection.id - limits.rpcWatchesMax; id < connection.id; id++) connection.cancel(id);
  for (const reply of replies.slice(0, -1)) await assertRefused(reply, 'ABORTED', null);
});

test('the watches and lock waiters per server are limited', async () => {
  const max = limits.watchesMax;
  const turn = { type: 'turn', key: 'lock' } as const;
  await server.root.apply([setOp('lock', '')]);
  const connections = await Promise.all(
    times(max / limits.rpcWatchesMax, () => rpc.connect(server.ports, server.login)),
  );
  const waiting = connections.flatMap((connection) =>
    times(limits.rpcWatchesMax, () => connection.send(turn)),
  );
  let refused = 0;
  for (const reply of waiting) void reply.then(() => refused++);
  try {
    // A read completes after the lock waiters of its connection, so all waiters are registered once these reads return.
    await Promise.all(
      connections.map((connection) => connection.send({ type: 'get', stale: false, keys: ['lock'] })),
    );
    assert.equal(refused, 0);
    await assertRefused(server.root.send(turn), 'OVERLOADED', max);
    await assertRefused(server.root.send({ type: 'watch', prefix: '', from: 1 }), 'OVERLOADED', max);
    await assertRefused(web.send('GET', '/v1/changes'), 'OVERLOADED', max);
    await assertRefused(web.send('POST', '/v1/locks/lock', { ttl: '1h', wait: '1h' }), 'OVERLOADED', max);
    await assertEtcdRefuses('Watch', { create_request: { key: bytes('lock') } }, max, '"canceled":true');
  } finally {
    for (const connection of connections) connection[Symbol.dispose]();
  }
});

test('the batch size, watch prefixes and body size of an HTTP request are limited', async () => {
  const [written] = await server.root.apply([setOp('p0', '')]);
  const batch = (count: number) =>
    web.send('POST', '/v1/batch', { operations: names(count, 'b').map((key) => ({ op: 'delete', key })) });
  const stream = (count: number) =>
    web.send(
      'GET',
      `/v1/changes?from=${written?.version}&${names(count, 'prefix=p').join('&')}`,
      undefined,
      /"key"/,
    );
  const body = (size: number) =>
    web.send('POST', `/v1/locks/${size}`, {
      ttl: '1h',
      value: 'v'.repeat(size - '{"ttl":"1h","value":""}'.length),
    });
  for (const [max, send, code] of [
    [limits.httpBatchOpsMax, batch, INVALID],
    [limits.httpWatchPrefixesMax, stream, INVALID],
    [limits.httpJsonBytesMax, body, 'TOO_LARGE'],
  ] as const) {
    await assertOk(send(max));
    await assertRefused(send(max + 1), code, max);
  }
});

test('the operations and nesting depth of an etcd transaction are limited', async () => {
  const wide = (count: number) => ({ success: times(count, () => ({ request_range: { key: bytes('k') } })) });
  const deep = (levels: number): object =>
    levels === 1 ? {} : { success: [{ request_txn: deep(levels - 1) }] };
  for (const etcd of etcds) {
    await assertOk(etcd.call('Txn', wide(limits.transactionOpsMax)));
    await assertOk(etcd.call('Txn', deep(limits.transactionDepthMax)));
  }
  await assertEtcdRefuses(
    'Txn',
    wide(limits.transactionOpsMax + 1),
    null,
    'too many operations in txn request',
  );
  await assertEtcdRefuses('Txn', deep(limits.transactionDepthMax + 1), limits.transactionDepthMax);
});

test('the users, roles and quotas per cluster are limited', async () => {
  const { users, roles } = await db.access.list();
  const ownRoles = roles.filter(({ name }) => name !== 'admin');
  await server.root.change(
    ...names(limits.usersMax - users.length, 'user-').map((user): AccessChange => ({
      action: 'set-user',
      user,
    })),
    ...names(limits.rolesMax - ownRoles.length, 'role-').map((role) => setRole(role, {})),
    ...names(limits.quotasMax, 'quota/').map((prefix): AccessChange => ({
      action: 'set-quota',
      prefix,
      keys: 1,
    })),
  );
  await assertRefused(typed(db.access.setUser('more')), 'TOO_LARGE', limits.usersMax);
  await assertRefused(typed(db.access.setRole('more', {})), 'TOO_LARGE', limits.rolesMax);
  await assertRefused(typed(db.quotas.set('more/', { keys: 1 })), 'TOO_LARGE', limits.quotasMax);
  await assertEtcdRefuses('UserAdd', { name: 'more' }, limits.usersMax);
  await assertEtcdRefuses('RoleAdd', { name: 'more' }, limits.rolesMax);
});

test('the leases per cluster are limited', async () => {
  const max = limits.leasesMax;
  const { text } = await (etcds[0] as EtcdConnection).call('LeaseLeases', {});
  const existing = text.split('"ID"').length - 1;
  await server.root.apply(times(max - existing, () => ({ op: 'lease-grant', ttlMs: 3_600_000 })));
  await assertRefused(typed(db.lease()), 'OVERLOADED', max);
  for (const path of ['/v1/leases', '/v1/locks/more'])
    await assertRefused(web.send('POST', path, { ttl: '1h' }), 'OVERLOADED', max);
  await assertEtcdRefuses('LeaseGrant', { TTL: 60 }, null, ETCD_EXHAUSTED);
  await assertEtcdRefuses('Lock', { name: bytes('more') }, null, ETCD_EXHAUSTED);
});

test('the sessions per cluster are limited', async () => {
  // Only an idle session can be evicted, so all of them are registered at once.
  const replies = times(limits.sessionsMax + 1, () => server.root.send({ type: 'register' }));
  await assertRefused(replies.at(-1) as Promise<Reply>, 'OVERLOADED', limits.sessionsMax);
  await assertOk(replies[0] as Promise<Reply>);
});
