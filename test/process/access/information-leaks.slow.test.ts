/**
 * A restricted user sends the same requests to two stores that differ only in what this user cannot read. Both stores get the same number
 * of writes, so even versions must agree.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { createPrng, type Prng } from '#dist/base/prng.js';
import type { Op } from '#dist/api/ops.js';
import { STORED, type Entry, type Fixture, type Protocol, type Reply } from '../../support/policy/entry.ts';
import { rpc, setOp, type RpcConnection } from '../../support/policy/rpc.ts';
import { newToken, PolicyServer, protocols, setRole } from '../../support/policy/server.ts';

/** A substring of every key and prefix that the user cannot read. */
const MARK = 'zebra';
/** All keys are in a Redis database, so that every protocol can name them. */
const DB = 'redis/0/';
const READABLE = [`${DB}m/r/`, `${DB}m/w/`];
/** Hidden prefixes that sort before, between and after the readable ones. */
const HIDDEN = ['a/', 'm/', 'm/r', 'm/s/', 'm/x/', 'z/'].map((prefix) => `${DB}${prefix}${MARK}/`);
const SPANNING = ['', `${DB}m`, `${DB}m/`];
/** More than a page of locks or leases. */
const HIDDEN_LOCKS = 130;

const guest = newToken('guest');
const helper = newToken('helper');
const GRANT: Op = { op: 'lease-grant', ttlMs: 3_600_000 };

const pick = <T>(prng: Prng, items: readonly T[]): T => items[prng.below(items.length)] as T;

interface Store {
  readonly server: PolicyServer;
  readonly guest: RpcConnection;
  /**
   * Returns a write that the restricted user cannot read. In the store without secrets, all such writes go to one key
   * and have no lease.
   */
  readonly hide: (key: string, lease?: number) => Op;
}

const stores: Store[] = [];
/** Both stores have these leases, but hidden keys are attached to them only in one. */
const leases = { own: 0, foreign: 0 };
const hiddenKeys: { readonly prefix: string; readonly key: string; readonly version: number }[] = [];
let serial = 0;

async function createStore(hasSecrets: boolean): Promise<void> {
  const server = await PolicyServer.start({}, [`${DB}m/`]);
  const { root } = server;
  await root.change(
    setRole('guest', { read: [`${DB}m/r/`], write: [`${DB}m/w/`, `${DB}other/`, 'other/'] }),
    { action: 'set-user', user: 'guest', roles: ['guest'] },
    { action: 'set-user', user: 'helper' },
    guest.change,
    helper.change,
  );
  const hide = (key: string, lease = 0): Op =>
    hasSecrets ? setOp(key, STORED, lease) : setOp(`${DB}m/s/${MARK}`, '');
  const store = { server, guest: await rpc.connect(server.ports, guest), hide };
  stores.push(store);
  const [own = 0] = (await store.guest.apply([GRANT])).map(({ lease }) => lease);
  const [foreign = 0, ...others] = (
    await root.apply(Array.from({ length: 1 + HIDDEN_LOCKS }, () => GRANT))
  ).map(({ lease = 0 }) => lease);
  Object.assign(leases, { own, foreign });
  const keys = [own, foreign, ...others].map((lease, at) => {
    const prefix = HIDDEN[at % HIDDEN.length] ?? '';
    return { prefix, key: `${prefix}hidden-key-${at}`, lease };
  });
  const results = await root.apply(keys.map(({ key, lease }) => hide(key, lease)));
  await root.apply(
    READABLE.flatMap((prefix) => [setOp(`${prefix}a`, 'a'), setOp(`${prefix}lock`, '', foreign)]),
  );
  if (!hasSecrets) return void (await root.apply(others.map((lease) => ({ op: 'lease-revoke', lease }))));
  hiddenKeys.push(...keys.map((key, at) => ({ ...key, version: results[at]?.version ?? 0 })));
  await server.setQuotas(
    ...HIDDEN.map((prefix, at) => ({
      prefix: `${prefix}hidden`,
      ...(at % 2 === 0 ? { requests: 0 } : { keys: 0 }),
    })),
  );
}

