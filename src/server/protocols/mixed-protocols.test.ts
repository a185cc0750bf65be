/** Random requests of all protocols on the same keys, leases and TTLs, compared with a model that shares no code with the store. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng, type Prng } from '../../base/prng.ts';
import { allProtocols, type AllProtocols } from '#test/support/all-protocols.js';
import { setOp } from '#test/support/policy/rpc.js';
import { sample, soak } from '#test/support/full.js';

const SEEDS = soak ? 50 : sample(2);
const STEPS = 500;
const NAMES = ['a', 'b', 'c'];
/** The model counts time in ticks. A tick is much longer than the log time that the requests themselves take. */
const TICK_S = 100;
const KV = 'etcdserverpb.KV';
const LEASE = 'etcdserverpb.Lease';
const SET_OF_ONE = '{"redis":"set","length":1}';

/** `ticks` is the remaining TTL. For each number, 0 means none. */
interface Item {
  value: string;
  flags: number;
  ticks: number;
  lease: number;
}

class Model {
  readonly items = new Map<string, Item>();
  readonly leases = new Map<number, { readonly ticks: number; left: number }>();

  /** Replaces a key, with its TTL, flags and lease. */
  put(name: string, value: string, more: Partial<Item> = {}): void {
    this.items.set(name, { value, flags: 0, ticks: 0, lease: 0, ...more });
  }

  /** Changes an existing key, which keeps everything else. */
  update(name: string, changes: Partial<Item>): void {
    Object.assign(this.items.get(name) ?? {}, changes);
  }

  revoke(lease: number): void {
    this.leases.delete(lease);
    for (const [name, item] of this.items) if (item.lease === lease) this.items.delete(name);
  }

  tick(): void {
    for (const [name, item] of this.items) if (item.ticks > 0 && --item.ticks === 0) this.items.delete(name);
    for (const [id, lease] of this.leases) if (--lease.left === 0) this.revoke(id);
  }
}

/** The random arguments of a step. `key` is the store's key for the Redis key `name`, and `old` is its item. */
interface Args extends AllProtocols {
  readonly model: Model;
  readonly name: string;
  readonly other: string;
  readonly key: string;
  readonly old: Item | undefined;
  readonly value: string;
  readonly ticks: number;
  readonly ttlS: number;
  readonly lease: number;
}

/** Sends a request, and applies it to the model. */
type Step = (args: Args) => Promise<unknown> | undefined;

const keyOf = (name: string): string => `redis/0/${name}`;
const isString = (item: Item): boolean => item.value !== SET_OF_ONE;
const putOf = ({ key, value }: Args): { key: Buffer; value: Buffer } => ({
  key: Buffer.from(key),
  value: Buffer.from(value),
});

/** A request that replaces the key. */
const replaces =
  (send: Step, more: (args: Args) => Partial<Item> = () => ({})): Step =>
  (a) => {
    a.model.put(a.name, a.value, more(a));
    return send(a);
  };
/** A request that changes an existing string in place. */
const updates =
  (send: Step, changes: (args: Args, old: Item) => Partial<Item>): Step =>
  (a) => {
    if (a.old === undefined || !isString(a.old)) return undefined;
    a.model.update(a.name, changes(a, a.old));
    return send(a);
  };
const deletes =
  (send: Step): Step =>
  (a) => {
    a.model.items.delete(a.name);
    return send(a);
  };
const revokes =
  (send: Step): Step =>
  (a) => {
    a.model.revoke(a.lease);
    return send(a);
  };
const renews =
  (send: Step): Step =>
  (a) => {
    const lease = a.model.leases.get(a.lease) ?? assert.fail();
    lease.left = lease.ticks;
    return send(a);
  };
const withTtl = ({ ticks }: Args): Partial<Item> => ({ ticks });
const withLease = ({ lease }: Args): Partial<Item> => ({ lease });
const appended = ({ value }: Args, old: Item): Partial<Item> => ({ value: old.value + value });
const incremented = (_: Args, old: Item): Partial<Item> => ({ value: String(BigInt(old.value) + 1n) });

