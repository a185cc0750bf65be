/** On a nearly full disk, only writes that add data are refused, and removing data lets them resume. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect, type Client } from '#dist/client/index.js';
import { redisOf } from '#dist/client/collections.js';
import { kvraft } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { redisClient } from '../../support/redis-data.ts';
import { RawRedis } from '../../support/server/protocols/redis/redis.ts';
import { cannotMount, SmallDisk } from '../../support/small-disk.ts';
import { TextClient } from '../../support/text-client.ts';

const MIB = 1024 * 1024;
/** The reserve is 18 MiB of this. Small values take more space than their size. */
const DISK_MIB = 144;
const DATA_MIB_MIN = 64;
const REFUSED = /^-OOM .*nearly full/;
const skip = cannotMount();

const mountFor = (cluster: ProcessCluster, id: number): SmallDisk =>
  SmallDisk.mount(join(cluster.folder, 'data', `server-${id}`), DISK_MIB);

const clientOf = (cluster: ProcessCluster, id: number): Promise<Client> =>
  connect({ servers: [`127.0.0.1:${cluster.address(id).ClientPort}`] });

/** Resolves to false if the write is refused for lack of space. */
const isAccepted = (write: Promise<unknown>): Promise<boolean> =>
  write.then(
    () => true,
    (error: unknown) => {
      assert.match(String(error), /nearly full/);
      return false;
    },
  );

async function areAccepted(redis: RawRedis, commands: readonly string[][]): Promise<boolean> {
  redis.send(...commands);
  let isAll = true;
  for (let left = commands.length; left > 0; left--) {
    const reply = await redis.next();
    if (!reply.startsWith('-')) continue;
    assert.match(reply, REFUSED);
    isAll = false;
  }
  return isAll;
}

/** A refusal can be temporary while changes wait for a checkpoint. Only that wait has a deadline, because the writes take long on a busy machine. */
async function fillDisk(add: () => Promise<boolean>, isCheckpointed: () => Promise<boolean>): Promise<void> {
  do {
    while (await add());
    await until('a checkpoint follows the refusal', isCheckpointed);
  } while (await add());
}

const times = <T>(length: number, each: (at: number) => T): T[] =>
  Array.from({ length }, (_, at) => each(at));

test('data that has filled the disk can be removed, and its space is used again', { skip }, async () => {
  const [RedisPort = 0] = await freePorts(1);
  await using cluster = await ProcessCluster.create(1, {}, () => ({ RedisPort }));
  using disk = mountFor(cluster, 0);
  cluster.startAll();
  await cluster.leader();
  await using client = await clientOf(cluster, 0);
  using redis = new RawRedis(RedisPort);
  const lease = await client.lease({ ttl: 600_000 });
  const mebibyte = 'v'.repeat(MIB);
  const [large, small] = [mebibyte.slice(0, MIB / 64), mebibyte.slice(0, 512)];
  const each = (count: number, command: (name: string) => string[]) => (step: number) =>
    areAccepted(
      redis,
      times(count, (at) => command(`${step}/${at}`)),
    );
  /** `add` takes about 1 MiB on the disk. */
  const kinds: Record<string, { add(step: number): Promise<boolean>; remove(steps: number): unknown }> = {
    'a range of large values': {
      add: (step) => isAccepted(client.put(`range/${step}`, mebibyte)),
      remove: () => client.deletePrefix('range/'),
    },
    'the keys of a lease': {
      add: (step) => isAccepted(client.put(`leased/${step}`, mebibyte, { lease })),
      remove: () => lease.revoke(),
    },
    'one DEL of all keys': {
      add: each(1, (name) => ['SET', name, mebibyte]),
      remove: (steps) => redis.expect([['DEL', ...times(steps, (step) => `${step}/0`)], /^:/]),
    },
    'a list that is trimmed': {
      add: each(64, () => ['RPUSH', 'list', large]),
      remove: () => redis.expect(['LTRIM list -1 -1', '+OK']),
    },
    'a stream that is trimmed': {
      add: each(64, () => ['XADD', 'stream', '*', 'field', large]),
      remove: () => redis.expect(['XTRIM stream MAXLEN 1', /^:/]),
    },
    'small values that are flushed': {
      add: each(1_024, (name) => ['SET', name, small]),
      remove: () => redis.expect(['FLUSHDB', '+OK']),
    },
  };
  // Each kind needs the space of the one before, so the first is repeated after the last.
  const order = Object.entries(kinds);
  for (const [name, kind] of [...order, ...order.slice(0, 1)]) {
    let steps = 0;
    // Earlier data may still be being freed.
    for (let stored = 0; stored < DATA_MIB_MIN; stored++)
      await until(`there is space for ${name}, after ${stored} MiB`, () => kind.add(steps++));
    await fillDisk(
      () => kind.add(steps++),
      async () => ((await cluster.status(0))?.unflushedBytes ?? Infinity) < MIB,
    );
    await kind.remove(steps);
    const [rejection] = /rejecting writes.*/.exec(cluster.logs.get(0) ?? '') ?? [];
    assert.equal(rejection, undefined, `the disk became full during ${name}: ${rejection}`);
  }
  assert.ok(disk.freeBytes > 0);
});

