import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { after, test } from 'node:test';
import { startTestCluster } from '../verification/testing/index.ts';

const cluster = await startTestCluster({ servers: 1 });
after(() => cluster.close());

test('passing an AbortController as the signal is rejected before anything is sent', async () => {
  const db = await cluster.client();
  const signal = new AbortController() as unknown as AbortSignal;
  const { version } = await db.status();
  const calls: (() => unknown)[] = [
    () => db.put('key', 'value', { signal }),
    () => db.append('key', 'value', { signal }),
    () => db.cas('key', 1, 'value', { signal }),
    () => db.delete('key', { signal }),
    () => db.putHash('key', 'value', { signal }),
    () => db.batch([{ op: 'put', key: 'key', value: 'value' }], { signal }),
    () => db.get('key', { signal }),
    () => db.getMany(['key'], { signal }),
    () => db.range({ signal }),
    () => db.watch({ signal }),
    () => db.lease({ signal }),
    () => db.lock('key', { signal }, () => assert.fail('the lock must not be acquired')),
    () => db.election('key').campaign('me', { signal }),
    () => db.election('key').leader({ signal }),
    () => db.election('key').observe({ signal })[Symbol.asyncIterator]().next(),
    () => db.status({ signal }),
    () => cluster.client({ signal }),
  ];
  for (const call of calls) {
    await assert.rejects(
      async () => call(),
      { code: 'INVALID_ARGUMENT', message: /^signal must be an AbortSignal/ },
      call.toString(),
    );
  }
  assert.equal((await db.status()).version, version, 'nothing was changed');
});

test('a signal shared by many calls and clients gets one listener and aborts them all', async () => {
  const shutdown = new AbortController();
  const { signal } = shutdown;
  const db = await cluster.client();
  await db.election('held').campaign('another');
  const clients = await Promise.all(Array.from({ length: 20 }, () => cluster.client({ signal })));
  const calls = clients.flatMap(() => [
    db.watch({ prefix: 'nothing', signal })[Symbol.asyncIterator]().next(),
    db.lock('held', { signal }, () => assert.fail('held by another')),
  ]);
  await Promise.all(clients.map((_, i) => db.put(`key-${i}`, 'value', { signal })));
  // Node.js warns about more than ten listeners.
  assert.equal(getEventListeners(signal, 'abort').length, 1);
  shutdown.abort();
  await Promise.all(calls.map((call) => assert.rejects(call, { code: 'ABORTED' })));
  for (const client of clients) await assert.rejects(client.get('key'), { code: 'CLOSED' });
});

test('the caller’s signal aborts a lock’s signal only while the lock is held', async () => {
  const db = await cluster.client();
  const shutdown = new AbortController();
  const { signal } = shutdown;
  const former = await db.lock('brief', { signal }, (lock) => lock.signal);
  await db.lock('brief', { signal }, (lock) => {
    shutdown.abort('enough');
    assert.equal(lock.signal.reason, 'enough');
  });
  assert.equal(former.aborted, false);
});
