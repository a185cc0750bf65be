import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import type { WriteOp } from '../../../service/kv-service.ts';
import { etcdAnswers } from '../etcd-answers.ts';
import {
  backendOf,
  bytesOf,
  openStore,
  serve,
  type EtcdClient,
} from '#test/support/server/protocols/etcd/etcd.js';
import type { Draft, ValueOf } from '../wire/message.ts';
import type { KeyValue } from '../wire/messages/header.ts';
import type { RangeRequest, RequestOp, TxnRequest } from '../wire/messages/kv.ts';
import { requestSettings } from '../../../service/effective-settings.ts';
import { largeCase } from '#test/support/full.js';

const KV = 'etcdserverpb.KV';

class Bench {
  readonly client: EtcdClient;
  readonly store: GuardedStore;

  constructor(client: EtcdClient, store: GuardedStore) {
    this.client = client;
    this.store = store;
  }

  async put(key: string, value: string): Promise<number> {
    const { header } = await this.client.ask(KV, 'Put', { key: bytesOf(key), value: bytesOf(value) });
    return header?.revision ?? 0;
  }

  async range(key: string, end = '', more: Draft<ValueOf<typeof RangeRequest>> = {}): Promise<string> {
    const request = { key: bytesOf(key), range_end: bytesOf(end), ...more };
    const { kvs, more: isMore, count } = await this.client.ask(KV, 'Range', request);
    return `${kvs.map(shown).join(' ')} of ${count}${isMore ? ', more' : ''}`.trim();
  }

  async txn(request: Draft<TxnRequest>): Promise<readonly [boolean, number, readonly object[]]> {
    const { succeeded, header, responses } = await this.client.ask(KV, 'Txn', request);
    return [succeeded, header?.revision ?? 0, responses];
  }
}

/** Formats `key=value` with its create revision, mod revision and version. */
const shown = ({
  key,
  value,
  create_revision: made,
  mod_revision: changed,
  version,
}: ValueOf<typeof KeyValue>): string => `${key.toString()}=${value.toString()}@${made},${changed},${version}`;

async function open(t: TestContext, compacts = true): Promise<Bench> {
  const store = openStore();
  const settings = requestSettings({ etcdCompacts: Number(compacts) });
  return new Bench(await serve(t, etcdAnswers({ ...backendOf(store), settings }), store), store);
}

const put = (key: string, value: string): Draft<RequestOp> => ({
  request_put: { key: bytesOf(key), value: bytesOf(value) },
});
const get = (key: string, end = ''): Draft<RequestOp> => ({
  request_range: { key: bytesOf(key), range_end: bytesOf(end) },
});

test('an empty store is at revision 1, and every write increments the revision', async (t) => {
  const bench = await open(t);
  const { header } = await bench.client.ask(KV, 'Range', { key: bytesOf('a') });
  assert.equal(header?.revision, 1);
  assert.equal(await bench.put('a', '1'), 2);
  assert.equal(await bench.put('b', '1'), 3);
  assert.equal(await bench.put('a', '2'), 4);
  assert.equal(await bench.range('a', 'c'), 'a=2@2,4,2 b=1@3,3,1 of 2');
});

test('a range is sorted, filtered, counted and limited as requested', async (t) => {
  const bench = await open(t);
  for (const [key, value] of Object.entries({ a: '3', b: '1', c: '2' })) await bench.put(key, value);
  await bench.put('a', '4');
  const all = { range_end: Buffer.of(0) };
  assert.equal(await bench.range('a', '', { ...all, limit: 2 }), 'a=4@2,5,2 b=1@3,3,1 of 3, more');
  assert.equal(await bench.range('b', '', { ...all, limit: 2 }), 'b=1@3,3,1 c=2@4,4,1 of 2');
  assert.equal(
    await bench.range('a', '', { ...all, sort_target: 'VALUE' }),
    'b=1@3,3,1 c=2@4,4,1 a=4@2,5,2 of 3',
  );
  assert.equal(
    await bench.range('a', '', { ...all, sort_order: 'DESCEND', sort_target: 'MOD', limit: 1 }),
    'a=4@2,5,2 of 3, more',
  );
  assert.equal(await bench.range('a', '', { ...all, count_only: true }), 'of 3');
  assert.equal(await bench.range('a', 'c', { keys_only: true }), 'a=@2,5,2 b=@3,3,1 of 2');
  assert.equal(await bench.range('a', '', { keys_only: true }), 'a=@2,5,2 of 1');
  assert.equal(await bench.range('a', '', { count_only: true }), 'of 1');
  assert.equal(await bench.range('a', '', { min_mod_revision: 6 }), 'of 1');
  assert.equal(await bench.range('a', '', { ...all, min_mod_revision: 4 }), 'a=4@2,5,2 c=2@4,4,1 of 3');
  assert.equal(await bench.range('a', '', { ...all, max_create_revision: 2 }), 'a=4@2,5,2 of 3');
  assert.equal(await bench.range('a', '', { ...all, revision: 3 }), 'a=3@2,2,1 b=1@3,3,1 of 2');
});

