import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { KvraftError } from '../../../common/errors.ts';
import { RELEASE } from '../../../common/releases.ts';
import { nodeClock } from '../../../base/node-clock.ts';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { fill, head, RawClient, start } from '#test/support/server/protocols/http/http.js';

async function open(t: TestContext, options: Parameters<typeof start>[1] = {}) {
  const running = await start(t, options);
  const send = async (
    method: string,
    path: string,
    body?: object,
    headers: Record<string, string> = {},
  ): Promise<[status: number, body: Record<string, unknown>]> => {
    const init = body === undefined ? {} : { body: JSON.stringify(body) };
    const response = await running.ask(method, path, {
      headers: { 'content-type': 'application/json', ...headers },
      ...init,
    });
    const text = await response.text();
    return [response.status, text.startsWith('{') ? (JSON.parse(text) as Record<string, unknown>) : {}];
  };
  const batch = (...operations: object[]): ReturnType<typeof send> =>
    send('POST', '/v1/batch', { operations });
  const read = async (key: string): Promise<string> => (await running.ask('GET', `/v1/keys/${key}`)).text();
  return { ...running, send, batch, read };
}

test('a batch is atomic, and its error identifies the operation that failed', async (t) => {
  const { batch, read, service } = await open(t);
  assert.deepEqual(
    await batch(
      { op: 'put', key: 'a%2F1', value: 'ä' },
      { op: 'put', key: 'é', base64: '/wA=', ttl: '1m', ifAbsent: true },
      { op: 'append', key: 'a/1', value: '!' },
      { op: 'delete', key: 'none' },
    ),
    [200, { versions: [1, 2, 3, 0] }],
  );
  assert.equal(await read('a/1'), 'ä!');
  assert.equal(await read('%C3%A9'), Buffer.of(0xff, 0).toString('utf8'));
  const refused = async (index: number, code: string, ...operations: object[]): Promise<void> => {
    const [status, body] = await batch(...operations);
    assert.deepEqual([status, body['code'], body['index']], [412, code, index]);
  };
  const put = { op: 'put', key: 'a/1', value: 'new' };
  await refused(1, 'VERSION_MISMATCH', put, { op: 'check', key: '%C3%A9', version: 1 });
  await refused(0, 'EXISTS', { op: 'check', key: 'a/1', version: null }, put);
  await refused(1, 'NOT_FOUND', put, { op: 'delete', key: 'none', ifVersion: 1 });
  assert.equal(await read('a/1'), 'ä!');
  assert.equal(service.machine.version, 3);
});

test('an invalid batch is rejected with the path of the invalid field', async (t) => {
  const { batch, send, service } = await open(t);
  const refused: [operation: object, text: RegExp][] = [
    [{ op: 'swap' }, /operations\[0\]\.op must be one of put, append, delete, check, but is "swap"/],
    [{ op: 'put', key: 'a' }, /operations\[0\] must have exactly one of value and base64/],
    [{ op: 'put', key: 'a', value: 5 }, /operations\[0\]\.value must be a string, but is 5/],
    [{ op: 'put', key: 'a', base64: '?' }, /base64 must be a value encoded/],
    [{ op: 'put', key: '', value: '' }, /a key must not be empty/],
    [{ op: 'put', key: 'a', value: '', tll: 5 }, /unknown field "tll"/],
    [{ op: 'put', key: 'a', value: '', ttl: 'soon' }, /invalid ttl soon/],
    [{ op: 'check', key: 'a' }, /operations\[0\]\.version must be an integer from 1 up, but is missing/],
    [{ op: 'put', key: 'a'.repeat(251), value: '' }, /operation 0 is too large/],
  ];
  for (const [operation, text] of refused) {
    const [status, { message }] = await batch(operation);
    assert.ok(status === 400 || status === 413, String(status));
    assert.match(String(message), text);
  }
  assert.equal((await send('POST', '/v1/batch', {}, { 'content-type': 'text/plain' }))[0], 415);
  assert.equal(service.machine.version, 0);
});

