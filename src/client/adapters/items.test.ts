import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import type { Client } from '../index.ts';
import { startTestCluster } from '../../verification/testing/index.ts';
import { KvClient } from '../kv-client.ts';
import { Items, textOf } from './items.ts';
import { keyOf } from './keys.ts';

const cluster = await startTestCluster({ servers: 1 });
const client = await cluster.client({ timeout: 60_000 });
after(() => cluster.close());

/** A client of the same cluster with a higher `keyBytesMax`. */
const raised: Client = Object.defineProperty(KvClient.bringingBack(client), 'keyBytesMax', { value: 1_024 });

test('a name that the servers accept is its own key, and the format of other keys is fixed', () => {
  assert.equal(keyOf(client, 'k'.repeat(250)), 'k'.repeat(250));
  assert.equal(keyOf(raised, 'k'.repeat(1_024)), 'k'.repeat(1_024));
  assert.equal(
    Buffer.from(keyOf(client, 'k'.repeat(251))).toString('latin1'),
    `${'k'.repeat(206)}\xff9Ydblc8dvhaH4i7-cDjbrfE204YfB9DTp3mPEpEFoy0`,
  );
});

test('items, also those of released adapters, survive a change of keyBytesMax in either direction', async () => {
  const name = 'n'.repeat(300);
  await raised.put(name, 'value 0');
  const [low, high] = [new Items(client), new Items(raised)];
  for (const [at, items] of [high, low, high, low].entries()) {
    assert.equal(textOf((await items.get(name))?.value ?? Buffer.of()), `value ${at}`);
    await items.write({ name, value: `value ${at + 1}` });
    assert.deepEqual(await items.names('n'), [name]);
  }
  assert.equal(await high.write({ name, value: null }), true);
  assert.equal(await low.get(name), null);
});