const steps: Readonly<Record<string, Step>> = {
  'text set': replaces((a) => a.text(`set ${a.key} 0 1`, a.value)),
  'text set with TTL': replaces((a) => a.text(`set ${a.key} ${a.ttlS} 1`, a.value), withTtl),
  'text delete': deletes((a) => a.text(`delete ${a.key}`)),
  'memcached set': replaces(
    (a) => a.memcached(`set ${a.key} 7 ${a.ttlS} 1`, a.value),
    ({ ticks }) => ({ ticks, flags: 7 }),
  ),
  'memcached append': updates((a) => a.memcached(`append ${a.key} 0 0 1`, a.value), appended),
  'memcached incr': updates((a) => a.memcached(`incr ${a.key} 1`), incremented),
  'memcached touch': updates((a) => a.memcached(`touch ${a.key} ${a.ttlS}`), withTtl),
  'memcached delete': deletes((a) => a.memcached(`delete ${a.key}`)),
  'HTTP put with TTL': replaces((a) => a.http('PUT', `/v1/keys/${a.key}?ttl=${a.ttlS}`, a.value), withTtl),
  'HTTP put with lease': replaces(
    (a) => a.http('PUT', `/v1/keys/${a.key}?lease=${a.lease}`, a.value),
    withLease,
  ),
  'HTTP delete': deletes((a) => a.http('DELETE', `/v1/keys/${a.key}`)),
  'HTTP renew': renews((a) => a.http('PUT', `/v1/leases/${a.lease}`)),
  'HTTP revoke': revokes((a) => a.http('DELETE', `/v1/leases/${a.lease}`)),
  'RPC set': replaces((a) => a.rpc.batch([setOp(a.key, a.value)])),
  'RPC set with lease': replaces((a) => a.rpc.batch([setOp(a.key, a.value, a.lease)]), withLease),
  'RPC atomic set with lease': replaces(
    (a) => a.rpc.batch([setOp(a.key, a.value, a.lease)], { atomic: true }),
    withLease,
  ),
  'RPC renew': renews((a) => a.rpc.batch([{ op: 'lease-keep-alive', lease: a.lease }])),
  'RPC revoke': revokes((a) => a.rpc.batch([{ op: 'lease-revoke', lease: a.lease }])),
  'etcd put': replaces((a) => a.etcd.ask(KV, 'Put', putOf(a))),
  'etcd put with lease': replaces(
    (a) => a.etcd.ask(KV, 'Put', { ...putOf(a), lease: BigInt(a.lease) }),
    withLease,
  ),
  'etcd transaction with lease': replaces(
    (a) => a.etcd.ask(KV, 'Txn', { success: [{ request_put: { ...putOf(a), lease: BigInt(a.lease) } }] }),
    withLease,
  ),
  'etcd delete': deletes((a) => a.etcd.ask(KV, 'DeleteRange', { key: putOf(a).key })),
  'etcd revoke': revokes((a) => a.etcd.ask(LEASE, 'LeaseRevoke', { ID: BigInt(a.lease) })),
  SET: replaces((a) => a.redis.call(`set ${a.name} ${a.value}`)),
  SETEX: replaces((a) => a.redis.call(`setex ${a.name} ${a.ttlS} ${a.value}`), withTtl),
  MSET: replaces((a) => a.redis.call(`mset ${a.name} ${a.value}`)),
  'DEL and APPEND in a block': replaces((a) =>
    a.redis.expect(
      ['multi', '+OK'],
      [`del ${a.name}`, '+QUEUED'],
      [`append ${a.name} ${a.value}`, '+QUEUED'],
      ['exec', /^\*2/],
    ),
  ),
  'SET KEEPTTL': updates(
    (a) => a.redis.call(`set ${a.name} ${a.value} keepttl`),
    ({ value }) => ({ value }),
  ),
  APPEND: updates((a) => a.redis.call(`append ${a.name} ${a.value}`), appended),
  INCR: updates((a) => a.redis.call(`incr ${a.name}`), incremented),
  DEL: deletes((a) => a.redis.call(`del ${a.name}`)),
  EXPIRE({ model, redis, name, ticks, ttlS }) {
    model.update(name, { ticks });
    return redis.call(`expire ${name} ${ttlS}`);
  },
  PERSIST({ model, redis, name }) {
    model.update(name, { ticks: 0 });
    return redis.call(`persist ${name}`);
  },
  SUNIONSTORE({ model, redis, name }) {
    model.put(name, SET_OF_ONE);
    return redis.call(`sunionstore ${name} source`);
  },
  RENAME({ model, redis, name, other, old }) {
    if (old === undefined) return undefined;
    model.items.delete(name);
    model.put(other, old.value, old);
    return redis.call(`rename ${name} ${other}`);
  },
  COPY({ model, redis, name, other, old }) {
    if (old !== undefined) model.put(other, old.value, old);
    return redis.call(`copy ${name} ${other} replace`);
  },
  'MOVE and back'({ redis, name, old }) {
    const moved = old === undefined ? ':0' : ':1';
    return redis.expect(
      [`move ${name} 1`, moved],
      ['select 1', '+OK'],
      [`move ${name} 0`, moved],
      ['select 0', '+OK'],
    );
  },
  tick({ model, store }) {
    model.tick();
    store.pass(TICK_S * 1_000);
    store.catchUp();
    return undefined;
  },
};

