import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { KvraftError, type Client } from '../index.ts';
import { startTestCluster } from '../../verification/testing/index.ts';
import { kvraftDriver } from './unstorage.ts';
import { largeCase } from '#test/support/full.js';

const cluster = await startTestCluster({ servers: 1 });
const client = await cluster.client();
after(() => cluster.close());

test('the driver writes and reads more items than fit in one batch', largeCase, async () => {
  const driver = kvraftDriver({ client, base: 'many' });
  const items = Array.from({ length: 5_000 }, (_, i) => ({ key: `${i}`, value: `value ${i}` }));
  await driver.setItems(items);
  assert.deepEqual(await driver.getItems(items), items);
});

test('a negative TTL deletes the item, and a TTL of 0 means no expiry', async () => {
  const driver = kvraftDriver({ client, base: 'over', ttl: 60 });
  const set = [
    (ttl: number) => driver.setItem('k', 'new', { ttl }),
    (ttl: number) => driver.setItemRaw('k', 'new', { ttl }),
    (ttl: number) => driver.setItems([{ key: 'k', value: 'new', options: { ttl } }]),
    (ttl: number) => driver.setItems([{ key: 'k', value: 'new' }], { ttl }),
  ];
  for (const write of set) {
    for (const ttl of [-1, -0.000_1]) {
      await driver.setItem('k', 'old');
      await write(ttl);
      assert.equal(await driver.getMeta('k'), null);
    }
    await write(0);
    assert.equal((await driver.getMeta('k'))?.ttl, undefined);
    assert.equal(await driver.getItem('k'), 'new');
  }
  assert.throws(() => kvraftDriver({ client, ttl: -1 }), { code: 'INVALID_ARGUMENT' });
});

test('a watch that cannot start rejects, and does not report the error a second time', async () => {
  const errors: Error[] = [];
  const refused = new KvraftError('PERMISSION_DENIED', 'not allowed');
  const watch = {
    started: Promise.reject(refused),
    [Symbol.asyncIterator]: () => ({ next: () => Promise.reject(refused) }),
  };
  const refusing = { watch: () => watch } as unknown as Client;
  const driver = kvraftDriver({ client: refusing, onWatchError: (error) => errors.push(error) });
  await assert.rejects(
    driver.watch(() => undefined),
    refused,
  );
  await setImmediate();
  assert.deepEqual(errors, []);
});
