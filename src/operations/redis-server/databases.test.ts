import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { aofOf, directoryWith } from '#test/support/aof.js';
import { fileOf, recordOf, string, time } from '#test/support/rdb.js';
import { redisStage } from '#test/support/server/protocols/redis/redis.js';
import { silentLogger } from '../../base/logger.ts';
import { requireDatabase } from '../../client/databases.ts';
import type { Client } from '../../client/index.ts';
import { DatabaseMap } from '../../migration/database-map.ts';
import { loadRedisData, type RedisLoadOptions } from '../../migration/load/load-redis-data.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { applyDatabases, prepareDatabases } from './databases.ts';
import { translate } from './translate.ts';

/** Resolves with the number of databases, followed by any warning. */
async function applied(client: Client, wanted: number): Promise<string> {
  const logger = FailureLog.of(silentLogger, nodeClock);
  return [await applyDatabases(client, wanted, logger), ...logger.ignored].join(' ');
}

function loadCommands(
  t: TestContext,
  client: Client,
  lines: string,
  options?: RedisLoadOptions,
): Promise<unknown> {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'appendonly.aof'), aofOf(...lines.split('; ')));
  return loadRedisData(client, join(directory, 'appendonly.aof'), options);
}

test('the server has as many databases as the directive says, or warns why not', async (t) => {
  const { cluster, open } = await redisStage(t);
  const [client, redis] = [await cluster.client(), await open()];
  await assert.rejects(requireDatabase(client, 20, {}), /a database from 0 to 15/);
  await client.put('redis/20/x', 'plain');
  assert.match(await applied(client, 32), /^16 .* keys of other protocols/);
  await client.delete('redis/20/x');
  assert.equal(await applied(client, translate(['--databases', '1025'], tmpdir()).databases), '1025');
  await requireDatabase(client, 1_024, {});
  await redis.expect(
    ['SET orders 7', '+OK'],
    ['SELECT 20', '+OK'],
    ['FLUSHDB', '+OK'],
    ['SET k v EX 100', '+OK'],
    ['SELECT 1025', '-ERR DB index is out of range'],
    ['CONFIG GET databases', '*2 $9 databases $4 1025'],
    ['INFO keyspace', / db0:keys=1,expires=0,\S+ db20:keys=1,expires=1,\S+ $/],
    ['CONFIG SET redisDatabases 16', /^-.* cannot change redisDatabases/],
  );
  assert.match(await applied(client, 4), /^21 .* database 20 has keys/);
  await redis.expect(['DEL k', ':1']);
  assert.equal(await applied(client, 4), '4');
  await redis.expect(
    ['SET k v', '-ERR DB index is out of range'],
    ['GET k', '-ERR DB index is out of range'],
    ['SELECT 0', '+OK'],
    ['SELECT 4', '-ERR DB index is out of range'],
    ['MULTI', '+OK'],
    ['SELECT 4', '+QUEUED'],
    ['EXEC', '*1 -ERR DB index is out of range'],
    ['GET orders', '$1 7'],
  );
  assert.match(await applied(client, translate(['--databases', 'x'], tmpdir()).databases), /^4 ignoring/);
  assert.match(await applied(client, 65_536), /^10000 .* the limit/);
});

test('a load needs only the databases that have keys at the end of its file', async (t) => {
  const client = await (await redisStage(t)).cluster.client();
  const keys = async (): Promise<string[]> => {
    const names: string[] = [];
    for await (const { key } of client.keys()) names.push(key);
    return names;
  };
  await loadCommands(t, client, 'SET a 1; SELECT 20; SET gone 1; FLUSHDB');
  const file = 'SET b 1; SELECT 20; RPUSH far x';
  await assert.rejects(loadCommands(t, client, file), /above 15 \(1\): redis\/20\/far\n.* at least 21$/);
  await loadCommands(t, client, file, { skipUnsupported: true });
  await loadCommands(t, client, file, { databases: new DatabaseMap([[20, 3]]) });
  assert.deepEqual(await keys(), ['redis/0/a', 'redis/0/b', 'redis/3/far']);
  await prepareDatabases(client, 21);
  await loadCommands(t, client, file);
  assert.ok((await keys()).includes('redis/20/far'));
});

test('a snapshot goes to the mapped databases of a cluster, and only once all of it has been checked', async (t) => {
  const { cluster, open } = await redisStage(t);
  const [client, redis] = [await cluster.client(), await open()];
  const key = (name: string): string => recordOf(`\0${string('v')}`, name);
  const directory = directoryWith(t, {
    'dump.rdb': fileOf(`${key('a')}\xfc${time(5)}${key('old')}\xfe\x14${key('far')}`),
  });
  await assert.rejects(loadRedisData(client, directory), /nothing was loaded[^]*at least 21/);
  await redis.expect(['DBSIZE', ':0']);
  const { keys, expired } = await loadRedisData(client, directory, { databases: new DatabaseMap([[20, 1]]) });
  assert.deepEqual([keys, expired], [2, 1]);
  await redis.expect(['EXISTS a far', ':1'], ['SELECT 1', '+OK'], ['EXISTS far', ':1']);
});
