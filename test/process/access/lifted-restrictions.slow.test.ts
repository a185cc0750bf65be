/** Removes rules and roles of generated users through every route that can, and compares what the users can run before and after. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Redis } from 'ioredis';
import type { Grants } from '#dist/api/access-change.js';
import { createPrng } from '#dist/base/prng.js';
import { connect, type Client } from '#dist/client/index.js';
import { grpc, type EtcdConnection } from '../../support/policy/etcd.ts';
import { drawRole } from '../../support/policy/generated-roles.ts';
import { http, type HttpConnection } from '../../support/policy/http.ts';
import { PolicyServer } from '../../support/policy/server.ts';

const SEEDS = 20;
const AREAS = { prefixes: ['redis/0/data/', 'redis/'], names: ['data/', 'd'] };
/** Each needs more than a login, which is all that a user without roles has. */
const PROBES = [
  'get data/1',
  'set data/1 v',
  'del data/1',
  'hlen data/1',
  'publish data/1 m',
  'flushall',
  'eval s 1 data/1',
];
const REFUSAL = /would add permissions.*--lift-restrictions/;

let server: PolicyServer;
let client: Client;
let redis: Redis;
let web: HttpConnection;
let etcd: EtcdConnection;

before(async () => {
  server = await PolicyServer.start();
  const { ports, login } = server;
  client = await connect({ servers: `127.0.0.1:${ports.ClientPort}`, token: login.secret });
  redis = new Redis({
    host: '127.0.0.1',
    port: ports.RedisPort,
    username: login.user,
    password: login.secret,
  });
  web = await http.connect(ports, login);
  etcd = await grpc.connect(ports, login);
});
after(async () => {
  redis.disconnect();
  web[Symbol.dispose]();
  etcd[Symbol.dispose]();
  await client.close();
  await server[Symbol.asyncDispose]();
});

async function allowedFor(user: string): Promise<Set<string>> {
  const replies = await Promise.all(
    PROBES.map((probe) => redis.call('ACL', 'DRYRUN', user, ...probe.split(' '))),
  );
  return new Set(PROBES.filter((_probe, at) => replies[at] === 'OK'));
}

type Removal =
  | { readonly op: 'set-role'; readonly role: string; readonly grants: Grants }
  | { readonly op: 'remove-role'; readonly role: string }
  | { readonly op: 'set-user'; readonly role: string; readonly roles: readonly string[] };

function* removalsFrom(roles: ReadonlyMap<string, Grants>): Generator<Removal> {
  for (const [role, grants] of roles) {
    yield { op: 'remove-role', role };
    yield { op: 'set-user', role, roles: [...roles.keys()].filter((other) => other !== role) };
    const { deny = [], rules = [] } = grants;
    const without = (more: Partial<Grants>): Removal => ({
      op: 'set-role',
      role,
      grants: { ...grants, ...more },
    });
    if (deny.length > 0) yield without({ deny: deny.slice(1) });
    if (rules.length > 0) yield without({ rules: rules.filter((rule) => !/^[+-]/.test(rule)) });
    for (const at of rules.keys()) if (at < 5) yield without({ rules: rules.toSpliced(at, 1) });
  }
}

/** Resolves with the error message, an empty string for success, or null if the route has no such request. */
type Route = (removal: Removal, liftRestrictions: boolean) => Promise<string | null>;

const routes: Readonly<Record<string, Route>> = {
  'the typed client'(removal, liftRestrictions) {
    const { access } = client;
    const sent =
      removal.op === 'set-role'
        ? access.setRole(removal.role, { ...removal.grants, liftRestrictions })
        : removal.op === 'set-user'
          ? access.setUser('ada', { roles: removal.roles, liftRestrictions })
          : access.removeRole(removal.role, { liftRestrictions });
    return sent.then(() => '', String);
  },
  async HTTP(removal, liftRestrictions) {
    const { op, role } = removal;
    const fields =
      op === 'set-user'
        ? { user: 'ada', roles: removal.roles }
        : { role, ...(op === 'set-role' && removal.grants) };
    const { status, body } = await web.exchange('POST', '/v1/access', { op, ...fields, liftRestrictions });
    return status === 200 ? '' : body;
  },
  async etcd({ op, role }, liftRestrictions) {
    if (op === 'set-role' || liftRestrictions) return null;
    const { verdict, text } = await (op === 'set-user'
      ? etcd.call('UserRevokeRole', { name: 'ada', role })
      : etcd.call('RoleDelete', { role }));
    return verdict === 'ok' ? '' : text;
  },
};