// A server acknowledges a reply at once. An idle typed client never does, like a server that has crashed.
for (const replies of ['acknowledged', 'unacknowledged'])
  test(`a full queue can be drained with ${replies} replies that exceed the reserve`, { skip }, async (t) => {
    const [RedisPort = 0] = await freePorts(1);
    await using cluster = await ProcessCluster.create(1, {}, () => ({ RedisPort }));
    using disk = mountFor(cluster, 0);
    cluster.startAll();
    await cluster.leader();
    const redis = redisClient(t, RedisPort);
    const jobs = times(2_048, () => Buffer.alloc(512, 'job'));
    const push = () => isAccepted(redis.rpush('jobs', ...jobs));
    const isCheckpointed = async () => (await cluster.status(0))?.unflushedBytes === 0;
    // A refusal outlasts the checkpoint that ends it, until the server has measured its disk again.
    for (let stored = 0; stored <= DATA_MIB_MIN; stored++)
      await until(`there is space after ${stored} MiB`, push);
    await fillDisk(push, isCheckpointed);
    await using client = await clientOf(cluster, 0);
    const pop = async (count: number) => {
      if (replies === 'acknowledged')
        return assert.equal((await redis.lpopBuffer('jobs', count))?.length, count);
      const sent = redisOf(client, t.signal, {}).send(0, [['LPOP', 'jobs', `${count}`]]);
      await assert.rejects(sent, /executed, but the reply exceeds/);
    };
    const length = await redis.llen('jobs');
    assert.ok(length * 512 > DATA_MIB_MIN * MIB);
    for (const count of [Math.ceil(length / 2), Math.floor(length / 2)]) {
      await pop(count);
      await until('a checkpoint follows the reply', async () => {
        assert.doesNotMatch(cluster.logs.get(0) ?? '', /rejecting writes/, 'the disk was never full');
        return isCheckpointed();
      });
    }
    assert.equal(await redis.llen('jobs'), 0);
    await until('writes resume', push);
    assert.ok(disk.freeBytes > 0);
  });

test(
  'a burst waits, and no removal from a hash that has filled the disk can take the rest',
  { skip },
  async (t) => {
    const [RedisPort = 0] = await freePorts(1);
    await using cluster = await ProcessCluster.create(1, {}, () => ({ RedisPort }));
    using disk = mountFor(cluster, 0);
    disk.remount('size=64m');
    cluster.startAll();
    await cluster.leader();
    const redis = redisClient(t, RedisPort);
    const value = 'v'.repeat(1_000);
    let fields = 0;
    const add = () => isAccepted(redis.hset('hash', ...times(250, () => [`${fields++}`, value]).flat()));
    // Each of these rewrites about four times its own size.
    assert.deepEqual(new Set(await Promise.all(times(64, add))), new Set([true]));
    while (await add());
    const length = await redis.hlen('hash');
    const removed = times(Math.floor(length / 4), (at) => `${4 * at}`);
    await assert.rejects(redis.hdel('hash', ...removed), /OOM the disks have space to rewrite only/);
    const [parts, singles] = [removed.slice(0, 2_000), removed.slice(2_000, 6_000)];
    await Promise.all(times(10, (at) => redis.hdel('hash', ...parts.slice(200 * at, 200 * (at + 1)))));
    await Promise.all(singles.map((field) => redis.hdel('hash', field)));
    assert.equal(await redis.hlen('hash'), length - parts.length - singles.length);
    await redis.del('hash');
    await until('writes resume', add);
    assert.doesNotMatch(cluster.logs.get(0) ?? '', /rejecting writes/, 'the disk was never full');
  },
);

