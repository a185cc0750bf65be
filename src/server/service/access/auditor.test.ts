import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type AccessChange } from '../../../api/access-change.ts';
import { oneKey, type TransactionRequest } from '../../../api/transaction.ts';
import type { WriteOp } from '../kv-service.ts';
import { nodeClock } from '../../../base/node-clock.ts';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import type { Principal } from './principal.ts';

const peer = { address: '10.0.0.7', certificate: null };
const set = (key: string): WriteOp => ({
  op: 'set',
  key,
  value: Buffer.of(1),
  flags: 0,
  ttlMs: 0,
  when: 'always',
});
const access = (change: AccessChange): WriteOp => ({ op: 'access', change });

/** Returns a principal after trying to log it in. */
async function enter(store: GuardedStore, user: string, password: string): Promise<Principal> {
  const principal = store.gate.principal(peer, 'text');
  await new Promise((resolve) => store.gate.enter(principal, { user, password }, Infinity, resolve));
  return principal;
}

const write = (store: GuardedStore, principal: Principal, ...ops: WriteOp[]): Promise<unknown> =>
  new Promise((resolve) => store.service.write(ops, Infinity, resolve, principal));

test('each allowed or denied action is audited once, with the user name', async () => {
  const store = new GuardedStore(nodeClock);
  const { audited } = store;
  const ada = await enter(store, 'ada', 'secret');
  const app = await enter(store, 'app', 'pässword');
  await enter(store, 'app', 'wrong');
  await write(store, app, set('app/1'), set('other'), set('app/2'));
  await write(store, app, set('other'));
  await write(store, app, { op: 'flush' });
  await write(store, app, access({ action: 'remove-user', user: 'ada' }));
  await write(store, ada, access({ action: 'set-user', user: 'bob', roles: [] }));
  await write(store, ada, access({ action: 'remove-quota', prefix: 'app/' }));
  await write(store, ada, access({ action: 'switch', on: false }));
  assert.deepEqual(audited, [
    'nobody may not login app',
    'app did set app/1',
    'app may not set other',
    'app did set app/2',
    'app may not set other',
    'app may not flush',
    'app may not remove-user ada',
    'ada did set-user bob {"roles":[]}',
    'ada did remove-quota app/',
    'ada did users-off',
  ]);
});

test('each condition and step of a transaction is audited once, with its operation and branch', async () => {
  const store = new GuardedStore(nodeClock);
  const ada = await enter(store, 'ada', 'secret');
  const put = { step: 'put', key: 'b', value: Buffer.of(1), lease: 0, withPrevious: true } as const;
  const conditions = [{ range: oneKey('a'), by: 'created', relation: 'equal', operand: 0 }] as const;
  const remove = { step: 'delete', range: { start: 'c', end: 'e' }, withPrevious: false } as const;
  const nested = {
    step: 'transaction',
    transaction: { conditions, ifHeld: [remove], otherwise: [] },
  } as const;
  const transactions: TransactionRequest[] = [
    { conditions: [], ifHeld: [put], otherwise: [] },
    { conditions, ifHeld: [{ ...put, withPrevious: false }], otherwise: [nested] },
  ];
  for (const transaction of transactions)
    store.service.check(ada, { type: 'write', ops: [{ op: 'transaction', transaction }] });
  assert.deepEqual(store.audited, [
    'ada did transaction b {"operation":"put","previous":true}',
    'ada did transaction a {"operation":"compare"}',
    'ada did transaction b {"operation":"put","branch":"success"}',
    'ada did transaction a {"operation":"compare","branch":"failure"}',
    'ada did transaction c {"operation":"delete","branch":"failure/success","end":"e"}',
  ]);
});

test('a rejected token is audited with its id, and with its user if the token is known', async () => {
  const store = new GuardedStore(nodeClock);
  const [, id] = store.addToken('app').text.split('_');
  const secret = 'x'.repeat(43);
  for (const token of [`kvraft_${id}_${secret}`, `kvraft_gone_${secret}`, secret])
    await new Promise((resolve) => store.gate.enter(store.gate.principal(), { token }, Infinity, resolve));
  assert.deepEqual(store.audited, [
    `nobody may not login app {"token":"${id}"}`,
    'nobody may not login  {"token":"gone"}',
    'nobody may not login  {"token":null}',
  ]);
});