before(() => Promise.all([createStore(false), createStore(true)]));
after(async () => {
  for (const { server, guest } of stores) {
    guest[Symbol.dispose]();
    await server[Symbol.asyncDispose]();
  }
});

/** The targets of a request: a readable key, a hidden key, or a range that contains both. */
const aims = ['readable', 'hidden', 'spanning'] as const;

/** Writes the same readable key and different hidden keys to both stores. */
async function fixtureFor(
  name: string,
  { traits }: Entry<Disposable>,
  aim: (typeof aims)[number],
  prng: Prng,
): Promise<Fixture> {
  const readable = `${pick(prng, READABLE)}${++serial}/`;
  const key = `${readable}readable-key`;
  const churn = `${pick(prng, HIDDEN)}${serial}`;
  // Ending a lease deletes its hidden keys, which would make the versions differ.
  const kept = /revoke|DELETE/i.test(name) ? 0 : pick(prng, [0, leases.own, leases.foreign]);
  const [first, second] = await Promise.all(
    stores.map(async ({ server, guest, hide }) => {
      const lease = traits.includes('lease') ? kept || ((await guest.apply([GRANT]))[0]?.lease ?? 0) : 0;
      const [, , written] = await server.root.apply([
        // A change of a role discards cached responses.
        { op: 'access', change: setRole('scratch', {}) },
        hide(churn),
        setOp(traits.includes('absent') ? `${DB}m/r/${serial}` : key, STORED, lease),
        hide(churn),
      ]);
      return { lease, version: written?.version ?? 0 };
    }),
  );
  assert.ok(first !== undefined);
  assert.deepEqual(first, second, `the stores diverged before ${name}`);
  const target =
    aim === 'hidden'
      ? pick(prng, hiddenKeys)
      : { key, prefix: aim === 'readable' ? readable : pick(prng, SPANNING) };
  return { ...first, ...target, lease: first.lease, value: 'value', scratch: 'scratch', login: helper };
}

/** Matches values that vary between the stores: TTLs, other times, the cluster ID and new session IDs. */
const VARYING =
  /("(ttl|since|TTL|cluster_id|ago|at)":"?|(createdAt|[uU]sedAt)(Ms)?\\?":|\bexp=| t(?=\d)|\[(?=\d+,600000\])|(?<=\bb; ))\d+|(?<=[[,])3\d{6}(?=,)|(?<=^\[\[\[\d+,\d,)\d+/g;

function comparable({ verdict, text }: Reply, { traits }: Entry<Disposable>): string {
  if (traits.includes('totals')) return `${verdict} ${text.includes(MARK) ? text : ''}`;
  return `${verdict} ${text.replaceAll(VARYING, '$1#')}`;
}

async function compare(protocol: Protocol, prng: Prng): Promise<void> {
  const faults: string[] = [];
  let successes = 0;
  for (const [name, entry] of Object.entries(protocol.entries)) {
    for (const aim of entry.traits.some((trait) => trait === 'key' || trait === 'lease')
      ? aims
      : [pick(prng, aims)]) {
      const fixture = await fixtureFor(name, entry, aim, prng);
      const [first = '', second = ''] = await Promise.all(
        stores.map(async ({ server }) => {
          using connection = await protocol.connect(server.ports, guest);
          return comparable(await entry.send(connection, fixture), entry);
        }),
      );
      if (first.startsWith('ok')) successes++;
      if (first === second) continue;
      const from = Math.max(0, [...first.split(''), ''].findIndex((char, at) => char !== second[at]) - 80);
      faults.push(
        `${name}, ${aim}:\n  ${first.slice(from, from + 200)}\n  ${second.slice(from, from + 200)}`,
      );
    }
  }
  assert.ok(faults.length === 0, faults.join('\n'));
  assert.ok(successes > 0);
}

for (const [seed, protocol] of protocols.entries())
  test(`${protocol.name}: replies do not depend on what the user cannot read`, () =>
    compare(protocol, createPrng(seed + 1)));
