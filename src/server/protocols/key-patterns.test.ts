/** What Redis's key patterns grant on the protocols that have none. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { backendOf, bytesOf, put, serve } from '#test/support/server/protocols/etcd/etcd.js';
import { start } from '#test/support/server/protocols/http/http.js';
import { MemcachedBench } from '#test/support/server/protocols/memcached/memcached.js';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { prefixEnd } from '../../api/transaction.ts';
import type { Clock } from '../../base/clock.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { etcdAnswers } from './etcd/etcd-answers.ts';

const [OWN, READ, WRITE, OTHER, SECOND] = [
  'redis/0/a:own',
  'redis/0/r',
  'redis/0/w',
  'redis/0/other',
  'redis/1/a:own',
];
const KEYS = [OWN, READ, WRITE, OTHER, SECOND, 'a:own', 'redis/16/a:own', 'redis/channels/a:own'];

const CASES: readonly (readonly [commands: string, readable: string[], writable: string[]])[] = [
  ['+@all', [OWN, READ, SECOND], [OWN, WRITE, SECOND]],
  ['+@all -select', [OWN, READ], [OWN, WRITE]],
  ['+@all -select +select|2', [OWN, READ], [OWN, WRITE]],
  ['+@all -select +select|1', [OWN, READ, SECOND], [OWN, WRITE, SECOND]],
  ['+@all -get', [], [OWN, WRITE, SECOND]],
  ['+@all -set', [OWN, READ, SECOND], []],
  ['+@all -del', [OWN, READ, SECOND], []],
  ['+@all -scan', [], []],
];

function setRules(store: GuardedStore, commands: string): void {
  const rules = ['~*:own', '%R~r*', '%W~w*', '&*', ...commands.split(' ')];
  store.change({ action: 'set-role', role: 'app', grants: { read: [], write: [], manage: [], rules } });
}

function open(clock: Clock = nodeClock) {
  const store = new GuardedStore(clock);
  return { store, token: store.addToken('app').text };
}

type Attempt = (key: string) => boolean | Promise<boolean>;

async function checkCases(store: GuardedStore, reads: Attempt[], writes: Attempt[]): Promise<void> {
  for (const [commands, readable, writable] of CASES) {
    setRules(store, commands);
    for (const [attempts, wanted] of [
      [writes, writable],
      [reads, readable],
    ] as const)
      for (const [index, attempt] of attempts.entries()) {
        const allowed: string[] = [];
        for (const key of KEYS) if (await attempt(key)) allowed.push(key);
        assert.deepEqual(allowed, wanted, `${commands}, attempt ${index}`);
      }
  }
}

async function openHttp(t: TestContext) {
  const { store, token } = open();
  for (const key of KEYS) await put(store, key, 'v');
  const { ask } = await start(t, { store });
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
  const send = async (method: string, path: string, body: string | null = null) => {
    const response = await ask(method, path, { headers, body });
    const text = await response.text();
    assert.ok(response.ok || response.status === 403, text);
    return { isOk: response.ok, text };
  };
  return { store, send };
}

test('HTTP: keys, their history and listings', async (t) => {
  const { store, send } = await openHttp(t);
  await checkCases(
    store,
    [
      async (key) => (await send('GET', `/v1/keys/${key}`)).isOk,
      async (key) => (await send('GET', `/v1/history/${key}`)).isOk,
      async (key) => decodeURIComponent((await send('GET', '/v1/keys')).text).includes(`"key":"${key}"`),
    ],
    [async (key) => (await send('PUT', `/v1/keys/${key}`, 'v')).isOk],
  );
});

test('HTTP: a Redis command names only a database that the rules can select', async (t) => {
  const { store, send } = await openHttp(t);
  setRules(store, '+@all -select +select|2');
  for (const command of [
    ['GET', 'a:own'],
    ['SET', 'a:own', 'v'],
  ])
    for (const database of [0, 1, 2]) {
      const { isOk } = await send('POST', '/v1/redis', JSON.stringify({ db: database, commands: [command] }));
      assert.equal(isOk, database !== 1, `${command[0]} in ${database}`);
    }
});

test('etcd: keys, previous values and ranges', async (t) => {
  const { store, token } = open();
  const client = await serve(t, etcdAnswers(backendOf(store)), store);
  const allows = (method: 'Range' | 'Put' | 'DeleteRange', key: string, more = {}): Promise<boolean> =>
    client.ask('etcdserverpb.KV', method, { key: bytesOf(key), ...more }, { token }).then(
      () => true,
      (error: unknown) => (assert.match(String(error), /permission denied/), false),
    );
  await checkCases(store, [(key) => allows('Range', key)], [(key) => allows('Put', key)]);
  setRules(store, '+@all');
  for (const method of ['Put', 'DeleteRange'] as const)
    for (const key of [OWN, WRITE]) assert.equal(await allows(method, key, { prev_kv: true }), key === OWN);
  for (const prefix of [OWN, READ, WRITE, 'redis/0/', 'redis/']) {
    const range = { range_end: bytesOf(prefixEnd(prefix) as string) };
    assert.equal(await allows('Range', prefix, range), prefix === READ, prefix);
    assert.equal(await allows('DeleteRange', prefix, range), prefix === WRITE, prefix);
  }
});

test('memcached: keys and dumps', async () => {
  const clock = new ManualClock();
  const { store } = open(clock);
  for (const key of KEYS) void put(store, key, 'v');
  // A denied dump closes its connection.
  const ask = (request: string): string => {
    const bench = new MemcachedBench({ clock, service: store.service });
    bench.send(Buffer.from(`set auth 0 0 13\r\napp pässword\r\n${request}\r\n`).toString('latin1'));
    for (let turn = 0; turn < 50; turn++) clock.advance(0);
    const [login, reply = ''] = decodeURIComponent(bench.stream.take()).split(/(?<=^STORED)\r\n/);
    assert.equal(login, 'STORED');
    return reply;
  };
  await checkCases(
    store,
    [
      (key) => ask(`get ${key}`).startsWith('VALUE'),
      (key) => ask('lru_crawler metadump all').includes(`key=${key} `),
    ],
    [(key) => ask(`set ${key} 0 0 1\r\nv`) === 'STORED\r\n'],
  );
});