test('a large range is read over several iterations at one revision', largeCase, async (t) => {
  const bench = await open(t);
  const { service } = bench.store;
  const value = Buffer.alloc(100, 'x');
  const keys = Array.from({ length: 5_000 }, (_, i) => `k${String(i).padStart(5, '0')}`);
  await new Promise((resolve) => {
    const ops = keys.map((key) => ({ op: 'set', key, value, flags: 0, ttlMs: 0, when: 'always' }) as const);
    service.write(ops, Infinity, resolve);
  });
  const whole = bench.client.ask(KV, 'Range', { key: bytesOf('k'), range_end: bytesOf('l') });
  const cut = bench.client.ask(KV, 'Range', { key: bytesOf('k'), range_end: bytesOf('l'), limit: 3 });
  await bench.put('k', 'later');
  assert.deepEqual([(await cut).count >= 5_000, (await cut).more], [true, true]);
  const { kvs, count } = await whole;
  assert.equal(kvs.length, count);
  assert.ok(
    kvs.slice(-5_000).every(({ key, value }, i) => key.toString() === keys[i] && value.length === 100),
  );
});

test('the count of a large range stays correct as keys are created and deleted between requests', async (t) => {
  const bench = await open(t);
  const write = (ops: readonly WriteOp[]): Promise<unknown> =>
    new Promise((resolve) => bench.store.service.write(ops, Infinity, resolve));
  const nameOf = (i: number): string => `k${String(i).padStart(5, '0')}`;
  const set = (key: string): WriteOp => ({
    ...{ op: 'set', key, value: Buffer.from('v'), flags: 0, ttlMs: 0, when: 'always' },
  });
  await write(Array.from({ length: 4_000 }, (_, i) => set(nameOf(i))));
  const count = async (start: string, more: Draft<ValueOf<typeof RangeRequest>>): Promise<number> => {
    const range = { key: bytesOf(start), range_end: bytesOf('l') };
    return (await bench.client.ask(KV, 'Range', { ...range, ...more })).count;
  };
  assert.equal(await count('k', { count_only: true }), 4_000);
  await write([set('k'), set(nameOf(7)), set('z'), { op: 'delete', key: nameOf(9), version: 0 }]);
  await write([{ op: 'delete', key: nameOf(10), version: 0 }]);
  assert.equal(await count('k', { count_only: true }), 3_999);
  assert.equal(await count('k', { limit: 500 }), 3_999);
  // The next page excludes "k" and the first 501 keys, two of which were deleted.
  assert.equal(await count(`${nameOf(500)}\0`, { limit: 500 }), 3_499);
  assert.equal(await count('k', { count_only: true, revision: 4_001 }), 4_000);
  await write([{ op: 'flush' }]);
  assert.equal(await count('k', { count_only: true }), 0);
});

test('deleted and replaced values are returned on request', async (t) => {
  const { client, put, range } = await open(t).then((bench) => ({
    client: bench.client,
    put: bench.put.bind(bench),
    range: bench.range.bind(bench),
  }));
  await put('a', '1');
  const again = await client.ask(KV, 'Put', { key: bytesOf('a'), value: bytesOf('2'), prev_kv: true });
  assert.equal(again.prev_kv && shown(again.prev_kv), 'a=1@2,2,1');
  await client.ask(KV, 'Put', { key: bytesOf('a'), ignore_value: true });
  await put('b', '1');
  assert.equal(await range('a', 'c'), 'a=2@2,4,3 b=1@5,5,1 of 2');
  const remove = { key: bytesOf('a'), range_end: bytesOf('z'), prev_kv: true };
  const { deleted, prev_kvs: previous, header } = await client.ask(KV, 'DeleteRange', remove);
  assert.deepEqual([deleted, previous.map(shown)], [2, ['a=2@2,4,3', 'b=1@5,5,1']]);
  assert.equal(header?.revision, 7);
  assert.equal((await client.ask(KV, 'DeleteRange', remove)).deleted, 0);
  await put('a', '3');
  assert.equal((await client.ask(KV, 'DeleteRange', { key: bytesOf('a') })).deleted, 1);
  assert.equal((await client.ask(KV, 'DeleteRange', { key: bytesOf('a') })).deleted, 0);
});

