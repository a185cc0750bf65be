import assert from 'node:assert/strict';
import { test } from 'node:test';
import { askAdmin } from '#dist/replication/net/admin-client.js';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { redisClient } from '../../support/redis-data.ts';

test('a lease serves reads without the followers, but does not pass for a quorum', async (t) => {
  const ports = await freePorts(3);
  await using cluster = await ProcessCluster.create(3, { leaseReads: true }, (id) => ({
    RedisPort: ports[id],
  }));
  cluster.startAll();
  const leader = await cluster.leader();
  const redis = redisClient(t, ports[leader]!);
  await redis.set('k', 'v');
  const followers = cluster.ids.filter((id) => id !== leader);
  const signal = (name: NodeJS.Signals): void => followers.forEach((id) => cluster.signal(name, id));
  const peerPort = { host: '127.0.0.1', port: cluster.address(leader).LogPort, timeoutMs: 30_000 };
  // A busy machine can use up the lease between the two reads.
  await until('a read is answered while the followers are stopped', async () => {
    await redis.get('k');
    signal('SIGSTOP');
    const serving = askAdmin(peerPort, { ask: 'serving' });
    let isAnswered = false;
    void redis.get('k').then(() => (isAnswered = true));
    assert.equal(await serving, false);
    const wasAnswered = isAnswered;
    signal('SIGCONT');
    return wasAnswered;
  });
});
