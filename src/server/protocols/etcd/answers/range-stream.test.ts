import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nodeClock } from '../../../../base/node-clock.ts';
import { LOAD_PREFIX } from '../../../../api/export/own-keys.ts';
import { backendOf, put, serve } from '#test/support/server/protocols/etcd/etcd.js';
import { boundsOf, KvBench } from '#test/support/server/protocols/etcd/kv/kv-bench.js';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { set } from '#test/support/state/kv.js';
import { etcdAnswers } from '../etcd-answers.ts';
import type { ValueOf } from '../wire/message.ts';
import type { RangeResponse } from '../wire/messages/kv.ts';

type Response = ValueOf<typeof RangeResponse>;

const ALL = boundsOf('', null);

function filledBench(keys: number, value = 'v'): KvBench {
  const bench = new KvBench();
  bench.write(...Array.from({ length: keys }, (_, i) => set(`k/${i}`, value)), set(`${LOAD_PREFIX}x`, ''));
  return bench;
}

/** Reads the rest of a stream, and merges all chunks as a client does. */
function merged({ next }: ReturnType<KvBench['stream']>, ...chunks: Response[]): Response {
  for (let chunk = next(); chunk !== null; chunk = next()) chunks.push(chunk);
  for (const { header, more, count } of chunks.slice(0, -1))
    assert.deepEqual([header, more, count], [undefined, false, 0]);
  return { ...chunks.at(-1)!, kvs: chunks.flatMap(({ kvs }) => kvs) };
}

test('the chunks merge into the response of Range', () => {
  const [bench, reference] = [filledBench(1_002), filledBench(1_002)];
  for (const options of [
    ...[0, 1, 1_000, 1_001, 1_002].map((limit) => ({ limit })),
    // This page starts where an earlier one has ended, so its count is cached.
    { ...boundsOf('k/0\0', null), limit: 1 },
    ...[{ count_only: true, limit: 1 }, { keys_only: true, limit: 3 }, { revision: 1 }, { revision: 5 }],
    ...[boundsOf('k/1', ''), boundsOf('absent', ''), boundsOf('z', 'a')],
  ])
    assert.deepEqual(
      merged(bench.stream({ ...ALL, ...options })),
      reference.ask('Range', { ...ALL, ...options }),
    );
});

test('a slow client gets one revision in small chunks, and none after it has cancelled', () => {
  const bench = filledBench(5, 'v'.repeat(400_000));
  const expected = bench.ask('Range', ALL);
  const [slow, cancelled] = [bench.stream(ALL), bench.stream(ALL)];
  const first = slow.next()!;
  assert(first.kvs.length <= 3);
  bench.ask('DeleteRange', ALL);
  bench.write(set('k/9', 'later'));
  assert.deepEqual(merged(slow, first), expected);
  cancelled.next();
  cancelled.cancel();
  assert.throws(cancelled.next, /silent/);
});

test("invalid requests get etcd's errors", () => {
  const bench = filledBench(3);
  bench.ask('Compact', { revision: 3 });
  for (const [options, error] of [
    [{ key: Buffer.alloc(0) }, /key is not provided/],
    [{ revision: 2 }, /has been compacted/],
    [{ revision: 99 }, /future revision/],
    [{ sort_order: 'DESCEND' }, /custom sort orders/],
    [{ sort_target: 'MOD' }, /custom sort orders/],
    [{ min_mod_revision: 1 }, /revision filters/],
    [{ max_create_revision: -1 }, /revision filters/],
  ] as const)
    assert.throws(bench.stream({ ...ALL, ...options }).next, error);
});

test('a stream is audited once, and ends when its user loses the permission', async (t) => {
  const store = new GuardedStore(nodeClock);
  for (let i = 0; i < 8; i++) await put(store, `app/${i}`, 'v'.repeat(600_000));
  const client = await serve(t, etcdAnswers(backendOf(store)), store);
  const call = client.open('etcdserverpb.KV', 'RangeStream', { token: store.addToken('app').text });
  call.send(boundsOf('app/', 'app0'));
  call.stream.end();
  await call.until((chunks) => chunks.length > 0);
  store.change({ action: 'set-user', user: 'app', roles: [] });
  await call.closed;
  assert.equal(call.status?.message, 'etcdserver: permission denied');
  assert.equal(store.audited.filter((line) => line.startsWith('app did range')).length, 1);
});
