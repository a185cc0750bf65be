/** Servers with a memory limit, as in a container. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { redisClient, redisCluster } from '../../support/redis-data.ts';

const MIB = 2 ** 20;

/** A Node.js that sees a memory limit in the files of its control group, with either version of that interface. */
function limitedNode(directory: string, bytes: number): string {
  const script = `
    mount -t tmpfs none /sys/fs/cgroup
    for group in $(cut -d: -f3 /proc/self/cgroup); do
      mkdir -p /sys/fs/cgroup$group /sys/fs/cgroup/memory$group
      echo ${bytes} | tee /sys/fs/cgroup$group/memory.max /sys/fs/cgroup$group/memory.high \\
        /sys/fs/cgroup/memory$group/memory.limit_in_bytes /sys/fs/cgroup/memory$group/memory.soft_limit_in_bytes
    done >/dev/null
    exec "$0" "$@"`;
  const file = join(directory, 'node');
  writeFileSync(file, `#!/bin/sh\nexec unshare -m sh -ec '${script}' ${process.execPath} "$@"\n`, {
    mode: 0o755,
  });
  return file;
}

/** The memory that the kernel cannot reclaim from a process, which is what a container's limit must hold. */
const anonymousBytes = (pid: number | undefined): number =>
  1_024 * Number(/^RssAnon:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1]);

test('a server reads the limit of its container, and says what it needs', async (t) => {
  const { cluster, redis, ok } = await redisCluster(t);
  const logWith = async (bytes: number): Promise<string> => {
    // After a crash, the latest settings are only in the log.
    await cluster.kill('SIGKILL', 0);
    cluster.logs.clear();
    cluster.node = limitedNode(cluster.folder, bytes);
    cluster.start(0);
    await redis.set('key', 'value');
    return until(
      'it has logged its start',
      async () => /^.*reachable from/s.exec(cluster.logs.get(0) ?? '')?.[0],
    );
  };
  assert.match(await logWith(256 * MIB), /can use 256 MiB of memory, but needs 512 MiB under load/);
  const advice = await logWith(512 * MIB);
  assert.match(advice, /can use 512 MiB of memory, but one Redis request is allowed to use 1.25 GiB/);
  for (const [command] of advice.matchAll(/settings set \w+ \w+/g)) await ok(...command.split(' '));
  assert.doesNotMatch(await logWith(512 * MIB), /of memory/);
});

test('a small server takes the largest value, and refuses a command that it cannot hold', async (t) => {
  const { redis } = await redisCluster(t, { memoryBytesMax: '512MiB' });
  assert.equal(await redis.set('large', 'x'.repeat(16 * MIB)), 'OK');
  const keys = Array.from({ length: 600_000 }, (_, at) => `session:${at}`);
  await assert.rejects(redis.del(keys), /exceeds the limit of \d+ bytes \(the server's memory is too small/);
  assert.equal(await redis.del(keys.slice(0, 100_000).concat('large')), 1);
});

test('servers stay within 512 MiB under a flood of large values, while a follower falls behind', async (t) => {
  const ports = await freePorts(3);
  const settings = { memoryBytesMax: '512MiB', historyBytesMax: 64 * MIB, requestTimeoutMs: 300_000 };
  await using cluster = await ProcessCluster.create(3, settings, (id) => ({ RedisPort: ports[id] }));
  cluster.startAll();
  const leader = await cluster.leader();
  let peakBytes = 0;
  const sampler = setInterval(() => {
    peakBytes = Math.max(peakBytes, ...cluster.running.map((id) => anonymousBytes(cluster.pid(id))));
  }, 20);
  t.after(() => clearInterval(sampler));

  const value = Buffer.alloc(MIB / 2, 'x');
  const clients = Array.from({ length: 200 }, () => redisClient(t, ports[leader] ?? 0));
  const flood = (): Promise<unknown> =>
    Promise.all(clients.flatMap((redis, at) => [0, 1, 2, 3].map(() => redis.set(`key:${at}`, value))));
  const follower = (leader + 1) % 3;
  cluster.signal('SIGSTOP', follower);
  await flood().finally(() => cluster.signal('SIGCONT', follower));
  await flood();
  assert.equal(await redisClient(t, ports[follower] ?? 0).dbsize(), 200);
  clearInterval(sampler);
  t.diagnostic(`the peak was ${Math.round(peakBytes / MIB)} MiB`);
  assert.ok(peakBytes > 0 && peakBytes < 480 * MIB, `a server used ${peakBytes} bytes`);
});
