/** The longest Redis keys and the largest values, on a real server with default settings. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { redisCluster } from '../../support/redis-data.ts';

const MIB = 1024 * 1024;

const url = (name: string): string => `https://example.com/?q=${name.padStart(8_169, 'q')}`;

test('keys of 8 KiB and values of 16 MiB survive an export and a backup', async (t) => {
  const { cluster, redis, ok } = await redisCluster(t);
  const [file, backup] = [join(cluster.folder, 'keys.jsonl'), join(cluster.folder, 'keys.backup')];
  const value = 'v'.repeat(16 * MIB);
  const bitmap = Buffer.alloc(16 * MIB);
  bitmap[0] = bitmap[16 * MIB - 1] = 1;
  await redis.set(url('string'), value, 'EX', 1_000);
  await redis.rpush(url('list'), 'small', value.slice(0, 9));
  await redis.rpush(url('list'), value);
  for (const bit of [7, 8 * 16 * MIB - 1]) await redis.setbit(url('bitmap'), bit, 1);
  const check = async (): Promise<void> => {
    const keys: string[] = [];
    for await (const page of redis.scanStream({ count: 1 })) keys.push(...(page as string[]));
    assert.deepEqual(keys.sort(), ['bitmap', 'list', 'string'].map(url).sort());
    assert.ok((await redis.get(url('string'))) === value);
    assert.ok((await redis.ttl(url('string'))) > 0);
    assert.ok((await redis.lindex(url('list'), 2)) === value);
    assert.ok((await redis.getBuffer(url('bitmap')))?.equals(bitmap));
  };
  await ok('export', file);
  await ok('backup', backup);
  await check();
  for (const restore of [
    ['load', file],
    ['restore', backup, '--prefix', 'redis/'],
    ['restore', backup],
  ]) {
    await redis.flushall();
    await ok(...restore);
    await check();
  }
});

test('a key of 8 KiB wakes a blocked client, and has keyspace notifications', async (t) => {
  const { redis } = await redisCluster(t);
  const [worker, subscriber] = [redis.duplicate(), redis.duplicate()];
  t.after(() => [worker, subscriber].forEach((client) => client.disconnect()));
  const key = url('queue');
  await redis.config('SET', 'notify-keyspace-events', 'Kl');
  await subscriber.subscribe(`__keyspace@0__:${key}`);
  const event = new Promise((resolve) => subscriber.once('message', (_channel, name) => resolve(name)));
  const popped = worker.blpop(key, 0);
  await redis.watch(key);
  await redis.multi().rpush(key, 'job').exec();
  assert.deepEqual([await popped, await event], [[key, 'job'], 'rpush']);
});
