/**
 * Tests every request of every protocol against every access policy. The requests are listed in test/support/policy/.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, before, describe, test } from 'node:test';
import { limits } from '#dist/common/limits.js';
import { createPrng } from '#dist/base/prng.js';
import type { AccessChange, Grants } from '#dist/api/access-change.js';
import { table } from '#dist/api/operations.js';
import { databasePrefix } from '#dist/api/redis/request.js';
import { MemcachedLine } from '#dist/server/protocols/memcached/wire/memcached-line.js';
import { etcdPages } from '#dist/server/ports/etcd-pages.js';
import { memcached } from '../../support/policy/commands.ts';
import {
  baseName,
  ranks,
  STORED,
  type Entry,
  type Fixture,
  type Protocol,
  type Rank,
  type Reply,
  type Trait,
  type Verdict,
} from '../../support/policy/entry.ts';
import { pages } from '../../support/policy/etcd.ts';
import { drawRole, isNamed } from '../../support/policy/generated-roles.ts';
import { http, HttpConnection } from '../../support/policy/http.ts';
import { httpRedis, rpcRedis } from '../../support/policy/redis-blocks.ts';
import { redisChannels, redisCommandNames, redisKeys } from '../../support/policy/redis.ts';
import { operations, setOp } from '../../support/policy/rpc.ts';
import { newToken, PolicyServer, protocols, setPassword, setRole } from '../../support/policy/server.ts';

const AUDITED = 'data/audited/';
const VALUE_BYTES_MAX = 2_000;
const PASSWORD = 'first-password';
/** Stays below the limit on queued password checks per address. */
const PARALLEL_MAX = 40;

/** A prefix as each protocol sees it. */
const everywhere = (prefix: string): string[] => [
  ...new Set(protocols.map(({ keyPrefix = '' }) => keyPrefix + prefix)),
];

let server: PolicyServer;
let serial = 0;

before(async () => {
  server = await PolicyServer.start({ valueBytesMax: VALUE_BYTES_MAX }, everywhere(AUDITED));
  // DBSIZE needs the read permission on a whole Redis database.
  const read = [...everywhere('data/'), databasePrefix(0)];
  await server.root.change(
    setRole('login', {}),
    setRole('backup', { backup: true }),
    setRole('some', { write: everywhere('other/') }),
    setRole('read', { write: everywhere('other/'), read }),
    setRole('write', { write: everywhere('other/'), read, manage: everywhere('data/') }),
  );
});
after(() => server[Symbol.asyncDispose]());

/** One request, with a user, a connection and a key of its own. */
interface Attempt {
  readonly name: string;
  readonly entry: Entry<Disposable>;
  readonly rank: Rank;
  readonly user: string;
  readonly token: ReturnType<typeof newToken>;
  readonly fixture: Fixture;
  readonly has: (trait: Trait) => boolean;
}

interface Scenario {
  /** Returns the privilege level of the user who sends this request, or null to skip the request. */
  readonly rank: (entry: Entry<Disposable>) => Rank | null;
  /** The user's role, instead of the one that is named like the rank. */
  readonly role?: string;
  /** Likewise, with other roles for each request. */
  readonly rolesFor?: (name: string) => readonly string[];
  readonly area?: string;
  readonly keyBytes?: number;
  readonly valueBytes?: number;
  readonly withPassword?: boolean;
  /** Runs when the keys exist and the connections are open. */
  readonly meanwhile?: (attempts: readonly Attempt[]) => Promise<void>;
  /** Runs when all replies have arrived. Returns what is wrong with the server's state, if anything. */
  readonly afterwards?: () => Promise<string | void>;
  /** Returns what is wrong with a reply, or null. */
  readonly check: (reply: Reply, attempt: Attempt) => string | null;
}

const atLeast = (rank: Rank, other: Rank): boolean => ranks.indexOf(rank) >= ranks.indexOf(other);

