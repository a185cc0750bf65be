import assert from 'node:assert/strict';
import { test } from 'node:test';
import { redisOf } from '../../client/collections.ts';
import { startTestCluster } from '../../verification/testing/index.ts';
import { call, type Send } from '../collections/commands.ts';
import { collectionLines, CollectionLoader, type CollectionLine } from './collection-lines.ts';
import { operationOf, parseObject } from './load-line.ts';

test('the other fields keep their TTLs if the longest-lived one changes during the export', async (t) => {
  const cluster = await startTestCluster({ servers: 1 });
  t.after(() => cluster.close());
  const { send, write } = redisOf(await cluster.client(), new AbortController().signal);
  for (const change of [
    ['HDEL', 'h', 'long'],
    ['HPERSIST', 'h', 'FIELDS', '1', 'long'],
    ['HSET', 'h', 'long', 'new'],
  ]) {
    await call(
      write,
      0,
      ['HSETEX', 'h', 'EX', '600', 'FIELDS', '1', 'short', 'v'],
      ['HSETEX', 'h', 'EX', '6000', 'FIELDS', '1', 'long', 'v'],
    );
    const overtaken: Send = async (database, commands) => {
      if (commands.some(([name]) => name === 'HPTTL')) await call(write, 0, change);
      return send(database, commands);
    };
    const lines = collectionLines(overtaken, 'redis/0/h', 'hash', { version: 1, ttl: null });
    const [line = ''] = await Array.fromAsync(lines);
    await new CollectionLoader(write).apply(operationOf(parseObject(line), '') as CollectionLine);
    const ttl = Number(await call(send, 0, ['HTTL', 'h', 'FIELDS', '1', 'short']));
    assert.ok(ttl > 500 && ttl <= 600, `${change[0]}: ${ttl}`);
  }
});
