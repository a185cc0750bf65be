import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../common/errors.ts';
import type { BatchOperation, Client } from '../index.ts';
import { startTestCluster } from '../../verification/testing/index.ts';
import { readMany, writeMany } from './many.ts';
import { largeCase } from '#test/support/full.js';

const put = (key: string, value: string): BatchOperation => ({ op: 'put', key, value });
const names = (count: number): string[] => Array.from({ length: count }, (_, i) => `key-${i}`);

test('too many keys or operations for one call are split into several calls, in order', async () => {
  const calls: number[] = [];
  const client = {
    batch: async (operations: readonly BatchOperation[]) => {
      calls.push(operations.length);
      return Promise.resolve({ versions: operations.map(({ key }) => Number(String(key).slice(4))) });
    },
    getMany: async (keys: readonly string[]) => {
      calls.push(keys.length);
      return Promise.resolve(keys);
    },
  } as unknown as Client;
  const keys = names(10_000);
  const versions = await writeMany(
    client,
    keys.map((key) => put(key, 'value')),
  );
  assert.deepEqual(versions, [...keys.keys()]);
  assert.deepEqual(calls.splice(0), [4_096, 4_096, 1_808]);
  assert.deepEqual(await readMany(client, keys), keys);
  assert.deepEqual(calls, [2_500, 2_500, 2_500, 2_500]);
});

test('values that together exceed the size limit are split into several calls', largeCase, async () => {
  const cluster = await startTestCluster({ servers: 1 });
  try {
    // The server shares this process, and 20 MiB can take longer than the default timeout on a busy machine.
    const client = await cluster.client({ timeout: 120_000 });
    const keys = names(20);
    const value = 'v'.repeat(1024 * 1024);
    const puts = keys.map((key) => put(key, value));
    await assert.rejects(client.batch(puts), { code: 'TOO_LARGE' });
    assert.equal(new Set(await writeMany(client, puts)).size, 20);
    await assert.rejects(client.getMany(keys), { code: 'TOO_LARGE' });
    const entries = await readMany(client, keys);
    assert.deepEqual(
      entries.map((entry) => entry?.key),
      keys,
    );
  } finally {
    await cluster.close();
  }
});

test('a failure after some batches were written has an unknown outcome', async () => {
  const failing = (callsBefore: number): Client => {
    const batch = async (operations: readonly BatchOperation[]): Promise<unknown> => {
      if (callsBefore-- > 0) return Promise.resolve({ versions: operations.map(() => 1) });
      throw new KvraftError('NO_SPACE', 'the disk is full', { retryable: true });
    };
    return { batch } as Client;
  };
  const puts = names(5_000).map((key) => put(key, 'value'));
  await assert.rejects(writeMany(failing(0), puts), { message: 'the disk is full', outcome: 'not-applied' });
  await assert.rejects(writeMany(failing(1), puts), {
    code: 'NO_SPACE',
    message: 'failed after the first 4096 of 5000 operations: the disk is full',
    outcome: 'unknown',
    retryable: true,
  });
});
