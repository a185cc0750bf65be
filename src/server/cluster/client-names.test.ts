import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nodeClock } from '../../base/node-clock.ts';
import type { Op } from '../../api/ops.ts';
import { Admission } from '../listeners/admission.ts';
import { EtcdPrincipals } from '../protocols/etcd/etcd-principals.ts';
import { start } from '#test/support/server/protocols/http/http.js';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import type { Principal } from '../service/access/principal.ts';
import type { WriteOutcome } from '../service/kv-service.ts';
import { CounterTimes } from './counter-times.ts';
import { Holders } from './holders.ts';
import { NO_PRESENCE, presenceOf, type PresenceQuestion } from './presence.ts';
import { visibleRequests, type ExplainedRequest } from './slow-requests.ts';

function openStore(): GuardedStore {
  const store = new GuardedStore(nodeClock);
  store.change({ action: 'set-user', user: 'other', roles: ['app'] });
  return store;
}

const userOf = ({ gate }: GuardedStore, certificate: string, clientName = ''): Principal =>
  Object.assign(gate.principal({ address: '10.0.0.1', certificate }), { clientName });

async function write({ service }: GuardedStore, principal: Principal, op: Op): Promise<number> {
  const outcome = await new Promise<WriteOutcome>((done) => service.write([op], Infinity, done, principal));
  assert.ok(outcome.ok);
  assert.equal(outcome.results[0]?.status, 'ok');
  return outcome.results[0].lease ?? 0;
}

/** The client name of each lock that a user sees. Without `isServerUp`, the holder's server has restarted. */
async function namesOf(store: GuardedStore, user: string, isServerUp: boolean): Promise<unknown[]> {
  const { machine, gate, service } = store;
  const admission = new Admission({ clock: nodeClock, connectionsMax: 1 });
  const parts = { clock: nodeClock, admission, leaseHolders: gate.leaseHolders, watches: service.watch };
  const counter = new CounterTimes(Infinity);
  const holders = new Holders({
    ...{ clock: nodeClock, machine, logTimeMs: () => 0, servers: () => [0] },
    times: { versions: counter, leases: counter, sessions: counter },
    ask: async (_, question) => (isServerUp ? presenceOf(parts, question as PresenceQuestion) : NO_PRESENCE),
  });
  return (await holders.page('locks', '', userOf(store, user))).rows.map(({ clientName }) => clientName);
}

test("only administrators and the same user see the name of a lock's holder", async () => {
  const store = openStore();
  for (const [key, name] of [
    ['app/named', 'mailer 3'],
    ['app/unnamed', ''],
  ] as const) {
    const principal = userOf(store, 'app', name);
    const lease = await write(store, principal, {
      op: 'lease-grant',
      ttlMs: 60_000,
      clientName: 'ignored',
    });
    const value = Buffer.alloc(0);
    await write(store, principal, { op: 'set', key, value, flags: 0, ttlMs: 0, when: 'absent', lease });
  }
  for (const isServerUp of [true, false]) {
    assert.deepEqual(await namesOf(store, 'ada', isServerUp), ['mailer 3', null]);
    assert.deepEqual(await namesOf(store, 'app', isServerUp), ['mailer 3', null]);
    assert.deepEqual(await namesOf(store, 'other', isServerUp), [null, null]);
  }
});

test('only administrators and the same user see the client of a slow request', () => {
  const store = openStore();
  store.change(
    { action: 'set-role', role: 'reader', grants: { read: [''], write: [], manage: [] } },
    { action: 'set-user', user: 'reader', roles: ['reader'] },
  );
  const client = { name: 'mailer', user: 'app' };
  const request: ExplainedRequest = {
    at: 0,
    server: 0,
    kind: 'write',
    key: 'app/1',
    client,
    totalMs: 1,
    steps: [],
    cause: '',
  };
  assert.deepEqual(
    ['ada', 'app', 'other', 'reader'].map((user) =>
      visibleRequests([request], userOf(store, user)).map((seen) => seen.client),
    ),
    [[client], [client], [undefined], [undefined]],
  );
});

test('an HTTP header names the client of one request', async (t) => {
  const store = openStore();
  const { ask } = await start(t, { store });
  const authorization = `Bearer ${store.addToken('app').text}`;
  const grant = async (name?: string): Promise<unknown> => {
    const headers = {
      authorization,
      'content-type': 'application/json',
      ...(name !== undefined && { 'kvraft-client-name': name }),
    };
    const response = await ask('POST', '/v1/leases', { headers, body: '{}' });
    const { lease, message } = (await response.json()) as { lease?: number; message?: string };
    return lease === undefined ? message : store.machine.lease(lease)?.clientName;
  };
  const longest = 'x'.repeat(128);
  const refusal = 'Kvraft-Client-Name must have 1 to 128 printable ASCII characters';
  for (const [name, expected] of [
    ['cron <1>', 'cron <1>'],
    [undefined, undefined],
    [longest, longest],
    ['', undefined],
    [`${longest}x`, refusal],
    ['caf\xe9', refusal],
  ])
    assert.equal(await grant(name), expected);
});

test('a gRPC client is named after the part of its user agent that the application has set', async () => {
  const store = openStore();
  const principals = new EtcdPrincipals(store.gate, undefined);
  const token = store.addToken('app').text;
  const identified: (readonly [Principal, string])[] = [];
  for (const [userAgent, name] of [
    ['grpc-go/1.59.0', ''],
    ['mailer/2 grpc-go/1.59.0', 'mailer/2'],
    ['my app grpc-python/1.60.0 grpc-c/37.0.0 (linux; chttp2)', 'my app'],
    ['tonic/0.12.3', ''],
    [`\x1b${'x'.repeat(200)}`, `?${'x'.repeat(127)}`],
    [undefined, ''],
  ] as const) {
    principals.setUserAgent(userAgent);
    for (const presented of [undefined, token]) {
      const principal = await new Promise((done) => principals.identify(presented, Infinity, done));
      identified.push([principal as Principal, name]);
    }
  }
  for (const [{ clientName }, name] of identified) assert.equal(clientName, name);
});
