import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type AccessChange } from '../../kv/access/access-change.ts';
import type { WriteOp } from '../kv-service.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { GuardedStore } from './guarded-store.test-support.ts';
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
