import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { limits } from '../../../../common/limits.ts';
import { rangeOf } from '../../../../api/transaction.ts';
import type { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { etcdAnswers } from '../etcd-answers.ts';
import {
  backendOf,
  bytesOf,
  openStore,
  serve,
  type EtcdClient,
  type OpenCall,
} from '#test/support/server/protocols/etcd/etcd.js';
import type { Draft, ValueOf } from '../wire/message.ts';
import type { WatchCreateRequest, WatchRequest, WatchResponse } from '../wire/messages/watch.ts';

type Response = ValueOf<typeof WatchResponse>;
type Watch = OpenCall<ValueOf<typeof WatchRequest>, Response>;

async function open(t: TestContext): Promise<{ client: EtcdClient; store: GuardedStore; watch: Watch }> {
  const store = openStore();
  const client = await serve(t, etcdAnswers(backendOf(store)), store);
  return { client, store, watch: client.open('etcdserverpb.Watch', 'Watch') };
}

const put = (client: EtcdClient, key: string, value: string): Promise<unknown> =>
  client.ask('etcdserverpb.KV', 'Put', { key: bytesOf(key), value: bytesOf(value) });

/** Formats an event as `+key=value@revision` or `-key@revision`, with the previous value after a bar. */
const shown = ({ type, kv, prev_kv: before }: Response['events'][number]): string => {
  const text = type === 'PUT' ? `+${kv?.key.toString()}=${kv?.value.toString()}` : `-${kv?.key.toString()}`;
  return `${text}@${kv?.mod_revision}${before === undefined ? '' : `|${before.value.toString()}`}`;
};

/** Waits for `count` events of a watch, and returns one line per response that has events. */
async function events(watch: Watch, id: number, count: number): Promise<string[]> {
  const own = (all: readonly Response[]): Response[] =>
    all.filter(({ watch_id: of, events }) => of === BigInt(id) && events.length > 0);
  const all = await watch.until((all) => own(all).flatMap(({ events }) => events).length >= count);
  return own(all).map(({ events }) => events.map(shown).join(' '));
}

const create = async (
  watch: Watch,
  key: string,
  end: string,
  more: Draft<ValueOf<typeof WatchCreateRequest>> = {},
): Promise<void> => {
  const before = watch.responses.length;
  watch.send({ create_request: { key: bytesOf(key), range_end: bytesOf(end), ...more } });
  await watch.until((all) => all.slice(before).some(({ created }) => created));
};

test('watches get the changes to their keys from any revision, grouped by transaction', async (t) => {
  const { client, watch } = await open(t);
  await put(client, 'a', '1');
  await create(watch, 'a', 'c');
  await create(watch, 'a', '', { start_revision: 2, prev_kv: true });
  await put(client, 'x', '1');
  await client.ask('etcdserverpb.KV', 'Txn', {
    success: [
      { request_put: { key: bytesOf('a'), value: bytesOf('2') } },
      { request_put: { key: bytesOf('b'), value: bytesOf('2') } },
      { request_put: { key: bytesOf('x'), value: bytesOf('2') } },
    ],
  });
  await client.ask('etcdserverpb.KV', 'DeleteRange', { key: bytesOf('a'), range_end: bytesOf('z') });
  assert.deepEqual((await events(watch, 0, 4)).join(' '), '+a=2@6 +b=2@6 -a@9 -b@9');
  assert.equal((await events(watch, 1, 3)).join(' '), '+a=1@2 +a=2@6|1 -a@9|2');
  // A watch that starts within a transaction gets all of it.
  await create(watch, 'a', 'c', { start_revision: 5 });
  assert.equal((await events(watch, 2, 4)).join(' '), '+a=2@6 +b=2@6 -a@9 -b@9');
});

test('watches apply their filters and can be cancelled', async (t) => {
  const { client, watch } = await open(t);
  await create(watch, 'a', 'b', { filters: ['NOPUT'], watch_id: 7n });
  await create(watch, 'a', 'b', { filters: ['NODELETE'] });
  await put(client, 'a', '1');
  await client.ask('etcdserverpb.KV', 'DeleteRange', { key: bytesOf('a') });
  assert.deepEqual(await events(watch, 7, 1), ['-a@3']);
  assert.deepEqual(await events(watch, 0, 1), ['+a=1@2']);
  watch.send({ cancel_request: { watch_id: 7n } });
  await watch.until((all) => all.some(({ watch_id: id, canceled }) => id === 7n && canceled));
  await put(client, 'a', '2');
  await events(watch, 0, 2);
  await client.ask('etcdserverpb.KV', 'DeleteRange', { key: bytesOf('a') });
  await put(client, 'a', '3');
  await events(watch, 0, 3);
  assert.equal((await events(watch, 7, 1)).length, 1);
});

test('watch ids that differ only beyond 53 bits name different watches', async (t) => {
  const { watch } = await open(t);
  const ids = [2n ** 53n, 2n ** 53n + 1n, 2n ** 63n - 1n];
  for (const id of ids) await create(watch, 'a', '', { watch_id: id });
  assert.deepEqual(
    watch.responses.map(({ watch_id: id }) => id),
    ids,
  );
});

test('a watch from a compacted revision is cancelled with the oldest available revision', async (t) => {
  const { client, watch } = await open(t);
  for (const value of '12345') await put(client, 'a', value);
  await client.ask('etcdserverpb.KV', 'Compact', { revision: 4 });
  await create(watch, 'a', '', { start_revision: 2 });
  const all = await watch.until((all) => all.some(({ canceled }) => canceled));
  assert.equal(all.at(-1)?.compact_revision, 4);
  await create(watch, 'a', '', { start_revision: 4 });
  assert.equal((await events(watch, 1, 3)).join(' '), '+a=3@4 +a=4@5 +a=5@6');
});

test('progress is reported only after all earlier events', async (t) => {
  const { client, watch } = await open(t);
  await create(watch, 'a', '');
  for (let i = 0; i < 20; i++) {
    const writes = [put(client, 'a', String(i)), put(client, 'b', String(i))];
    watch.send({ progress_request: {} });
    await Promise.all(writes);
  }
  const all = await watch.until((all) => all.filter(({ watch_id: id }) => id === -1n).length >= 20);
  let reported = 0;
  for (const { watch_id: id, header, events } of all) {
    for (const { kv } of events)
      assert.ok(
        (kv?.mod_revision ?? 0) > reported,
        'no event follows a progress notification that covers it',
      );
    if (id === -1n) reported = header?.revision ?? 0;
  }
  assert.ok(reported > 1);
});

test('a flush is reported as a delete of each key', async (t) => {
  const { client, store, watch } = await open(t);
  await put(client, 'a', '1');
  await put(client, 'b', '2');
  await create(watch, 'a', 'c', { prev_kv: true });
  await new Promise((resolve) => store.service.write([{ op: 'flush' }], Infinity, resolve));
  assert.deepEqual(await events(watch, 0, 2), ['-a@4|1 -b@4|2']);
});

const transaction = (client: EtcdClient): Promise<unknown> =>
  client.ask('etcdserverpb.KV', 'Txn', {
    success: ['a', 'b'].map((key) => ({ request_put: { key: bytesOf(key), value: bytesOf('1') } })),
  });

test('a watch from a future revision, or from the compaction revision, gets the whole transaction', async (t) => {
  const { client, watch } = await open(t);
  await create(watch, 'a', 'c', { start_revision: 5 });
  await transaction(client);
  await transaction(client);
  assert.deepEqual(await events(watch, 0, 2), ['+a=1@5 +b=1@5']);
  await client.ask('etcdserverpb.KV', 'Compact', { revision: 5 });
  await create(watch, 'a', 'c', { start_revision: 5 });
  assert.deepEqual(await events(watch, 1, 2), ['+a=1@5 +b=1@5']);
});

test('a progress request is not answered with a revision below the start of a watch', async (t) => {
  const { client, watch } = await open(t);
  await create(watch, 'a', '', { start_revision: 3 });
  watch.send({ progress_request: {} });
  await create(watch, 'b', '');
  await put(client, 'b', '1');
  const all = await watch.until((all) => all.some(({ watch_id: id }) => id === -1n));
  assert.deepEqual(
    all.filter(({ watch_id: id }) => id === -1n).map(({ header }) => header?.revision),
    [2],
  );
});

test('watches and locks count toward the limit of the server, and a closed stream releases its watches', async (t) => {
  const { client, store, watch } = await open(t);
  const { service } = store;
  await client.ask('v3lockpb.Lock', 'Lock', { name: bytesOf('lock') });
  for (let i = 1; i < limits.watchesMax; i++)
    service.watch.onNextChange(service.self, rangeOf('idle'), 0, () => undefined);
  await create(watch, 'a', '');
  await create(watch, 'a', '');
  const [accepted, refused] = watch.responses;
  assert.deepEqual([accepted?.canceled, refused?.canceled], [false, true]);
  assert.match(refused?.cancel_reason ?? '', /^kvraft: too many watches: a server accepts 32768/);
  await assert.rejects(client.ask('v3lockpb.Lock', 'Lock', { name: bytesOf('lock') }), /too many requests/);
  watch.stream.close();
  while (service.watch.count === limits.watchesMax) await new Promise(setImmediate);
});

test('a watch is audited once, and so is the loss of its permission', async (t) => {
  const { client, store, watch } = await open(t);
  await create(watch, 'a', '');
  for (const value of '12') await put(client, 'a', value);
  await events(watch, 0, 2);
  store.change({ action: 'switch', on: true });
  store.service.write([{ op: 'flush' }], Infinity, () => undefined);
  const all = await watch.until((all) => all.some(({ canceled }) => canceled));
  assert.equal(all.at(-1)?.cancel_reason, 'etcdserver: permission denied');
  assert.deepEqual(
    store.audited.filter((line) => line.includes(' watch ')),
    ['nobody did watch a', 'nobody may not watch a'],
  );
});