test('a token that is sent in place of a user name is audited without its secret', async () => {
  const store = new GuardedStore(nodeClock);
  const { text } = store.addToken('app');
  await new Promise((resolve) =>
    store.gate.enter(store.gate.principal(), { user: text, password: 'app' }, Infinity, resolve),
  );
  assert.deepEqual(store.audited, [`nobody may not login kvraft_${text.split('_')[1]}_...`]);
});

test('the denial of a range names its prefix or both of its ends', async () => {
  const store = new GuardedStore(nodeClock);
  const app = await enter(store, 'app', 'pässword');
  for (const [start, end, text] of [
    ['s/', 's0', 'all keys with the prefix "s/"'],
    ['s', 'u', 'all keys from "s" to "u" (exclusive)'],
    ['s', null, 'all keys from "s" to the last key'],
    ['s', 's\0', '"s"'],
    ['', null, 'all keys'],
  ] as const) {
    const denial = store.service.check(app, { type: 'range', range: { start, end }, right: 'write' });
    assert.equal(denial?.message, `user "app" is not allowed to write ${text}`);
  }
});

test('each key that a Redis request uses is audited once, whether the request names it or not', async () => {
  const store = new GuardedStore(nodeClock);
  store.change({ action: 'set-role', role: 'app', grants: { read: [], write: ['redis/0/a'], manage: [] } });
  const app = await enter(store, 'app', 'pässword');
  const requestOf = (line: string) => ({ database: 0, resp: 2, commands: [line.split(' ')] }) as const;
  for (const line of ['rpush a 1 1', 'sort a get a* store ab', 'sort a get b*', 'flushdb'])
    await write(store, app, { op: 'redis', request: requestOf(line) });
  store.service.read(app, Infinity, (view) => view.ok && view.redis(requestOf('KEYS a*')), true);
  assert.deepEqual(store.audited, [
    'app did rpush redis/0/a',
    'app did sort redis/0/a',
    'app did sort redis/0/ab',
    'app did sort redis/0/a1 {"right":"read"}',
    'app did sort redis/0/a',
    'app may not sort redis/0/b1 {"right":"read"}',
    'app may not flushdb redis/0/',
    'app did keys redis/0/a {"right":"read"}',
  ]);
});

const redis = (...args: string[]): WriteOp => ({
  op: 'redis',
  request: { database: 0, resp: 2, commands: [args] },
});

test('the channels to which a script publishes are audited', async () => {
  const store = new GuardedStore(nodeClock);
  const script = redis('eval', `return redis.pcall('publish', 'c', 'x')`, '0');
  const ada = await enter(store, 'ada', 'secret');
  await write(store, ada, script);
  await write(store, await enter(store, 'app', 'pässword'), script);
  await write(store, ada, redis('publish', 'c', 'x'));
  assert.deepEqual(store.audited, [
    'ada did eval redis/channels/c {"right":"write"}',
    'app may not eval redis/channels/c {"right":"write"}',
    'ada did publish redis/channels/c',
  ]);
});

test('a user without any permission can neither run nor store a script', async () => {
  const store = new GuardedStore(nodeClock);
  store.change({ action: 'set-user', user: 'app', roles: [] });
  const app = await enter(store, 'app', 'pässword');
  const check = (op: WriteOp) => store.service.check(app, { type: 'write', ops: [op] })?.code;
  for (const name of ['EVAL', 'eval_ro', 'evalsha', 'evalsha_ro'])
    assert.equal(check(redis(name, 'return 1', '0')), 'PERMISSION_DENIED', name);
  assert.equal(check(redis('script', 'load', 'return 1')), 'PERMISSION_DENIED');
  assert.equal(check(redis('ping')), undefined);
});