for (const [name, send] of Object.entries(routes))
  test(`no removal through ${name} adds a permission without consent`, async () => {
    const counts = { accepted: 0, widening: 0 };
    for (let seed = 1; seed <= SEEDS; seed++) {
      const prng = createPrng(seed);
      const roles = new Map(['a', 'b'].map((role) => [role, drawRole(prng, AREAS)]));
      const reset = async (): Promise<void> => {
        for (const [role, grants] of roles)
          await client.access.setRole(role, { ...grants, liftRestrictions: true });
        await client.access.setUser('ada', { roles: [...roles.keys()], liftRestrictions: true });
      };
      for (const removal of removalsFrom(roles)) {
        await reset();
        const context = JSON.stringify({ seed, roles: [...roles], removal });
        const allowed = await allowedFor('ada');
        const gained = async (): Promise<string[]> => [...(await allowedFor('ada')).difference(allowed)];
        const failure = await send(removal, false);
        assert.deepEqual(await gained(), [], context);
        if (failure === '') counts.accepted++;
        if (failure === '' || failure === null) continue;
        assert.match(failure, REFUSAL, context);
        const consented = (await send(removal, true)) ?? (await routes['HTTP']!(removal, true));
        assert.equal(consented, '', context);
        if ((await gained()).length > 0) counts.widening++;
      }
    }
    assert.ok(counts.widening >= 10 && counts.accepted >= 10, JSON.stringify(counts));
  });

test('concurrent changes cannot lift a restriction together', async () => {
  await using stack = new AsyncDisposableStack();
  const names = ['first', 'second', 'third', 'fourth'];
  for (const role of names) await client.access.setRole(role, { write: ['redis/'], deny: ['flushall'] });
  await client.access.setUser('eve', { roles: names });
  const connections = await Promise.all(
    names.map(async () => stack.use(await http.connect(server.ports, server.login))),
  );
  const replies = await Promise.all(
    connections.map((each, at) =>
      each.exchange('POST', '/v1/access', { op: 'set-role', role: names[at], write: ['redis/'] }),
    ),
  );
  assert.deepEqual(
    replies.map(({ status }) => status).sort((a, b) => a - b),
    [200, 200, 200, 400],
  );
  assert.ok(!(await allowedFor('eve')).has('flushall'));
});

test('ACL SETUSER grants as in Redis, and a rule with a minus sign adds nothing for any holder of the role', async () => {
  const names = ['@all', '@read', '@write', '@dangerous', 'get', 'set', 'select', 'flushall', 'eval'];
  const prng = createPrng(1);
  const drawName = (): string => names[prng.below(names.length)] as string;
  await redis.call('ACL', 'SETUSER', 'bob', 'on');
  await client.access.setRole('keys', { write: ['redis/'] });
  await client.access.setUser('sharing', { roles: ['redis-acl/bob', 'keys'] });
  for (let round = 0; round < 60; round++) {
    const rules = Array.from({ length: 4 }, () => (prng.chance(0.7) ? '+' : '-') + drawName());
    await redis.call('ACL', 'SETUSER', 'bob', 'reset', '~data/*', ...rules);
    const allowed = await Promise.all(['bob', 'sharing'].map(allowedFor));
    const rule = `-${drawName()}`;
    await redis.call('ACL', 'SETUSER', 'bob', rule);
    for (const [at, now] of (await Promise.all(['bob', 'sharing'].map(allowedFor))).entries())
      assert.ok(now.isSubsetOf(allowed[at]!), `${rules.join(' ')}, and then ${rule}`);
  }
  await redis.call('ACL', 'SETUSER', 'bob', '+@all', '-get');
  await redis.call('ACL', 'SETUSER', 'bob', '+@all');
  assert.ok((await allowedFor('bob')).has('get data/1'));
});

test('the audit log records the consent, and a dry run changes nothing', async () => {
  await client.access.setRole('audited', { write: ['redis/'], deny: ['flushall'] });
  await client.access.setUser('joe', { roles: ['audited'] });
  const change = { op: 'set-role', role: 'audited', write: ['redis/'], liftRestrictions: true };
  const { body } = await web.exchange('POST', '/v1/access', { ...change, dryRun: true });
  assert.deepEqual(JSON.parse(body), {
    lifted: ['the role "audited" would no longer keep the user "joe" from running flushall'],
  });
  assert.ok(!(await allowedFor('joe')).has('flushall'));
  await web.exchange('POST', '/v1/access', change);
  const lines = (await server.audit()).filter(({ target }) => target === 'audited');
  assert.deepEqual(
    lines.map((line) => JSON.stringify(line).includes('"liftRestrictions":true')),
    [false, true],
  );
});
