import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { after, test } from 'node:test';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import { startTestCluster } from '../../verification/testing/index.ts';
import { KvraftRateLimitStore } from './express-rate-limit.ts';

const cluster = await startTestCluster({ servers: 3 });
after(() => cluster.close());

test('application instances share one request count across a leader failure', async (t) => {
  const ask = async (): Promise<() => Promise<Response>> => {
    const store = new KvraftRateLimitStore(await cluster.client());
    const app = express();
    app.use(rateLimit({ store, limit: 3, windowMs: 60_000, standardHeaders: 'draft-7' }));
    app.get('/', (_, response) => response.end('hello'));
    const server = app.listen(0, '127.0.0.1');
    t.after(() => server.close());
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    return () => fetch(`http://127.0.0.1:${port}`, { headers: { connection: 'close' } });
  };
  const [one, two] = await Promise.all([ask(), ask()]);
  assert.equal((await one()).status, 200);
  cluster.crash(await cluster.leader());
  assert.equal((await two()).status, 200);
  const third = await one();
  assert.equal(third.status, 200);
  assert.match(third.headers.get('ratelimit') ?? '', /^limit=3, remaining=0, reset=\d\d$/);
  assert.equal((await two()).status, 429);
});

test('counts can be read, decremented and reset', async () => {
  const store = new KvraftRateLimitStore(await cluster.client(), { prefix: 'some:' });
  assert.equal(await store.get('ada'), undefined);
  const { resetTime } = await store.increment('ada');
  await store.increment('ada');
  await store.decrement('ada');
  const info = await store.get('ada');
  assert.equal(info?.totalHits, 1);
  assert.ok(Math.abs(Number(info.resetTime) - Number(resetTime)) < 1_000);
  await store.increment('alan');
  await store.resetKey('ada');
  assert.equal(await store.get('ada'), undefined);
  await store.resetAll();
  assert.equal(await store.get('alan'), undefined);
});