test('a transaction executes one of its branches, and its keys share a revision', async (t) => {
  const bench = await open(t);
  const request = (version: number): Draft<TxnRequest> => ({
    compare: [{ key: bytesOf('a'), target: 'VERSION', result: 'EQUAL', version }],
    success: [put('a', '1'), put('b', '1'), get('a', 'c')],
    failure: [get('a')],
  });
  const [succeeded, revision, responses] = await bench.txn(request(0));
  assert.deepEqual([succeeded, revision], [true, 3]);
  const found = (responses as readonly { response_range?: { kvs: ValueOf<typeof KeyValue>[] } }[])[2]
    ?.response_range;
  assert.deepEqual(found?.kvs.map(shown), ['a=1@3,3,1', 'b=1@3,3,1']);
  assert.equal(await bench.range('a', 'c'), 'a=1@3,3,1 b=1@3,3,1 of 2');
  assert.deepEqual((await bench.txn(request(0))).slice(0, 2), [false, 3]);
  assert.deepEqual((await bench.txn(request(1))).slice(0, 2), [true, 5]);
  assert.equal(await bench.range('a', 'c'), 'a=1@3,5,2 b=1@3,5,2 of 2');
  // A read never sees part of a transaction.
  assert.equal(await bench.range('a', 'c', { revision: 4 }), 'a=1@3,3,1 b=1@3,3,1 of 2');
});

test('transactions support all comparison targets of etcd', async (t) => {
  const bench = await open(t);
  await bench.put('a', 'm');
  await bench.put('a', 'n');
  const holds = async (compare: NonNullable<Draft<TxnRequest>['compare']>[number]): Promise<boolean> =>
    (await bench.txn({ compare: [{ key: bytesOf('a'), ...compare }] }))[0];
  const cases = [
    [{ target: 'CREATE', create_revision: 2 }, true],
    [{ target: 'CREATE', result: 'GREATER', create_revision: 2 }, false],
    [{ target: 'MOD', result: 'GREATER', mod_revision: 1 }, true],
    [{ target: 'MOD', mod_revision: 1 }, false],
    [{ target: 'MOD', result: 'LESS', mod_revision: 4 }, true],
    [{ target: 'VALUE', value: bytesOf('n') }, true],
    [{ target: 'VALUE', result: 'GREATER', value: bytesOf('m') }, true],
    [{ target: 'LEASE', result: 'NOT_EQUAL', lease: 5n }, true],
    [{ key: bytesOf('x'), target: 'MOD', mod_revision: 0 }, true],
    [{ key: bytesOf('x'), target: 'MOD', result: 'LESS', mod_revision: 1 }, true],
    [{ key: bytesOf('x'), target: 'VALUE', value: Buffer.alloc(0) }, false],
    [{ key: bytesOf('a'), range_end: bytesOf('b'), target: 'VERSION', result: 'GREATER', version: 1 }, true],
  ] as const;
  for (const [compare, wanted] of cases)
    assert.equal(
      await holds(compare),
      wanted,
      JSON.stringify(compare, (_, value: unknown) => (typeof value === 'bigint' ? String(value) : value)),
    );
});

test('a lease id can be any number, including a negative one', async (t) => {
  const { client } = await open(t);
  const key = bytesOf('a');
  for (const lease of [-7n, -(2n ** 63n), 2n ** 63n - 1n]) {
    await client.ask('etcdserverpb.Lease', 'LeaseGrant', { ID: lease, TTL: 100 });
    await client.ask(KV, 'Put', { key, lease });
    const { kvs } = await client.ask(KV, 'Range', { key });
    assert.equal(kvs[0]?.lease, lease);
    const { succeeded } = await client.ask(KV, 'Txn', {
      compare: [{ key, target: 'LEASE', lease }],
      success: [{ request_put: { key, lease } }],
    });
    assert.ok(succeeded);
  }
});

