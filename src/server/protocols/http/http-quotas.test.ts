import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nodeClock } from '../../../base/node-clock.ts';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { start } from '#test/support/server/protocols/http/http.js';

test('a storage quota gives 507, and a rate limit gives 429', async (t) => {
  const store = new GuardedStore({ ...nodeClock, monotonicMs: () => 0 });
  store.change(
    { action: 'switch', on: false },
    { action: 'set-quota', prefix: 'a/', keys: 1 },
    { action: 'set-quota', prefix: 'b/', requests: 1 },
  );
  store.catchUp();
  const { ask } = await start(t, { store });
  const answers: string[] = [];
  for (const [method, key] of [
    ['PUT', 'a/1'],
    ['PUT', 'a/2'],
    ['DELETE', 'a/1'],
    ['PUT', 'b/1'],
    ['GET', 'b/1'],
    ['PUT', 'b/1'],
  ] as const) {
    const response = await ask(method, `/v1/keys/${key}`, method === 'PUT' ? { body: 'x' } : {});
    await response.arrayBuffer();
    answers.push([response.status, response.headers.get('retry-after') ?? ''].join(' ').trim());
  }
  assert.deepEqual(answers, ['201', '507', '204', '201', '429 1', '429 1']);
});

test('Retry-After is the time until the most overdrawn quota admits a request', async (t) => {
  let nowMs = 0;
  const store = new GuardedStore({ ...nodeClock, monotonicMs: () => nowMs });
  store.change(
    { action: 'switch', on: false },
    { action: 'set-quota', prefix: '', requests: 20 },
    { action: 'set-quota', prefix: 'b/', requests: 3 },
    { action: 'set-quota', prefix: 'b/1', requests: 10 },
  );
  const { ask } = await start(t, { store });
  const keys = Array.from({ length: 100 }, () => 'b/1');
  assert.equal(store.service.check(store.gate.principal(), { type: 'keys', keys }), null);
  const answerTo = async (method: string): Promise<string> => {
    const response = await ask(method, '/v1/keys/b/1', method === 'PUT' ? { body: 'x' } : {});
    return `${response.status} ${response.headers.get('retry-after')} ${await response.text()}`;
  };
  for (const method of ['GET', 'PUT'])
    assert.match(await answerTo(method), /^429 33 .*try again in 33 seconds/);
  nowMs = 32_000;
  assert.match(await answerTo('GET'), /^429 1 /);
  nowMs = 33_000;
  assert.match(await answerTo('GET'), /^404 /);
});

test('lists and counts consume rate quota', async (t) => {
  const store = new GuardedStore({ ...nodeClock, monotonicMs: () => 0 });
  store.change({ action: 'switch', on: false }, { action: 'set-quota', prefix: 'b/', requests: 1 });
  const { ask } = await start(t, { store });
  const statuses: number[] = [];
  for (const query of ['prefix=b/', 'prefix=b/', 'prefix=b/&count=true', 'delimiter=/', 'prefix=c/']) {
    const response = await ask('GET', `/v1/keys?${query}`);
    await response.arrayBuffer();
    statuses.push(response.status);
  }
  assert.deepEqual(statuses, [200, 429, 429, 429, 200]);
});

test('a lease or lock above the limit of leases gets 503', async (t) => {
  const store = new GuardedStore(nodeClock, { leasesMax: 0 });
  store.change({ action: 'switch', on: false });
  const { ask } = await start(t, { store });
  for (const path of ['/v1/leases', '/v1/locks/job']) {
    const response = await ask('POST', path, {
      headers: { 'Content-Type': 'application/json' },
      body: '{"ttl":2}',
    });
    assert.match(`${response.status} ${await response.text()}`, /^503 .*OVERLOADED/);
  }
  assert.equal(store.machine.keyCount, 0);
});

test('a PUT that is refused consumes no rate quota and stores nothing', async (t) => {
  let nowMs = 0;
  let stepMs = 0;
  const store = new GuardedStore({ ...nodeClock, monotonicMs: () => (nowMs += stepMs) });
  store.change({ action: 'set-quota', prefix: '', requests: 1 });
  const { ask } = await start(t, { store });
  const headers = { authorization: `Bearer ${store.addToken('app').text}` };
  const statusOf = async (method: string, key: string): Promise<number> => {
    const response = await ask(method, `/v1/keys/${key}`, {
      headers,
      ...(method === 'PUT' && { body: 'x' }),
    });
    await response.arrayBuffer();
    return response.status;
  };
  assert.deepEqual([await statusOf('PUT', 'config/1'), await statusOf('GET', 'config/1')], [403, 404]);
  // Vary the clock step, so that the quota refills in the middle of some requests.
  const statuses = new Set<number>();
  for (stepMs = 10; stepMs < 50; stepMs++) {
    const status = await statusOf('PUT', `app/${stepMs}`);
    assert.equal(store.valueOf(`app/${stepMs}`), status === 201 ? 'x' : null, `status ${status}`);
    statuses.add(status);
  }
  assert.deepEqual(statuses, new Set([201, 429]));
});

test('a PUT to a write-only key succeeds, and does not reveal whether the key existed', async (t) => {
  const store = new GuardedStore(nodeClock);
  const ranges = [{ right: 'write', start: 'a', end: 'b' } as const];
  store.change({ action: 'set-role', role: 'app', grants: { read: [], write: [], manage: [], ranges } });
  const { ask } = await start(t, { store });
  const headers = { authorization: `Bearer ${store.addToken('app').text}` };
  const { status } = await ask('PUT', '/v1/keys/a', { headers, body: 'x' });
  assert.deepEqual([status, store.valueOf('a')], [204, 'x']);
});

test('at cluster version 6, a condition on a quota gives 501 without Retry-After', async (t) => {
  const store = new GuardedStore(nodeClock, {}, 6);
  const { ask } = await start(t, { store });
  const setQuota = async (): Promise<unknown[]> => {
    const { status, headers } = await ask('POST', '/v1/access', {
      headers: { 'content-type': 'application/json', authorization: `Basic ${btoa('ada:secret')}` },
      body: JSON.stringify({ op: 'set-quota', prefix: 'a/', keys: 1, ifLimits: null }),
    });
    return [status, headers.get('retry-after')];
  };
  assert.deepEqual(await setQuota(), [501, null]);
  store.machine.upgrade(7, store.logTimeMs);
  assert.deepEqual(await setQuota(), [200, null]);
});