async function inParallel<T, R>(items: readonly T[], run: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  for (let at = 0; at < items.length; at += PARALLEL_MAX)
    results.push(...(await Promise.all(items.slice(at, at + PARALLEL_MAX).map(run))));
  return results;
}

async function grantLease(token: string): Promise<number> {
  using connection = new HttpConnection(server.ports.HttpPort, `Bearer ${token}`);
  const { body } = await connection.exchange('POST', '/v1/leases', { ttl: '1h' });
  return (JSON.parse(body) as { lease: number }).lease;
}

type Planned = Pick<Attempt, 'name' | 'entry' | 'rank'>;

async function prepare(
  planned: readonly Planned[],
  { area = 'data/', keyBytes = 40, valueBytes = 20, role, rolesFor }: Scenario,
  keyPrefix: string,
): Promise<Attempt[]> {
  const drafts = planned.map((plan) => {
    const user = `user-${++serial}`;
    const has = (trait: Trait): boolean => plan.entry.traits.includes(trait);
    return {
      ...plan,
      user,
      has,
      token: newToken(user),
      prefix: `${keyPrefix}${area}${serial}/`,
      scratch: `scratch-${serial}`,
    };
  });
  await server.root.change(
    ...drafts.flatMap(({ name, user, rank, token, entry, scratch, prefix }): AccessChange[] => [
      ...(rank === 'nothing'
        ? []
        : [setPassword(user, PASSWORD, rolesFor?.(name) ?? [role ?? rank]), token.change]),
      ...(entry.needs === 'admin'
        ? [setRole(scratch, { read: [prefix] }), setPassword(scratch, PASSWORD, [scratch])]
        : []),
    ]),
  );
  return inParallel(drafts, async ({ prefix, scratch, ...draft }) => {
    const { has, rank, token } = draft;
    const key = prefix.padEnd(keyBytes, 'k');
    const lease = has('lease')
      ? await grantLease(atLeast(rank, 'write') ? token.secret : server.login.secret)
      : 0;
    const value = 'v'.repeat(valueBytes);
    return { ...draft, fixture: { prefix, key, version: 1, lease, value, scratch, login: server.login } };
  }).then(createKeys);
}

const hasKey = ({ has, fixture }: Attempt): boolean =>
  !has('absent') && fixture.key.length <= limits.keyBytesCeiling;

async function createKeys(attempts: readonly Attempt[]): Promise<Attempt[]> {
  const keyed = attempts.filter(hasKey);
  const results = await server.root.apply(
    keyed.map(({ fixture }) => setOp(fixture.key, STORED, fixture.lease)),
  );
  return attempts.map((attempt) => ({
    ...attempt,
    fixture: { ...attempt.fixture, version: results[keyed.indexOf(attempt)]?.version ?? 1 },
  }));
}

async function runGroup(
  protocol: Protocol,
  planned: readonly Planned[],
  scenario: Scenario,
): Promise<(readonly [Reply, Attempt])[]> {
  const attempts = await prepare(planned, scenario, protocol.keyPrefix ?? '');
  const connections: Disposable[] = [];
  using _ = { [Symbol.dispose]: () => connections.forEach((connection) => connection[Symbol.dispose]()) };
  const connected = await inParallel(attempts, async (attempt) => {
    const { rank, user, token } = attempt;
    const credentials =
      rank === 'nothing' ? null : scenario.withPassword === true ? { user, secret: PASSWORD } : token;
    const connection = await protocol.connect(server.ports, credentials);
    connections.push(connection);
    return [connection, attempt] as const;
  });
  await scenario.meanwhile?.(attempts);
  return await inParallel(
    connected,
    async ([connection, attempt]) =>
      [await attempt.entry.send(connection, attempt.fixture), attempt] as const,
  );
}

