import assert from 'node:assert/strict';
import { closeSync, existsSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from '#dist/client/index.js';
import { kvraft } from '../../support/command.ts';
import { full } from '../../support/full.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until, useProductionTimeouts } from '../../support/processes.ts';
import { CLOSED, RawRedis } from '../../support/server/protocols/redis/redis.ts';
import { cannotMount, SmallDisk } from '../../support/small-disk.ts';

useProductionTimeouts();

const MIB = 1024 * 1024;
/** The first log segment is smaller than the later ones. */
const FIRST_SEGMENT_BYTES = 4 * MIB;
/** Enough for a few log segments and the state. */
const DISK_MIB = 200;
/** With a short log, a checkpoint hits the full disk long before the log segment fills. */
const settings = { logBytesMax: MIB, requestTimeoutMs: 5_000 };
const value = Buffer.alloc(64 * 1024, 'v');

const skip = cannotMount();
const skipLong = skip || (!full && 'only in the full tests');

const mountFor = (cluster: ProcessCluster, id: number): SmallDisk =>
  SmallDisk.mount(join(cluster.folder, 'data', `server-${id}`), DISK_MIB);

/** Waits until the server has allocated its log, then fills the rest of the disk. */
async function fill(cluster: ProcessCluster, id: number, disk: SmallDisk): Promise<void> {
  await until(
    'the log is allocated',
    async () => ((await cluster.status(id))?.walBytesOnDisk ?? 0) > FIRST_SEGMENT_BYTES,
  );
  disk.keepFull();
}

/**
 * Fills the disks of all servers while a write is only in the log, so that their checkpoints fail. Returns the number of acknowledged
 * writes.
 */
async function writeUntilRefused(
  cluster: ProcessCluster,
  server: number,
  disks: readonly SmallDisk[],
): Promise<number> {
  const client = await cluster.client(server);
  const hasSettled = async (id: number) => {
    const status = await cluster.status(id);
    return status?.refusal !== '' || status.unflushedBytes === 0 ? status : null;
  };
  let written = 0;
  // A checkpoint can come before its disk is full. That server would accept the next write, if it is or becomes the leader.
  await until('all checkpoints fail', async () => {
    for (const disk of disks) disk.free();
    for (const disk of disks) disk.fill(32 * MIB);
    if (!(await client.set(`key-${written}`, value)).startsWith('OK ')) return false;
    written++;
    for (const disk of disks) disk.keepFull();
    const settled = cluster.ids.map((id) => until('the checkpoint has ended', () => hasSettled(id)));
    return (await Promise.all(settled)).every(({ refusal }) => refusal !== '');
  });
  const began = performance.now();
  assert.equal(await client.set('refused', value), 'ERR_INTERNAL');
  assert.ok(
    performance.now() - began < settings.requestTimeoutMs / 2,
    'a write that was definitely not applied is refused immediately',
  );
  client.close();
  return written;
}

async function assertAllThere(cluster: ProcessCluster, server: number, count: number): Promise<void> {
  const client = await cluster.client(server);
  for (let i = 0; i < count; i++) {
    assert.equal((await client.send(`get key-${i}\r\n`)).value?.length, value.length, `key-${i}`);
  }
  client.close();
}

/** Whether server 0 has logged that its disk is full. */
const saysFull = (cluster: ProcessCluster): boolean =>
  /rejecting writes, and reads once this server falls behind: .*(the disk is full|ENOSPC)/.test(
    cluster.logs.get(0) ?? '',
  );

const takesWrites = (cluster: ProcessCluster, server: number): Promise<true> =>
  until('writes are accepted', async () => {
    const client = await cluster.client(server);
    const reply = await client.set('again', 'x').catch(() => '');
    client.close();
    return reply.startsWith('OK ') ? (true as const) : null;
  });

test('a server without disk space for its initial files exits with a clear error', { skip }, async () => {
  await using cluster = await ProcessCluster.create(1, settings);
  const folder = join(cluster.folder, 'data', 'server-0');
  for (const kibibytes of [4, 8, 12, 16, 20, 24, 40, 64]) {
    using disk = SmallDisk.mount(folder, kibibytes / 1024);
    assert.ok(disk.freeBytes > 0);
    const { code, stderr } = await kvraft('server', '0', '--config', cluster.configFile);
    assert.equal(code, 1, `${kibibytes} KiB: ${stderr}`);
    assert.match(stderr, /ENOSPC|the disk is full/, `${kibibytes} KiB`);
  }
});

test(
  'a server on a full disk refuses writes, serves reads, and recovers once space is freed',
  { skip },
  async () => {
    await using cluster = await ProcessCluster.create(1, settings);
    using disk = mountFor(cluster, 0);
    cluster.startAll();
    await cluster.leader();
    const written = await writeUntilRefused(cluster, 0, [disk]);
    await until('the full disk is logged', async () => saysFull(cluster));
    const { stdout } = await kvraft('status', '--config', cluster.configFile);
    assert.match(stdout, /^ +server 0 rejects writes: .*(the disk is full|ENOSPC)/m);
    const transfer = await kvraft('leader', 'transfer', '0', '--config', cluster.configFile);
    assert.match(transfer.stderr, /server 0 cannot become the leader .*(the disk is full|ENOSPC)/);
    await using client = await connect({ servers: [`127.0.0.1:${cluster.address(0).ClientPort}`] });
    await assert.rejects(client.put('key', 'value', { timeout: 1_000 }), {
      code: 'NO_SPACE',
      outcome: 'not-applied',
      message: /^the disk is full or nearly full, so only removals are accepted/,
    });
    await assertAllThere(cluster, 0, written);
    disk.free();
    await takesWrites(cluster, 0);
    await until('the recovery is logged', async () =>
      cluster.logs.get(0)?.includes('accepting writes again'),
    );
    await assertAllThere(cluster, 0, written);
    assert.equal((await cluster.status(0))?.keys, written + 1, 'refused writes were not applied');

    // The server also recovers from a crash while the disk is full.
    await writeUntilRefused(cluster, 0, [disk]);
    await cluster.kill('SIGKILL', 0);
    cluster.startAll();
    await cluster.leader();
    await assertAllThere(cluster, 0, written);
    disk.free();
    await takesWrites(cluster, 0);
    // LMDB prints its own message for a failed write, which must not flood the log.
    const lines = cluster.logs.get(0)?.trimEnd().split('\n') ?? [];
    const printed = lines.filter((line) => /^Write error: [^{]+$/.test(line));
    assert.ok(printed.length <= 4, printed.join('\n'));
    for (const line of lines.slice(1)) if (!printed.includes(line)) assert.match(line, /^\{.*\}$/);
  },
);

test('on a full disk, a removal that does not fit into the log blocks no smaller one', { skip }, async () => {
  const [RedisPort = 0] = await freePorts(1);
  await using cluster = await ProcessCluster.create(1, settings, () => ({ RedisPort }));
  using disk = mountFor(cluster, 0);
  cluster.startAll();
  await cluster.leader();
  using redis = new RawRedis(RedisPort);
  await redis.expect(['MSET a 1 b 2', '+OK']);
  await writeUntilRefused(cluster, 0, [disk]);
  const keys = Array.from({ length: 5_000 }, (_, at) => String(at).padEnd(200, '.'));
  await until('the large removal is refused', async () => {
    const reply = await redis.call(['DEL', ...keys]);
    assert.match(reply, /^:0$|^-OOM .*delete data first, with at most \d+ bytes of requests/);
    return reply !== ':0';
  });
  await redis.expect(['DEL a b', ':2']);
});

test(
  'a cluster whose disks are all full recovers and converges once space is freed',
  { skip: skipLong },
  async () => {
    await using cluster = await ProcessCluster.create(3, settings);
    using a = mountFor(cluster, 0);
    using b = mountFor(cluster, 1);
    using c = mountFor(cluster, 2);
    const disks = [a, b, c];
    cluster.startAll();
    await cluster.leader();
    const written = await writeUntilRefused(cluster, 0, disks);
    for (const id of cluster.ids) await assertAllThere(cluster, id, Math.min(written, 10));
    for (const disk of disks) disk.free();
    for (const id of cluster.ids) await takesWrites(cluster, id);
    for (const id of cluster.ids) await assertAllThere(cluster, id, written);
    assert.equal(cluster.running.length, 3, 'no server exited');
    await cluster.converged();
  },
);

test('a leader whose disk is full steps down, and catches up once space is freed', { skip }, async () => {
  await using cluster = await ProcessCluster.create(3, settings);
  using disk = mountFor(cluster, 0);
  cluster.startAll();
  await cluster.leader();
  const client = await cluster.client(1);
  await fill(cluster, 0, disk);
  let written = 0;
  const write = async (count: number): Promise<void> => {
    for (const end = written + count; written < end;) {
      // Writes are refused only while the server with the full disk is the leader.
      if ((await client.set(`key-${written}`, value)).startsWith('OK ')) written++;
    }
  };
  await write(100);
  await until('the server with the full disk is not the leader', async () => (await cluster.leader()) !== 0);
  await write(100);
  await until('the full disk is logged', async () => saysFull(cluster));
  disk.free();
  await takesWrites(cluster, 0);
  await assertAllThere(cluster, 0, written);
  assert.equal(cluster.running.length, 3, 'no server exited');
  client.close();
  await cluster.converged();
});

test('a follower that is behind on a full disk sends its writers elsewhere', { skip }, async () => {
  const ports = await freePorts(3);
  await using cluster = await ProcessCluster.create(3, settings, (id) => ({ RedisPort: ports[id] }));
  using disk = mountFor(cluster, 0);
  cluster.startAll();
  await cluster.leader();
  await fill(cluster, 0, disk);
  let attempts = 0;
  await until('a write is refused on the follower', async () => {
    using redis = new RawRedis(ports[0] ?? 0);
    for (;;) {
      const reply = await redis.call(['SET', `key-${++attempts}`, value.toString()]);
      if (reply !== '+OK') return /^-OOM this server is behind .*try another server/.test(reply);
    }
  });
  using other = new RawRedis(ports[1] ?? 0);
  await other.expect([`EXISTS key-${attempts}`, ':0'], ['SET elsewhere 1', '+OK']);
  disk.free();
  await takesWrites(cluster, 0);
  await cluster.converged();
});

test('a snapshot that does not fit on the disk is logged and retried', { skip: skipLong }, async () => {
  await using cluster = await ProcessCluster.create(3, settings);
  using disk = mountFor(cluster, 2);
  const keys = Array.from({ length: 400 }, (_, i) => `key-${i}`);
  // The values alone do not fit, whatever the log takes.
  disk.remount(`size=${keys.length * value.length - MIB}`);
  cluster.startAll();
  await cluster.up();
  await cluster.kill('SIGKILL', 2);
  const client = await cluster.client(await cluster.leader());
  for (const reply of await Promise.all(keys.map((key) => client.set(key, value))))
    assert.match(reply, /^OK /);
  client.close();
  cluster.start(2);
  await until('the aborted snapshot is logged', async () =>
    /the disk is full.*aborted an incoming snapshot/.test(cluster.logs.get(2) ?? ''),
  );
  disk.remount(`size=${2 * DISK_MIB}m`);
  await until('the snapshot is installed', async () => cluster.logs.get(2)?.includes('installed a snapshot'));
  assert.equal((await cluster.converged()).keys, keys.length);
});

test('a read-only data directory is reported as not writable', { skip }, async () => {
  await using cluster = await ProcessCluster.create(1);
  using disk = mountFor(cluster, 0);
  disk.remount('ro');
  cluster.startAll();
  assert.equal(await cluster.exitOf(0), 1, 'the exit code lets a service manager restart it');
  assert.match(cluster.logs.get(0) ?? '', /the data directory is not writable: EROFS: read-only file system/);
});

test(
  'servers keep running when their log output cannot be written',
  { skip: !existsSync('/dev/full') },
  async () => {
    await using cluster = await ProcessCluster.create(3, settings);
    cluster.stderr = openSync('/dev/full', 'w');
    cluster.startAll();
    closeSync(cluster.stderr);
    // A failover makes the other servers log more.
    await cluster.kill('SIGKILL', await cluster.leader());
    const [one = 0, other = 0] = cluster.running;
    await cluster.leader();
    await takesWrites(cluster, one);
    assert.deepEqual(await cluster.kill('SIGTERM', one, other), [0, 0]);
  },
);

/** Takes a backup, and checks it against the values of the cluster. */
async function assertBackedUp(cluster: ProcessCluster, keys: number, ...options: string[]): Promise<void> {
  const args = [join(cluster.folder, 'backup.kvb'), '--config', cluster.configFile];
  const { code, stderr } = await kvraft('backup', ...args, ...options);
  assert.equal(code, 0, stderr);
  const compared = await kvraft('restore', ...args, '--prefix', 'key-', '--dry-run', '--json');
  assert.match(compared.stdout, new RegExp(`"missing":0,"changed":0,"same":${keys},`), compared.stderr);
}

for (const engine of ['Raft', 'primary/backup']) {
  test(`a backup from a full disk has every acknowledged write: ${engine}`, { skip }, async () => {
    await using cluster = await ProcessCluster.create(
      { size: 1, monitors: engine === 'Raft' ? 0 : 1 },
      settings,
    );
    using disk = mountFor(cluster, 0);
    cluster.monitors.startAll();
    cluster.startAll();
    await cluster.up();
    await takesWrites(cluster, 0);
    const written = await writeUntilRefused(cluster, 0, [disk]);
    await assertBackedUp(cluster, written, '--stale');
    await assertBackedUp(cluster, written);
    disk.free();
    await takesWrites(cluster, 0);
    await cluster.kill('SIGKILL', 0);
    cluster.startAll();
    await cluster.up();
    await takesWrites(cluster, 0);
    await assertAllThere(cluster, 0, written);
  });
}

test('a backup skips a follower that has fallen behind on a full disk', { skip }, async () => {
  await using cluster = await ProcessCluster.create(3, settings);
  using disk = mountFor(cluster, 0);
  cluster.startAll();
  await cluster.leader();
  const client = await cluster.client(1);
  await fill(cluster, 0, disk);
  const keys = 200;
  for (let written = 0; written < keys;)
    if ((await client.set(`key-${written}`, value)).startsWith('OK ')) written++;
  client.close();
  const servers = `127.0.0.1:${cluster.address(1).ClientPort}`;
  const { code, stderr } = await kvraft('backup', join(cluster.folder, 'backup.kvb'), '--servers', servers);
  assert.equal(code, 0, stderr);
  assert.match(stderr, /server 0 .*starting over on another server: .*its disk accepts none/);
  assert.match(stderr, new RegExp(`backed up ${keys} keys`));
});

test(
  'a follower with a full disk closes tracking connections, and is not offered as a replica',
  { skip },
  async () => {
    const [RedisPort = 0, ...others] = await freePorts(3);
    await using cluster = await ProcessCluster.create(3, settings, (id) => ({
      RedisPort: others[id - 1] ?? RedisPort,
    }));
    using disk = mountFor(cluster, 0);
    cluster.start(1, 2);
    await cluster.leader();
    cluster.start(0);
    await cluster.converged();
    using cached = new RawRedis(RedisPort);
    using writer = new RawRedis(others[0] ?? 0);
    await cached.expect(['HELLO 3', /^%/], ['CLIENT TRACKING ON', '+OK'], ['GET k', '_']);
    await writer.expect(['CLIENT SETINFO LIB-NAME redis-py', '+OK']);
    const isFlagged = async (flag: string): Promise<boolean> =>
      new RegExp(` ${RedisPort} (\\S+ ){7}${flag}`).test(await writer.call('SENTINEL replicas kvraft'));
    await until('the follower is offered', () => isFlagged('slave'));
    await fill(cluster, 0, disk);
    await cached.expect(['PING', '+PONG']);
    for (let at = 0; (await cluster.status(0))?.refusal === ''; at++) {
      await writer.expect([['SET', `key-${at}`, 'v'.repeat(MIB)], '+OK']);
    }
    await until('the connection closes', async () => {
      await writer.expect([['SET', 'other', 'v'.repeat(MIB)], '+OK']);
      return (await cached.call('PING')) === CLOSED;
    });
    await until('the follower is flagged', () => isFlagged('s_down'));
  },
);