/** Each protocol's way to create a lease. */
const grants: readonly ((to: AllProtocols, ttlS: number) => Promise<number | undefined>)[] = [
  async ({ etcd }, TTL) => Number((await etcd.ask(LEASE, 'LeaseGrant', { TTL })).ID),
  async ({ rpc }, ttlS) => (await rpc.apply([{ op: 'lease-grant', ttlMs: ttlS * 1_000 }]))[0]?.lease,
  async ({ http }, ttl) =>
    (JSON.parse((await http('POST', '/v1/leases', JSON.stringify({ ttl }))).body) as { lease: number }).lease,
];

/** Each protocol's way to check the value of a key. */
const reads: readonly ((to: AllProtocols, name: string, item: Item | undefined) => Promise<void>)[] = [
  async ({ text }, name, item) =>
    assert.equal(
      await text(`get ${keyOf(name)}`),
      item ? `VALUE ${item.value.length} ${item.value}` : 'ERR_NOT_FOUND',
    ),
  async ({ memcached }, name, item) =>
    assert.equal(
      await memcached(`mg ${keyOf(name)} v f`),
      item ? `VA ${item.value.length} f${item.flags} ${item.value}` : 'EN',
    ),
  async ({ http }, name, item) => {
    const { status, body } = await http('GET', `/v1/keys/${keyOf(name)}`);
    assert.equal(status === 404 ? undefined : body, item?.value);
  },
  async ({ etcd }, name, item) => {
    const { kvs } = await etcd.ask(KV, 'Range', { key: Buffer.from(keyOf(name)) });
    const found = kvs.map(({ value, lease }) => [Buffer.from(value).toString(), Number(lease)]);
    assert.deepEqual(found, item ? [[item.value, item.lease]] : []);
  },
  ({ redis }, name, item) => {
    if (item === undefined) return redis.expect([`get ${name}`, '$-1']);
    return redis.expect([
      `get ${name}`,
      isString(item) ? `$${item.value.length} ${item.value}` : /^-WRONGTYPE/,
    ]);
  },
];

/** Compares all keys and leases. The TTL of a key with a lease is checked by when the key disappears. */
function assertSameState({ store }: AllProtocols, model: Model): void {
  const { machine } = store;
  for (const name of NAMES) {
    const [record, item] = [machine.get(keyOf(name)), model.items.get(name)];
    const hasOwnTtl = record?.lease === 0 && record.expiresAtMs !== 0;
    const ticks = hasOwnTtl ? Math.ceil((record.expiresAtMs - store.logTimeMs) / (TICK_S * 1_000)) : 0;
    assert.deepEqual(
      record && { name, value: store.valueOf(keyOf(name)), flags: record.flags, ticks, lease: record.lease },
      item && { name, ...item, ticks: item.lease === 0 ? item.ticks : 0 },
    );
  }
  for (const lease of model.leases.keys()) {
    const attached = NAMES.filter((name) => model.items.get(name)?.lease === lease);
    assert.deepEqual([...machine.leaseKeys(lease)].sort(), attached.map(keyOf));
  }
}

async function runStep(to: AllProtocols, model: Model, prng: Prng, trace: string[]): Promise<void> {
  const pick = <T>(items: readonly T[]): T => items[prng.below(items.length)] as T;
  while (model.leases.size < 2) {
    const ticks = 1 + prng.below(3);
    model.leases.set((await pick(grants)(to, ticks * TICK_S)) ?? assert.fail(), { ticks, left: ticks });
  }
  const name = pick(NAMES);
  const other = pick(NAMES.filter((each) => each !== name));
  const [value, ticks, lease] = [
    String(1 + prng.below(9)),
    1 + prng.below(2),
    pick([...model.leases.keys()]),
  ];
  const step = prng.chance(0.1) ? 'tick' : pick(Object.keys(steps));
  const args = { name, other, value, ticks, lease };
  trace.push(`${step} ${JSON.stringify(args)}`);
  await steps[step]?.({
    ...to,
    ...args,
    model,
    key: keyOf(name),
    old: model.items.get(name),
    ttlS: ticks * TICK_S,
  });
  assertSameState(to, model);
  await pick(reads)(to, name, model.items.get(name));
}

for (let seed = 1; seed <= SEEDS; seed++) {
  test(`all protocols agree with a model of keys, leases and TTLs, with seed ${seed}`, async (t) => {
    const to = await allProtocols(t);
    await to.redis.expect(['sadd source member', ':1']);
    const [model, prng] = [new Model(), createPrng(seed)];
    const trace: string[] = [];
    try {
      while (trace.length < STEPS) await runStep(to, model, prng, trace);
    } catch (error) {
      t.diagnostic(`the last steps: ${trace.slice(-10).join('; ')}`);
      throw error;
    }
  });
}
