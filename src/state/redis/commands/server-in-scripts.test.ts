import assert from 'node:assert/strict';
import { test } from 'node:test';
import { countsCommand } from './pubsub.ts';
import { assertError, Redis, type Parsed } from '#test/support/state/redis/redis.js';

const inScript = (redis: Redis, line: string): Parsed =>
  redis.call('eval', 'return redis.call(unpack(ARGV))', 0, ...line.split(' '));

test('a script sees the subscribers of all servers', () => {
  const redis = new Redis();
  redis.send({
    commands: [
      countsCommand(0, true, [
        ['cnews', 2],
        ['pn*', 1],
      ]),
    ],
  });
  redis.send({
    commands: [
      countsCommand(1, true, [
        ['cnews', 1],
        ['cother', 1],
        ['sshard', 4],
      ]),
    ],
  });
  assert.deepEqual(inScript(redis, 'PUBSUB NUMSUB news none'), ['news', 3, 'none', 0]);
  assert.deepEqual(inScript(redis, 'pubsub channels n*'), ['news']);
  assert.deepEqual(inScript(redis, 'pubsub shardchannels'), ['shard']);
  assert.deepEqual(inScript(redis, 'pubsub shardnumsub shard'), ['shard', 4]);
  assert.equal(inScript(redis, 'pubsub numpat'), 1);
  assertError(inScript(redis, 'pubsub numpat 1'), /Wrong number/);
  assertError(inScript(redis, 'pubsub nothing'), /Unknown Redis command/);
});

test('INFO in a script has the fields that are true of the cluster', () => {
  const redis = new Redis();
  assert.equal(inScript(redis, 'INFO Replication'), '# Replication\r\nrole:master\r\n');
  assert.match(
    inScript(redis, 'info') as string,
    /redis_version:7\.2\.0\r\n[^]*maxmemory_policy:noeviction\r\n/,
  );
});

test('INFO in a script reports the eviction policy of the selected database', () => {
  const redis = new Redis();
  const change = { action: 'set-quota', prefix: 'redis/1/', keys: 10, evict: 'allkeys-lru' } as const;
  redis.client.do(1, { op: 'access', change });
  const script = "redis.call('select', ARGV[1]) return redis.call('info'):match('maxmemory_policy:(%S+)')";
  assert.deepEqual(
    [0, 1].map((database) => redis.call('eval', script, 0, database)),
    ['noeviction', 'allkeys-lru'],
  );
});
