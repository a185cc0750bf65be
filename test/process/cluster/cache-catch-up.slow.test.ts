/** A cache on small disks keeps accepting writes while its leader keeps a log and a snapshot for a server that catches up. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { redisClient } from '../../support/redis-data.ts';
import { cannotMount, SmallDisk } from '../../support/small-disk.ts';

const DISK_MIB = 96;
const VALUE = Buffer.alloc(20_000, 'v');
/** About a megabyte. */
const BATCH = 50;

test('no write of a cache is refused while a slow server catches up', { skip: cannotMount() }, async (t) => {
  const ports = await freePorts(3);
  await using cluster = await ProcessCluster.create(3, {}, (id) => ({ RedisPort: ports[id] }));
  const mount = (id: number) => SmallDisk.mount(join(cluster.folder, 'data', `server-${id}`), DISK_MIB);
  using first = mount(0);
  using second = mount(1);
  using third = mount(2);
  cluster.startAll();
  const leader = await cluster.leader();
  const laggard = (leader + 1) % 3;
  const redis = redisClient(t, ports[leader]!);
  await redis.config('SET', 'maxmemory', '48mb', 'maxmemory-policy', 'allkeys-lru');
  let keys = 0;
  const write = async (batches: number): Promise<void> => {
    for (let left = batches; left > 0; left--) {
      const commands = Array.from({ length: BATCH }, () => ['set', `${keys++}`, VALUE]);
      for (const [error] of (await redis.pipeline(commands).exec())!) assert.ifError(error);
    }
  };
  await write(60);
  await cluster.kill('SIGKILL', laggard);
  await write(40);

  cluster.start(laggard);
  await cluster.up();
  {
    using _ = cluster.throttle(laggard);
    const hasInstalled = async (): Promise<boolean> => {
      await write(8);
      return cluster.logs.get(laggard)!.includes('installed a snapshot');
    };
    await until('the server has installed a snapshot', hasInstalled, 120_000);
  }
  const { commitIndex } = (await cluster.status(leader))!;
  await until('the server has caught up', async () => {
    await write(2);
    return ((await cluster.status(laggard))?.lastApplied ?? 0) >= commitIndex;
  });
  for (const id of cluster.ids.filter((each) => each !== laggard))
    assert.doesNotMatch(cluster.logs.get(id)!, /rejecting writes/);
  assert.ok([first, second, third].every(({ freeBytes }) => freeBytes > 0));
  const { keys: kept } = await cluster.converged();
  assert.ok(kept * VALUE.length > (DISK_MIB / 8) * 2 ** 20, `the cache has kept only ${kept} keys`);
});
