import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { KvraftError } from '../common/errors.ts';
import { startTestCluster } from '../verification/testing/index.ts';
import { deletePrefix } from './delete-prefix.ts';
import type { Client, RangeOptions } from './index.ts';
import type { Bytes } from './options.ts';
import { largeCase } from '#test/support/full.js';

test('deletePrefix deletes all matching keys and has no range open while deleting', largeCase, async () => {
  const cluster = await startTestCluster({ servers: 1 });
  try {
    const client = await cluster.client();
    const others = ['user', 'user9', 'user;'];
    const keys = [...others, ...Array.from({ length: 1_200 }, (_, i) => `user:${i}`)];
    await client.batch(keys.map((key) => ({ op: 'put', key, value: '' })));
    let ranges = 0;
    const watched = {
      async *keys(options: RangeOptions) {
        ranges++;
        yield* client.keys(options);
        ranges--;
      },
      async delete(key: Bytes) {
        assert.equal(ranges, 0);
        return client.delete(key);
      },
    } as unknown as Client;
    assert.deepEqual(await deletePrefix(watched, 'user:'), { deleted: 1_200 });
    const left: string[] = [];
    for await (const { key } of client.keys()) left.push(key);
    assert.deepEqual(left, others);
    assert.deepEqual(await client.deletePrefix(''), { deleted: others.length });
    await assert.rejects(client.deletePrefix(undefined as unknown as string), { code: 'INVALID_ARGUMENT' });
  } finally {
    await cluster.close();
  }
});

test('deletePrefix reports a failure only after all its deletes have settled', async () => {
  const ended: string[] = [];
  const client = {
    async *keys() {
      for (const key of ['a', 'b', 'c']) yield Promise.resolve({ keyBytes: Buffer.from(key) });
    },
    async delete(key: Buffer) {
      if (key.toString() === 'a') throw new KvraftError('NO_SPACE', 'the disk is full', { retryable: true });
      await setImmediate();
      ended.push(key.toString());
      return { deleted: true };
    },
  } as unknown as Client;
  const message = 'failed after deleting 2 keys: the disk is full';
  await assert.rejects(deletePrefix(client, ''), { message, outcome: 'unknown', retryable: true });
  assert.deepEqual(ended, ['b', 'c']);
});