/** Fills a disk until less than the smallest reserve is left, and takes what the server frees in response. */
const nearlyFill = (cluster: ProcessCluster, id: number, disk: SmallDisk): Promise<unknown> =>
  until('the server notices', async () => {
    disk.fill(7 * MIB);
    return cluster.logs.get(id)?.includes('the disk is nearly full');
  });

test('every protocol can remove data, but not add any, while a majority lacks space', { skip }, async () => {
  const [RedisPort = 0, HttpPort = 0, MemcachedPort = 0, EtcdPort = 0, otherPort = 0] = await freePorts(5);
  const ports = { RedisPort, HttpPort, MemcachedPort, EtcdPort };
  await using cluster = await ProcessCluster.create(
    3,
    {},
    (id) => [{ RedisPort: otherPort }, {}, ports][id] ?? {},
  );
  using first = mountFor(cluster, 0);
  using second = mountFor(cluster, 1);
  cluster.startAll();
  await cluster.leader();
  await using client = await clientOf(cluster, 2);
  using redis = new RawRedis(RedisPort);
  const [text, memcached] = [await cluster.client(2), await TextClient.connect(MemcachedPort)];
  const http = (method: string, path: string, body?: string): Promise<Response> =>
    fetch(`http://127.0.0.1:${HttpPort}/v1/${path}`, { method, body: body ?? null });
  const etcd = async (method: string, fields: Record<string, string>): Promise<string> => {
    const body = JSON.stringify(fields, (name, field: string) => (name === '' ? field : btoa(field)));
    return (await fetch(`http://127.0.0.1:${EtcdPort}/v3/kv/${method}`, { method: 'POST', body })).text();
  };
  const status = async (): Promise<string> => (await kvraft('status', '--config', cluster.configFile)).stdout;

  await nearlyFill(cluster, 0, first);
  assert.deepEqual((await status()).match(/^\w+ \[.*\]\n[^(\n]*\w/gm), [
    'warning [disk-low]\n  server 0 has a disk that is nearly full',
  ]);
  assert.match(await status(), /server\s+0\s+uses[^]*other\s+files\s+1[23]\d(\.\d)?\s+MiB/);
  const lease = await client.lease({ ttl: 600_000 });
  await client.put('leased', 'v', { lease });
  for (const key of ['rpc', 'text', 'memcached', 'http', 'etcd/1', 'etcd/2', 'range/1', 'stays'])
    await client.put(key, 'v');
  await redis.expect(
    ['MSET a 1 b 2 c 3', '+OK'],
    ['RPUSH list 1 2 3 4 5', ':5'],
    ['ZADD due 1 a 2 b 3 c', ':3'],
    ['XADD stream 1-0 f v', /1-0/],
    ['XGROUP CREATE stream group 0', '+OK'],
  );

  await nearlyFill(cluster, 1, second);
  await until('writes are refused', async () => !(await isAccepted(client.put('stays', 'v'))));
  await assert.rejects(client.put('new', 'v'), { code: 'NO_SPACE', outcome: 'not-applied' });
  await assert.rejects(client.batch([{ op: 'put', key: 'new', value: 'v' }]), { code: 'NO_SPACE' });
  assert.equal(await text.set('new', 'v'), 'ERR_INTERNAL');
  assert.match((await memcached.send('set new 0 0 1\r\nv\r\n')).line, /out of memory/);
  assert.match(await (await http('PUT', 'keys/new', 'v')).text(), /NO_SPACE/);
  assert.match(await etcd('put', { key: 'new', value: 'v' }), /database space exceeded/);

  // These two share a batch.
  const [isPut] = await Promise.all([isAccepted(client.put('new', 'v')), client.delete('rpc')]);
  assert.equal(isPut, false);
  await client.deletePrefix('range/');
  await lease.revoke();
  assert.equal(await text.delete('text'), 'DELETED');
  assert.equal((await memcached.send('delete memcached\r\n')).line, 'DELETED');
  assert.equal((await http('DELETE', 'keys/http')).status, 204);
  assert.match(await etcd('deleterange', { key: 'etcd/', range_end: 'etcd0' }), /"deleted":"2"/);
  using other = new RawRedis(otherPort);
  const [, , cursor] = (await redis.call('SCAN 0 COUNT 5')).split(' ');
  await other.expect([`SCAN ${cursor}`, '*2 $1 0 *1 $6 stream']);
  const consumer = "local job = redis.call('zpopmin', 'due')[1] return redis.call('rpush', 'active', job)";
  await redis.expect(
    ['SET new v', REFUSED],
    ['DEL a', ':1'],
    ['RPUSH list 6', REFUSED],
    ['UNLINK b', ':1'],
    ['EXPIRE c 100', ':1'],
    ['LPOP list', '$1 1'],
    ['LMOVE list taken LEFT RIGHT', '$1 2'],
    ['LTRIM list 0 0', '+OK'],
    ['ZREMRANGEBYSCORE due 3 3', ':1'],
    ['XREADGROUP GROUP group worker STREAMS stream >', /1-0/],
    ['XACK stream group 1-0', ':1'],
    ['XTRIM stream MAXLEN 0', ':1'],
    [['EVAL', consumer, '0'], ':1'],
    [['EVAL', "redis.call('rpush', 'list', 'job')", '0'], REFUSED],
    ['FLUSHDB', '+OK'],
  );
  assert.equal((await cluster.converged()).keys, 1);
  const metrics = await (await fetch(`http://127.0.0.1:${HttpPort}/metrics`)).text();
  assert.match(metrics, /"diskSpace"} [1-9]/);
  assert.match(metrics, /^kvraft_refuses_new_data 1$/m);
  assert.match(metrics, /^kvraft_disk_space_low 0$/m, 'this server has space');
  assert.match(
    await status(),
    /refuses writes that add data[^]*server 1 has a disk that is nearly full[^]* last refused .* diskSpace/,
  );
  assert.match(await (await http('GET', 'cluster')).text(), /its disk is nearly full/);
  text.close();
  memcached.close();

  // A restart replays the refusals.
  await cluster.kill('SIGKILL', 1);
  cluster.start(1);
  await cluster.up();
  assert.equal((await cluster.converged()).keys, 1);

  second.free();
  await until('writes are accepted', () => isAccepted(client.put('new', 'v')));
  assert.equal((await cluster.converged()).keys, 2);
  assert.doesNotMatch(await status(), /refuses writes/);
});

test(
  'a primary and its backup accept only removals while their disks are nearly full',
  { skip },
  async () => {
    await using cluster = await ProcessCluster.create({ size: 2, monitors: 1 });
    using first = mountFor(cluster, 0);
    using second = mountFor(cluster, 1);
    await cluster.launch();
    await using client = await clientOf(cluster, 0);
    await client.put('old', 'v');
    await nearlyFill(cluster, 0, first);
    await nearlyFill(cluster, 1, second);
    await until('writes are refused', async () => !(await isAccepted(client.put('old', 'v'))));
    await client.delete('old');
    first.free();
    second.free();
    await until('writes are accepted', () => isAccepted(client.put('new', 'v')));
    assert.equal((await cluster.converged()).keys, 1);
    // A server exits with an error if its disk is unmounted first.
    await cluster.kill('SIGKILL', 0, 1);
  },
);