test('a lock has one holder, wakes its waiters, and fences off late writes', async (t) => {
  const { send, ask, read, service } = await open(t);
  const path = '/v1/locks/jobs%2F7';
  const [, first] = await send('POST', path, { ttl: '1m', value: 'ada' });
  assert.equal(await read('jobs/7'), 'ada');
  const { token } = first as { readonly token: number };
  assert.equal((await send('POST', path, {}))[0], 409);
  assert.equal((await send('POST', path, { wait: 0.05 }))[0], 409);
  const put = (fence: number): Promise<Response> =>
    ask('PUT', '/v1/keys/result', { headers: { 'kvraft-fence': `jobs%2F7;${fence}` }, body: 'v' });
  assert.equal((await put(token)).status, 201);
  assert.equal((await send('PUT', `${path}?token=${token}`))[0], 204);
  assert.equal((await send('PUT', `${path}?token=${token + 1}`))[0], 412);

  const waiting = send('POST', path, { wait: '1m' });
  const gone = new AbortController();
  const givesUp = ask('POST', path, {
    headers: { 'content-type': 'application/json' },
    body: '{"wait":60}',
    signal: gone.signal,
  });
  await send('GET', '/v1/keys');
  gone.abort();
  await assert.rejects(givesUp);
  assert.equal((await send('DELETE', `${path}?token=${token}`))[0], 204);
  const [status, next] = await waiting;
  assert.deepEqual([status, next['ttl']], [200, 10]);
  assert.ok(Number(next['token']) > token);
  const late = await put(token);
  assert.deepEqual([late.status, ((await late.json()) as { code: string }).code], [412, 'FENCED']);
  const fence = { lock: 'jobs%2F7', token };
  const operations = [{ op: 'put', key: 'result', value: 'late' }];
  assert.equal((await send('POST', '/v1/batch', { operations, fence }))[1]['code'], 'FENCED');
  assert.equal(await read('result'), 'v');
  assert.equal(service.machine.get('result')?.version, token + 1);
});

test('a wait for a lock fails when the leader is lost', async (t) => {
  const { send, service } = await open(t);
  await send('POST', '/v1/locks/job', {});
  const waiting = send('POST', '/v1/locks/job', { wait: '1m' });
  while (service.watch.count === 0) await send('GET', '/v1/keys');
  service.loseLeader();
  const [status, { code }] = await waiting;
  assert.deepEqual([status, code, service.watch.count], [503, 'NOT_LEADER', 0]);
});

test('a lagging server does not report a released lock as held', async (t) => {
  const { send, service } = await open(t, { silent: true });
  fill(service, ['job']);
  // The release was acknowledged elsewhere. This server applies it only when it next contacts the leader.
  service.write([{ op: 'delete', key: 'job', version: 0 }], 0, () => undefined);
  service.onRequest = () =>
    void setImmediate(() => {
      while (!service.isIdle) service.finishOne();
    });
  assert.equal((await send('POST', '/v1/locks/job', {}))[0], 200);
  assert.equal((await send('POST', '/v1/locks/job', {}))[0], 409);
});

test('a lock is not reported as held when the write that acquires it times out', async (t) => {
  const { send, service } = await open(t, { silent: true });
  for (const [outcome, expected] of [
    ['unknown', 504],
    ['not-applied', 503],
  ] as const) {
    const error = new KvraftError('TIMEOUT', 'no majority', { outcome, retryable: true });
    // The writes grant a lease, create the key, and revoke the lease.
    let writes = 0;
    service.onRequest = () => {
      const fails = ++writes === 2;
      setImmediate(() => (fails ? service.failOne(error) : service.finishOne()));
    };
    assert.equal((await send('POST', '/v1/locks/job', {}))[0], expected);
  }
});

test('keys are deleted with their lease', async (t) => {
  const { send, ask } = await open(t);
  const [, { lease, ttl }] = await send('POST', '/v1/leases', { ttl: 60 });
  assert.equal(ttl, 60);
  const put = (): Promise<Response> => ask('PUT', `/v1/keys/a?lease=${String(lease)}`, { body: 'v' });
  assert.equal((await put()).status, 201);
  assert.equal((await ask('HEAD', '/v1/keys/a')).status, 200);
  const path = `/v1/leases/${String(lease)}`;
  assert.deepEqual([(await send('PUT', path))[0], (await send('DELETE', path))[0]], [204, 204]);
  assert.equal((await ask('GET', '/v1/keys/a')).status, 404);
  assert.deepEqual([(await send('PUT', path))[0], (await send('DELETE', path))[0]], [404, 404]);
  assert.equal((await put()).status, 409);
});