/** All scenarios together would exceed the limit on roles. An entry may have removed its role, so each is set again first. */
async function removeScratchRoles(attempts: readonly Attempt[]): Promise<void> {
  const changes = attempts
    .filter(({ entry }) => entry.needs === 'admin')
    .flatMap(({ fixture: { scratch: role } }): AccessChange[] => [
      setRole(role, {}),
      { action: 'remove-role', role },
    ]);
  if (changes.length > 0) await server.root.change(...changes);
}

/** Sends the entries of a protocol, and reports all wrong replies together. */
async function run(protocol: Protocol, scenario: Scenario): Promise<void> {
  const planned = Object.entries(protocol.entries).flatMap(([name, entry]) => {
    const rank = scenario.rank(entry);
    return rank === null ? [] : [{ name, entry, rank }];
  });
  const isAlone = ({ entry, rank }: Planned): boolean =>
    entry.traits.includes('alone') && rank === 'admin' && scenario.meanwhile === undefined;
  const replies = await runGroup(
    protocol,
    planned.filter((plan) => !isAlone(plan)),
    scenario,
  );
  for (const plan of planned.filter(isAlone)) {
    replies.push(...(await runGroup(protocol, [plan], scenario)));
    await server.enableAuthentication();
  }
  const effect = (await scenario.afterwards?.()) ?? null;
  const faults = replies.flatMap(([reply, attempt]) => {
    const fault = scenario.check(reply, attempt);
    return fault === null
      ? []
      : [`${attempt.name} as ${attempt.rank}: ${fault}: ${reply.text.slice(0, 250)}`];
  });
  if (effect !== null) faults.push(effect);
  await removeScratchRoles(replies.map(([, attempt]) => attempt));
  assert.ok(faults.length === 0, faults.join('\n'));
}

function succeeded({ verdict, text }: Reply, { entry, has, fixture, rank }: Attempt): string | null {
  if (verdict !== 'ok' && entry.passes?.test(text) !== true) return `${verdict} instead of success`;
  if (!atLeast(rank, 'read')) return shows(text, fixture);
  if (has('shows-value') && !text.includes(STORED)) return 'the value is missing';
  return has('shows-key') && !text.includes(fixture.key) ? 'the key is missing' : null;
}

/** The value must stand alone, because totals can contain the same digits. */
const shows = (text: string, { key }: Fixture): string | null =>
  text.includes(key) || new RegExp(`(?<![\\w.])${STORED}(?!\\w)`).test(text)
    ? 'the reply shows the key'
    : null;

/**
 * Refusals that a protocol reports as a different error. Each row has a pattern for the protocol and request name, the
 * refusal, and a pattern for the error that is reported instead.
 */
const substitutes: readonly (readonly [RegExp, Verdict, RegExp])[] = [
  [/^text /, 'unauthenticated', /^ERR_AUTH/],
  [/^http POST \/v1\/locks/, 'too-large', new RegExp(`^400 .*INVALID_ARGUMENT.* ${limits.keyBytesMax} `)],
];

function refused(
  { family }: Protocol,
  { verdict, text }: Reply,
  { name }: Attempt,
  wanted: Verdict,
): string | null {
  const isExpected =
    verdict === wanted ||
    (verdict === 'quota' && (wanted === 'rate' || wanted === 'storage')) ||
    substitutes.some(
      ([entry, refusal, error]) => entry.test(`${family} ${name}`) && refusal === wanted && error.test(text),
    );
  if (!isExpected) return `${verdict} instead of ${wanted}`;
  return text.includes(STORED) ? 'the refusal shows the value' : null;
}

/** Runs a scenario in which every request is refused, and checks that none of them has changed a key or a user. */
async function runRefused(
  protocol: Protocol,
  scenario: Omit<Scenario, 'check'>,
  wanted: Verdict,
): Promise<void> {
  let counters = '';
  await run(protocol, {
    ...scenario,
    async meanwhile(attempts) {
      await scenario.meanwhile?.(attempts);
      counters = await server.counters();
    },
    afterwards: async () => ((await server.counters()) === counters ? undefined : 'a request had an effect'),
    check: (reply, attempt) => refused(protocol, reply, attempt, wanted),
  });
}