test("invalid requests are refused with etcd's error texts", async (t) => {
  const bench = await open(t);
  const { client } = bench;
  await bench.put('a', '1');
  const key = bytesOf('a');
  const refused = (asked: Promise<unknown>, message: string): Promise<void> =>
    assert.rejects(asked, { message });
  await refused(client.ask(KV, 'Range', {}), '3: etcdserver: key is not provided');
  await refused(client.ask(KV, 'Put', {}), '3: etcdserver: key is not provided');
  await refused(
    client.ask(KV, 'Put', { key, value: key, ignore_value: true }),
    '3: etcdserver: value is provided',
  );
  await refused(
    client.ask(KV, 'Put', { key, lease: 1n, ignore_lease: true }),
    '3: etcdserver: lease is provided',
  );
  await refused(
    client.ask(KV, 'Put', { key: bytesOf('x'), ignore_value: true }),
    '3: etcdserver: key not found',
  );
  await refused(client.ask(KV, 'Put', { key, lease: 77n }), '5: etcdserver: requested lease not found');
  await refused(
    client.ask(KV, 'Range', { key, revision: 9 }),
    '11: etcdserver: mvcc: required revision is a future revision',
  );
  await refused(
    client.ask(KV, 'Txn', { success: [put('a', '1'), put('a', '2')] }),
    '3: etcdserver: duplicate key given in txn request',
  );
  const remove = { request_delete_range: { key, range_end: bytesOf('b') } };
  await refused(
    client.ask(KV, 'Txn', { success: [remove, put('a', '2')] }),
    '3: etcdserver: duplicate key given in txn request',
  );
  await refused(
    client.ask(KV, 'Txn', { failure: Array.from({ length: 129 }, () => get('a')) }),
    '3: etcdserver: too many operations in txn request',
  );
  assert.equal(await bench.range('a'), 'a=1@2,2,1 of 1');
});

test('a transaction can read earlier revisions, and has no effect if one is unavailable', async (t) => {
  const bench = await open(t);
  for (const value of '123') await bench.put('a', value);
  const at = (revision: number): Draft<RequestOp> => ({ request_range: { key: bytesOf('a'), revision } });
  const [, revision, responses] = await bench.txn({
    success: [put('a', '4'), at(2), get('a'), { request_txn: { success: [at(3)] } }],
  });
  assert.equal(revision, 5);
  const text = JSON.stringify(responses, (_, field: unknown) => (typeof field === 'bigint' ? 0 : field));
  assert.match(text, /"mod_revision":2.*"mod_revision":5.*"mod_revision":3/);
  await bench.client.ask(KV, 'Compact', { revision: 4 });
  for (const [earlier, message] of [
    [3, /^Error: 11: .* compacted$/],
    [50, /^Error: 11: .* future revision$/],
  ] as const)
    await assert.rejects(bench.txn({ success: [put('a', '5'), at(earlier)] }), message);
  assert.equal(await bench.range('a'), 'a=4@2,5,4 of 1');
});

test('a compacted revision cannot be read', async (t) => {
  const bench = await open(t);
  for (const value of '123456') await bench.put('a', value);
  await bench.client.ask(KV, 'Compact', { revision: 5 });
  assert.equal(await bench.range('a', '', { revision: 5 }), 'a=4@2,5,4 of 1');
  const compacted = { message: '11: etcdserver: mvcc: required revision has been compacted' };
  await assert.rejects(bench.range('a', '', { revision: 4 }), compacted);
  await assert.rejects(bench.client.ask(KV, 'Compact', { revision: 5 }), compacted);
  await assert.rejects(bench.client.ask(KV, 'Compact', { revision: 50 }), /^Error: 11: .* future revision$/);
});

test('a compaction has no effect if its user loses the permission before it is committed', async (t) => {
  const store = openStore();
  const bench = new Bench(await serve(t, etcdAnswers(backendOf(store)), store), store);
  for (const value of '123') await bench.put('a', value);
  const propose = store.propose.bind(store);
  store.propose = (...proposal) => {
    store.change({ action: 'switch', on: true });
    propose(...proposal);
  };
  const { oldestVersion } = store.machine;
  await assert.rejects(bench.client.ask(KV, 'Compact', { revision: 3 }), /user name is empty/);
  assert.equal(store.machine.oldestVersion, oldestVersion);
});

test('Compact can be configured to keep the history that other protocols share', async (t) => {
  const bench = await open(t, false);
  for (const value of '123') await bench.put('a', value);
  await bench.client.ask(KV, 'Compact', { revision: 3 });
  assert.equal(await bench.range('a', '', { revision: 2 }), 'a=1@2,2,1 of 1');
  await assert.rejects(bench.client.ask(KV, 'Compact', { revision: 50 }), /^Error: 11: .* future revision$/);
});

test('a maximum revision below the first key also excludes the keys that the transaction has written', async (t) => {
  const store = openStore();
  const client = await serve(t, etcdAnswers(backendOf(store)), store);
  const key = bytesOf('a');
  for (const bound of [{ max_create_revision: 1 }, { max_mod_revision: 1 }, { max_mod_revision: -1 }]) {
    const success = [{ request_put: { key } }, { request_range: { key, ...bound } }];
    const { responses } = await client.ask('etcdserverpb.KV', 'Txn', { success });
    assert.deepEqual(responses[1]?.response_range?.kvs, []);
  }
});