test('a batch requires permission for each of its keys, and a lock for its name', async (t) => {
  const store = new GuardedStore(nodeClock);
  const { send } = await open(t, { store });
  const app = { authorization: `Basic ${Buffer.from('app:pässword').toString('base64')}` };
  const put = (key: string): object => ({ op: 'put', key, value: 'v' });
  const batch = (...keys: string[]): ReturnType<typeof send> =>
    send('POST', '/v1/batch', { operations: keys.map(put) }, app);
  const [status, { index }] = await batch('app/1', 'config/a');
  assert.deepEqual([status, index, store.valueOf('app/1')], [403, 1, null]);
  assert.equal((await batch('app/1', 'app/2'))[0], 200);
  assert.equal((await send('POST', '/v1/locks/config/a', {}, app))[0], 403);
  assert.equal((await send('POST', '/v1/locks/app/lock', {}, app))[0], 200);
  while (store.machine.leaseCount > 1) {
    await new Promise(setImmediate);
    store.catchUp();
  }
  assert.equal(store.machine.leaseCount, 1, 'a rejected request leaves no lease behind');
});

test('a client that half-closes after a lock request gets a response, unless it has to wait for the lock', async (t) => {
  const { listener } = await open(t);
  const statusOf = async (body: string): Promise<string | undefined> => {
    const client = new RawClient(listener.port);
    const fields = ['Content-Type: application/json', `Content-Length: ${body.length}`];
    client.socket.end(head('POST', '/v1/locks/l', ...fields) + body);
    await client.closed;
    return client.received.split(' ')[1];
  };
  assert.equal(await statusOf('{}'), '200');
  assert.equal(await statusOf('{}'), '409');
  assert.equal(await statusOf('{"wait":600}'), undefined);
});

test('Redis commands with a fence run only while the lock is held', async (t) => {
  const { send, read, service } = await open(t);
  service.machine.upgrade(RELEASE, service.logTimeMs);
  const [, { token }] = await send('POST', '/v1/locks/job', { ttl: '1m' });
  const run = (...command: string[]) =>
    send('POST', '/v1/redis', { commands: [command], fence: { lock: 'job', token } });
  assert.deepEqual(await run('SET', 'k', 'held'), [200, { replies: ['OK'] }]);
  await send('DELETE', `/v1/locks/job?token=${Number(token)}`);
  for (const [status, { code }] of [await run('SET', 'k', 'late'), await run('GET', 'k')])
    assert.deepEqual([status, code], [412, 'FENCED']);
  assert.equal(await read('redis/0/k'), 'held');
});

test('restore=true lifts the size limits, but neither permissions nor quotas', async (t) => {
  const store = new GuardedStore(nodeClock, {}, RELEASE);
  store.change(
    { action: 'set-quota', prefix: 'app/full/', keys: 0 },
    { action: 'set-quota', prefix: 'redis/0/full', keys: 0 },
  );
  store.catchUp();
  const { send } = await open(t, { store });
  const post = (path: string, body: object, login = 'app:pässword') =>
    send('POST', path, body, { authorization: `Basic ${Buffer.from(login).toString('base64')}` });
  const put = async (prefix: string, restore = true): Promise<number> => {
    const operations = [{ op: 'put', key: prefix.padEnd(400, 'k'), value: 'v' }];
    return (await post(`/v1/batch?restore=${restore}`, { operations }))[0];
  };
  assert.deepEqual(
    [await put('app/', false), await put('app/'), await put('config/'), await put('app/full/')],
    [413, 200, 403, 507],
  );
  const set = (key: string, login?: string) =>
    post('/v1/redis?restore=true', { commands: [['SET', key, 'v']] }, login);
  assert.equal((await set('k'))[0], 403);
  assert.match(JSON.stringify(await set('full', 'ada:secret')), /quota/);
  assert.deepEqual([store.valueOf('redis/0/k'), store.valueOf('redis/0/full')], [null, null]);
});