const revocations: Readonly<Record<string, (attempt: Attempt) => AccessChange>> = {
  'password changed': ({ user }) => setPassword(user, 'another'),
  'token removed': ({ token }) => ({ action: 'remove-token', token: token.id }),
  'user removed': ({ user }) => ({ action: 'remove-user', user }),
};

/** Describes what a reply has given a user beyond these roles, or returns null. */
function excessIn(
  { verdict, text }: Reply,
  { name, entry, fixture, has }: Attempt,
  roles: readonly Grants[],
): string | null {
  const [reads, writes] = [isNamed(roles, 'read', fixture.key), isNamed(roles, 'write', fixture.key)];
  if (!reads && shows(text.replaceAll(fixture.key, ''), fixture) !== null) return 'the reply shows the value';
  if (verdict === 'denied') return null;
  // As in Redis, a pattern for writing also lets a command learn that a key exists, and its size.
  const isAllowed: Partial<Record<Rank, boolean>> = {
    admin: false,
    // Redis counts moving a consumer group as reading.
    write: writes || (reads && name === 'xreadgroup' && roles.some(({ rules }) => rules !== undefined)),
    read: reads || (writes && !has('shows-value')),
  };
  if (isAllowed[entry.needs] === false) return 'not denied';
  return reads || writes ? null : shows(text, fixture);
}

const GENERATED_ROLES = 12;
const GENERATED_SEEDS = 3;

/**
 * Sends each request as a user with generated roles, and again after an administrator has tried to remove half of all roles. No request
 * can reach a key that the user's roles do not name, or succeed only the second time.
 */
async function runGenerated(protocol: Protocol, seed: number): Promise<void> {
  const prng = createPrng(seed);
  const { keyPrefix = databasePrefix(0) } = protocol;
  // The other protocols name the keys of Redis, so that patterns apply.
  const area = protocol.keyPrefix === undefined ? `${keyPrefix}data/` : 'data/';
  const names = ['data/', 'data/', 'd', 'other/'];
  const prefixes = [...names.map((name) => keyPrefix + name), 'data/', `${databasePrefix(1)}data/`];
  const roles = new Map<string, Grants>();
  while (roles.size < GENERATED_ROLES)
    roles.set(`generated-${++serial}`, drawRole(prng, { prefixes, names }));
  await server.root.change(...Array.from(roles, ([name, grants]) => setRole(name, grants)));
  const drawn = new Map(
    Object.keys(protocol.entries).map((name) => [name, [...roles.keys()].filter(() => prng.chance(0.2))]),
  );
  const rolesFor = (name: string): string[] => drawn.get(name)?.filter((role) => roles.has(role)) ?? [];
  const users: string[] = [];
  const denied = new Set<string>();
  const scenario: Scenario = {
    area,
    rolesFor,
    rank: ({ needs }) => (needs === 'nothing' ? null : 'login'),
    check(reply, attempt) {
      const { name, user, entry } = attempt;
      users.push(user);
      const own = rolesFor(name).map((role) => roles.get(role) as Grants);
      // Every user without roles has the requests that need only a login.
      const isGained = reply.verdict !== 'denied' && denied.has(name) && entry.needs !== 'login';
      if (reply.verdict === 'denied') denied.add(name);
      const fault = excessIn(reply, attempt, own) ?? (isGained ? 'allowed by the removal of a role' : null);
      return fault && `${fault} with ${JSON.stringify(own)}`;
    },
  };
  await run(protocol, scenario);
  using operator = await http.connect(server.ports, server.login);
  for (const role of [...roles.keys()].filter(() => prng.chance(0.5))) {
    const { status, body } = await operator.exchange('POST', '/v1/access', { op: 'remove-role', role });
    if (status < 300) roles.delete(role);
    else assert.match(body, /would add permissions/);
  }
  await run(protocol, scenario);
  await server.root.change(...users.map((user) => ({ action: 'remove-user', user }) as const));
  await server.root.change(...Array.from(roles.keys(), (role) => ({ action: 'remove-role', role }) as const));
}

for (const protocol of protocols) {
  describe(protocol.name, () => {
    test('succeeds with the least permission that it needs', () =>
      run(protocol, { rank: ({ needs }) => needs, check: succeeded }));

    test('is refused without a login', () =>
      runRefused(
        protocol,
        { rank: ({ needs }) => (needs === 'nothing' ? null : 'nothing') },
        'unauthenticated',
      ));

    test('is denied with any lesser permission', async () => {
      for (const rank of ranks.slice(1, -1))
        await runRefused(protocol, { rank: ({ needs }) => (atLeast(rank, needs) ? null : rank) }, 'denied');
    });

    test('gives generated users nothing outside their roles, and nothing more when a role is removed', async () => {
      for (let seed = 0; seed < GENERATED_SEEDS; seed++)
        await runGenerated(protocol, seed * protocols.length + protocols.indexOf(protocol));
    });

    test('allows backups with the backup permission, and nothing else', async () => {
      const role = 'backup';
      await run(protocol, {
        role,
        rank: ({ traits }) => (traits.includes('backup') ? 'admin' : null),
        check: succeeded,
      });
      await run(protocol, {
        role,
        rank: ({ needs }) => (needs === 'login' ? needs : null),
        check: succeeded,
      });
      const rank: Scenario['rank'] = ({ needs, traits }) =>
        atLeast('login', needs) || traits.includes('backup') ? null : 'login';
      await runRefused(protocol, { role, rank }, 'denied');
    });

    for (const [name, revoke] of Object.entries(revocations)) {
      test(`is refused on an open connection: ${name}`, () =>
        runRefused(
          protocol,
          {
            rank: ({ needs }) => (needs === 'nothing' ? null : 'admin'),
            withPassword: name === 'password changed',
            meanwhile: (attempts) => server.root.change(...attempts.map(revoke)),
          },
          'unauthenticated',
        ));
    }

    test('is denied on an open connection: role removed', () =>
      runRefused(
        protocol,
        {
          rank: ({ needs }) => (atLeast('login', needs) ? null : 'admin'),
          meanwhile: (attempts) =>
            server.root.change(
              ...attempts.map(({ user }) => ({ action: 'set-user', user, roles: [] }) as const),
            ),
        },
        'denied',
      ));

    for (const [verdict, traits, quota] of [
      ['rate', ['key', 'scans'], { requests: 0 }],
      ['storage', ['grows'], { keys: 0, bytes: 0 }],
    ] as const) {
      test(`is refused exactly if it needs the exhausted ${verdict} quota`, () => {
        const area = `data/${verdict}/`;
        const prefix = (protocol.keyPrefix ?? '') + area;
        return run(protocol, {
          rank: ({ needs }) => (needs === 'admin' ? null : 'write'),
          area,
          meanwhile: () => server.setQuotas({ prefix, ...quota }),
          afterwards: () => server.root.change({ action: 'remove-quota', prefix }),
          check: (reply, attempt) =>
            traits.some((trait) => attempt.has(trait))
              ? refused(protocol, reply, attempt, verdict)
              : succeeded(reply, attempt),
        });
      });
    }

    for (const allowed of [true, false]) {
      test(`is audited when it is ${allowed ? 'allowed' : 'denied'}`, async () => {
        let log: Awaited<ReturnType<PolicyServer['audit']>> = [];
        const rank = ({ needs, traits }: Entry<Disposable>): Rank | null => {
          if (needs === 'admin') return allowed ? (traits.includes('unaudited') ? null : 'admin') : 'write';
          if (!traits.includes('key')) return null;
          return allowed ? 'write' : traits.includes('filtered') ? null : 'some';
        };
        await run(protocol, {
          rank,
          area: AUDITED,
          afterwards: async () => void (log = await server.audit()),
          check(_reply, { user, entry, has, fixture }) {
            const lines = log.filter(
              (line) => line.user === user && line.allowed === allowed && line.protocol === protocol.family,
            );
            const isAboutKey = ({ target }: { target: string }): boolean =>
              target.startsWith(fixture.prefix) || (has('filtered') && target === (protocol.keyPrefix ?? ''));
            return lines.some((line) => entry.needs === 'admin' || isAboutKey(line))
              ? null
              : 'no audit record';
          },
        });
      });
    }

    const isEtcd = protocol.family === 'etcd';
    const stores = ({ traits }: Entry<Disposable>): Rank | null =>
      traits.includes('stores') ? 'write' : null;

    test('takes the longest key, and refuses one more byte', async () => {
      const keyBytes =
        isEtcd || protocol.keyPrefix !== undefined ? limits.keyBytesCeiling : limits.keyBytesMax;
      await run(protocol, { rank: stores, keyBytes, check: succeeded });
      await runRefused(protocol, { rank: stores, keyBytes: keyBytes + 1 }, 'too-large');
    });

    test('takes the longest value, and refuses one more byte', async () => {
      // etcd limits the whole request, which also holds the key.
      const valueBytes = isEtcd ? limits.etcdRequestBytesMax : VALUE_BYTES_MAX;
      await run(protocol, {
        rank: stores,
        valueBytes: isEtcd ? valueBytes - 200 : valueBytes,
        check: succeeded,
      });
      await runRefused(protocol, { rank: stores, valueBytes: valueBytes + 1 }, 'too-large');
    });
  });
}

// The compiler checks the etcd methods, RPC requests, text commands and binary memcached commands.
test('every HTTP route, etcd page, public operation, memcached command and Redis command has an entry', async () => {
  using connection = await http.connect(server.ports, null);
  const { paths } = JSON.parse((await connection.exchange('GET', '/v1/openapi.json')).body) as {
    paths: Record<string, object>;
  };
  const routes = Object.entries(paths).flatMap(([path, methods]) =>
    Object.keys(methods).map((method) => `${method.toUpperCase()} ${path}`),
  );
  assert.deepEqual(
    new Set(Object.keys({ ...http.entries, ...httpRedis.entries }).map(baseName)),
    new Set(routes),
  );
  const served = [...etcdPages({ config: {} } as never, null as never).keys()].map((path) => `GET ${path}`);
  assert.deepEqual(new Set(Object.keys(pages)), new Set(served));
  const names = table.filter(({ isPublic }) => isPublic).map(({ name }) => `batch, ${name}`);
  assert.deepEqual(
    new Set([...Object.keys(operations), ...Object.keys(rpcRedis.entries)]),
    new Set([...names, 'redis', 'redis, earlier version']),
  );
  assert.deepEqual(
    new Set(Object.keys(memcached.entries).map(baseName)),
    new Set(MemcachedLine.commands.keys()),
  );
  const redisEntries = Object.keys({ ...redisKeys.entries, ...redisChannels.entries });
  assert.deepEqual(new Set(redisEntries.map(baseName)), new Set(redisCommandNames));
});

test('docs/security.md lists exactly the requests that need no login', () => {
  const manual = readFileSync(new URL('../../../../docs/security.md', import.meta.url), 'utf8');
  const section = /### Requests that need no login\n(.*?)\n#/s.exec(manual)?.[1] ?? '';
  const documented = [...section.matchAll(/^\| (\w+) +\|(.*)/gm)].flatMap(([, family = '', names = '']) =>
    [...names.matchAll(/`(.+?)`/g)].map(([, name]) => `${family.toLowerCase()}: ${name}`),
  );
  const open = protocols.flatMap(({ family, entries }) =>
    Object.entries(entries).flatMap(([name, { needs }]) =>
      needs === 'nothing' ? [`${family}: ${baseName(name)}`] : [],
    ),
  );
  assert.deepEqual(new Set(documented), new Set(open));
});
