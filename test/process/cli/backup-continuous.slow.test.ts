/** `kvraft backup --continuous` after mistakes, disasters and damage. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { timeText } from '#dist/backup/archive/timelines.js';
import { kvraft, kvraftIn, Program } from '../../support/command.ts';
import { restorable, startBackup, succeeds } from '../../support/continuous-backup.ts';
import { platforms, skipWithout } from '../../support/platforms.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { whyWithout } from '../../support/programs.ts';
import { redisClient, redisCluster } from '../../support/redis-data.ts';
import { root } from '../../support/root.ts';
import { startS3 } from '../../support/s3.ts';
import { cannotMount, SmallDisk } from '../../support/small-disk.ts';

const withoutBullMq = skipWithout(join(platforms, 'node_modules', 'bullmq'));

interface Queue {
  add(name: string, data: object): Promise<unknown>;
  addBulk(jobs: object[]): Promise<unknown>;
  obliterate(): Promise<void>;
  count(): Promise<number>;
  close(): Promise<void>;
  on(event: string, listener: () => void): void;
}

function queueAt(t: TestContext, port: number, db = 0): Queue {
  const library = createRequire(join(platforms, 'package.json'))('bullmq') as {
    Queue: new (name: string, options: object) => Queue;
  };
  const queue = new library.Queue('mail', {
    connection: { host: '127.0.0.1', port, db, retryStrategy: () => null },
  });
  queue.on('error', () => undefined);
  t.after(() => queue.close().catch(() => undefined));
  return queue;
}

/** Starts a server and its backup. `stored` waits until everything that was written so far is restorable. */
async function backedUp(t: TestContext, settings = {}) {
  const server = await redisCluster(t, settings);
  const location = join(server.cluster.folder, 'backup');
  mkdirSync(location);
  const backup = startBackup(server.cluster, location);
  const stored = async () => restorable(location, (await server.cluster.converged()).version);
  await stored();
  return { ...server, location, backup, stored };
}

test(
  'mass deletions are listed, and an obliterated queue comes back beside the newer jobs',
  { skip: withoutBullMq },
  async (t) => {
    const { redis, ports, run, ok, location, stored } = await backedUp(t);
    const queue = queueAt(t, ports.RedisPort);
    await queue.addBulk(Array.from({ length: 2_500 }, () => ({ name: 'old', data: {} })));
    const ids = Array.from({ length: 300 }, (_, id) => id);
    await Promise.all(
      ids.flatMap((id) => [
        redis.set(`lock:${id}`, 1),
        redis.del(`lock:${id}`),
        redis.set(`session:${id}`, 1),
      ]),
    );
    await redis.rpush('renamed', ...ids);
    await redis.rename('renamed', 'list');
    await queue.obliterate();
    await queue.add('new', {});
    await Promise.all(ids.map((id) => redis.del(`session:${id}`)));
    await redis.unlink('list');
    await redis.flushall();
    await stored();
    const { deletions } = JSON.parse(await succeeds('backup', '--deletions', location, '--json')) as {
      deletions: Record<string, unknown>[];
    };
    assert.deepEqual(
      deletions.map(({ command, prefix }) => [command, prefix]),
      [
        ['EVAL', 'redis/0/bull:mail:'],
        ['DEL', 'redis/0/session:'],
        ['UNLINK', 'redis/0/list'],
        ['FLUSHALL', 'redis/'],
      ],
    );
    assert.deepEqual([deletions[1]!['keys'], deletions[2]!['elements']], [300, 300]);
    assert.match((await run('restore', location)).stderr, /has no keys: select an earlier state/);
    const before = (at: number) => ['restore', location, '--to', String(deletions[at]!['versionBefore'])];
    await ok(...before(3), '--prefix', 'redis/');
    await ok(...before(0), '--prefix', 'redis/0/bull:mail:', '--into', 'redis/5/bull:mail:');
    assert.deepEqual([await queue.count(), await queueAt(t, ports.RedisPort, 5).count()], [1, 2_500]);
  },
);

test('trims and mass expiry are listed, but not those that an application does all the time', async (t) => {
  const { redis, ok, location, stored } = await backedUp(t);
  const ids = Array.from({ length: 400 }, (_, id) => id);
  const each = (run: (id: number) => Promise<unknown>) => Promise.all(ids.map(run));
  await each((id) => redis.mset(`user:${id}`, 1, `later:${id}`, 1));
  await each((id) => redis.xadd('events', '*', 'n', id));
  await redis.zadd('ranking', ...ids.flatMap((id) => [id, id]));
  await redis.sadd('tags', ...ids);
  for (let round = 0; round < 4; round++) {
    await redis.rpush('queue', ...ids);
    await redis.ltrim('queue', -150, -1);
  }
  await Promise.all(ids.flatMap((id) => [redis.incr(`rate:${id}`), redis.pexpire(`rate:${id}`, 1)]));
  await each((id) => redis.expire(`later:${id}`, 3_600));
  await redis.xtrim('events', 'MAXLEN', 0);
  await redis.ltrim('queue', 0, 0);
  await redis.zremrangebyrank('ranking', 0, 199);
  await redis.eval("return redis.call('spop', 'tags', 300)", 0);
  await each((id) => redis.pexpireat(`user:${id}`, Date.now() + 1_000));
  await until('the keys expire', async () => (await redis.keys('user:*')).length === 0);
  await stored();
  const { deletions } = JSON.parse(await succeeds('backup', '--deletions', location, '--json')) as {
    deletions: Record<string, unknown>[];
  };
  assert.deepEqual(
    deletions.map(({ command, prefix, keys, elements }) => [command, prefix, keys, elements]),
    [
      ['XTRIM', 'redis/0/events', 0, 400],
      ['LTRIM', 'redis/0/queue', 0, 149],
      ['ZREMRANGEBYRANK', 'redis/0/ranking', 0, 200],
      ['EVAL', 'redis/0/tags', 0, 300],
      ['PEXPIREAT', 'redis/0/user:', 400, 0],
    ],
  );
  assert.match(await succeeds('backup', '--deletions', location), /XTRIM +400 elements /);
  await ok('restore', location, '--to', String(deletions[4]!['versionBefore']), '--prefix', 'redis/0/user:');
  assert.equal(await redis.ttl('user:0'), -1);
});

test('a quota that evicts many keys at once is listed, but not the turnover of a cache', async (t) => {
  const { redis, ok, location, stored } = await backedUp(t);
  const fill = (prefix: string) =>
    redis.mset(Array.from({ length: 400 }, (_, id) => [prefix + id, '']).flat());
  await fill('user:');
  await ok('quota', 'set', 'cache:', '--db', '0', '--keys', '400', '--evict');
  await until('the cache is counted', async () => !(await ok('quota', 'list')).includes('at least'));
  for (const prefix of ['cache:a', 'cache:b']) await fill(prefix);
  await ok('quota', 'set', 'user:', '--db', '0', '--keys', '10', '--evict');
  await until('the keys are evicted', async () => (await redis.keys('user:*')).length === 10);
  await stored();
  const [, ...rows] = (await succeeds('backup', '--deletions', location)).trim().split('\n');
  assert.match(rows.join('\n'), /^.* set-quota +390 keys +redis\/0\/user:$/);
  await ok('quota', 'remove', 'user:', '--db', '0');
  await ok(
    'restore',
    location,
    '--to',
    rows[0]!.split(/ +/)[1]!,
    '--prefix',
    'redis/0/user:',
    '--existing=replace',
  );
  assert.equal((await redis.keys('user:*')).length, 400);
});

test('a Unix time is refused as a version, with the form that selects it', async (t) => {
  const source = await redisCluster(t);
  const file = join(source.cluster.folder, 'other.kvb');
  await source.redis.set('other', 1);
  await source.ok('backup', file);
  const { redis, run, ok, location, stored } = await backedUp(t);
  await redis.set('k', 'old');
  const { timeMs } = (await stored()).end;
  const seconds = Math.ceil(timeMs / 1_000);
  await until('that second has passed', async () => Date.now() > seconds * 1_000 + 500);
  await redis.set('k', 'new');
  await stored();
  const restore = (to: string) => [
    'restore',
    location,
    '--to',
    to,
    '--prefix',
    'redis/0/k',
    '--existing',
    'replace',
  ];
  for (const time of [seconds, timeMs]) {
    const { code, stderr } = await run(...restore(String(time)));
    assert.equal(code, 1);
    assert.ok(stderr.endsWith(`write @${time}\n`), stderr);
    await ok(...restore(`@${time}`));
    assert.equal(await redis.getset('k', 'new'), 'old');
  }
  // This raises the versions from below the number of seconds to above it.
  await ok('restore', file, '--prefix', 'redis/0/other');
  const { version } = (await stored()).end;
  assert.match((await run(...restore(String(seconds)))).stderr, /has no version .* write @\d+\n$/);
  await ok(...restore(String(version)));
});

test('a missing, truncated or altered object is named, with the last restorable time', async (t) => {
  const { cluster, redis, run, location, backup, stored } = await backedUp(t);
  const ends = [];
  for (const value of ['first', 'second', 'third']) {
    await redis.set('k', value);
    ends.push((await stored()).end);
  }
  const { start } = await stored();
  backup.process.kill('SIGTERM');
  assert.equal((await backup.ended()).code, 0);
  const file = join(location, ends[1]!.name);
  const bytes = readFileSync(file);
  const restore = (...more: string[]) =>
    run('restore', location, '--prefix', '', '--existing', 'replace', ...more);
  const flipped = Buffer.from(bytes).fill(bytes.at(-20)! ^ 1, bytes.length - 20, bytes.length - 19);
  for (const content of [
    null,
    bytes.subarray(0, -30),
    flipped,
    readFileSync(join(location, ends[0]!.name)),
  ]) {
    if (content === null) rmSync(file);
    else writeFileSync(file, content);
    for (const { code, stderr } of [await restore(), await kvraft('backup', '--verify', location)]) {
      assert.equal(code, 3, stderr);
      assert.ok(stderr.includes(file.slice(0, file.lastIndexOf('-t'))), stderr);
      assert.ok(stderr.includes(`last restorable time before that is ${timeText(ends[0]!.timeMs)}`), stderr);
    }
    assert.equal(await redis.get('k'), 'third');
  }
  assert.equal((await restore('--to', timeText(ends[0]!.timeMs))).code, 0);
  assert.equal(await redis.get('k'), 'first');
  assert.match((await restore('--to', '14.05')).stderr, /clock time with a colon/);
  assert.match((await restore('--to', '3d')).stderr, /does not cover .*first restorable time after it/);

  writeFileSync(file, bytes);
  const env = { TMPDIR: join(cluster.folder, 'temporary') };
  mkdirSync(env.TMPDIR);
  assert.equal((await kvraftIn({ env }, 'backup', '--verify', location)).code, 0);
  assert.deepEqual(readdirSync(env.TMPDIR), [], 'no decrypted data is left behind');
  const clientOnly = new Program(join(root, 'dist', 'kvraft-client', 'bin', 'kvraft.js'), [
    'backup',
    '--verify',
    location,
  ]);
  assert.match((await clientOnly.ended()).stderr, /needs the kvraft package/);
  writeFileSync(join(location, start.name), 'kvraft');
  assert.match((await restore()).stderr, /\.snapshot is truncated.*no earlier time/);
  rmSync(join(location, start.name));
  assert.match((await restore()).stderr, /\.snapshot, .* is missing/);
});

test(
  'the lag counts although nothing was ever stored, until the backup is discontinued',
  { skip: cannotMount() },
  async (t) => {
    const { cluster, ok } = await redisCluster(t);
    await ok('put', 'k', 'v');
    using disk = SmallDisk.mount(join(cluster.folder, 'backup'), 1);
    disk.fill();
    const backup = startBackup(cluster, disk.folder);
    await until('the lag grows', async () => ((await cluster.status(0))?.backupLagMs ?? 0) > 2_000);
    assert.equal((await cluster.status(0))?.lastBackupAt, null);
    backup.process.kill('SIGTERM');
    await backup.ended();
    await ok('backup', '--discontinue');
    assert.equal((await cluster.status(0))?.backupLagMs, null);
  },
);

test('a damaged encryption header is not blamed on a key that opens the other objects', async (t) => {
  const { cluster, redis, run } = await redisCluster(t);
  const [identity, key] = [await generateX25519Identity(), join(cluster.folder, 'key.txt')];
  writeFileSync(key, identity);
  const backup = startBackup(
    cluster,
    cluster.folder,
    '--every',
    '1s',
    '--recipient',
    await identityToRecipient(identity),
  );
  await restorable(cluster.folder, 0);
  await redis.set('a', 1);
  await until(
    'there is a second snapshot',
    async () => (await restorable(cluster.folder, 1)).timeline.snapshots.length > 1,
  );
  await until('the log reaches it', async () => (await restorable(cluster.folder, 1)).start.version === 0);
  backup.process.kill('SIGTERM');
  await backup.ended();
  const { snapshots, segments } = (await restorable(cluster.folder, 1)).timeline;
  const restoreWithout = (objects: readonly { name: string }[]) => {
    for (const file of objects.map(({ name }) => join(cluster.folder, name)))
      writeFileSync(file, readFileSync(file).fill('A', 85, 95));
    return run('restore', cluster.folder, '--identity', key, '--prefix', '', '--to', '1');
  };
  assert.match(
    (await restoreWithout(snapshots.slice(1))).stderr,
    /using an earlier snapshot[^]*left 1 key unchanged/,
  );
  const { code, stderr } = await restoreWithout(segments);
  assert.equal(code, 3);
  assert.match(stderr, /header is damaged; the last restorable time/);
  assert.equal((await restoreWithout(snapshots)).code, 2);
});

test('a restore of an earlier cluster continues above the versions of its successors', async (t) => {
  const first = await backedUp(t);
  await first.redis.set('k', 'v');
  const { clusterId } = (await first.stored()).end;
  const versions: number[] = [];
  for (const from of [[], [], ['--from-cluster', clusterId]]) {
    const { cluster, ok } = await redisCluster(t);
    await ok('restore', first.location, ...from);
    versions.push((await cluster.converged()).version);
    const backup = startBackup(cluster, first.location);
    await restorable(first.location, versions.at(-1)!);
    backup.process.kill('SIGTERM');
    await backup.ended();
  }
  assert.ok(versions[2]! > versions[1]! + 2 ** 39);
});

test(
  'a full destination does not hold up the cluster, and a gap starts a new snapshot',
  { skip: cannotMount() },
  async (t) => {
    const logBytesMax = 4 * 2 ** 20;
    const { cluster, redis, ports } = await redisCluster(t, { logBytesMax });
    using disk = SmallDisk.mount(join(cluster.folder, 'backup'), 64);
    using backup = startBackup(cluster, disk.folder);
    await restorable(disk.folder, 0);
    // A segment follows the first snapshot. Wait for it, so that the segment that fails is the one with the next write.
    await redis.set('k', 'saved');
    await restorable(disk.folder, 1);
    await until('the lag is known', async () => typeof (await cluster.status(0))?.backupLagMs === 'number');
    disk.fill();
    await redis.set('k', 'unsaved');
    await until('the failure is reported', async () => /not being backed up.*ENOSPC/.test(backup.stderr));
    for (let count = 0; count < 100; count++) await redis.set('k', randomBytes(100_000));
    await until(
      'the log is within its limit',
      async () => (await cluster.converged()).logBytes <= logBytesMax,
    );
    const lag = async () =>
      Number(
        /^kvraft_backup_lag_seconds (.*)/m.exec(
          await (await fetch(`http://127.0.0.1:${ports.HttpPort}/metrics`)).text(),
        )?.[1],
      );
    await until('the lag grows', async () => (await lag()) > 3);
    disk.free();
    await restorable(disk.folder, 102);
    await until('the lag shrinks', async () => (await lag()) < 3);
    assert.match(backup.stderr, /has a gap from .* starting a new snapshot/);
    const { periods } = JSON.parse(await succeeds('backup', '--list', disk.folder, '--json')) as {
      periods: { lastVersion: number }[];
    };
    assert.deepEqual(
      periods.map(({ lastVersion }) => lastVersion),
      [2, 102],
    );
    assert.match(await succeeds('backup', '--verify', disk.folder), /version +102/);
  },
);

test(
  'a cluster that is destroyed under load is restored from S3, and its backup continues',
  { skip: whyWithout('weed') || withoutBullMq },
  async (t) => {
    await using s3 = await startS3();
    const ports = await freePorts(3);
    await using cluster = await ProcessCluster.create(3, {}, (id) => ({ RedisPort: ports[id] }));
    cluster.startAll();
    await cluster.leader();
    const [identity, key, location] = [
      await generateX25519Identity(),
      join(cluster.folder, 'key.txt'),
      's3://backups/live/',
    ];
    writeFileSync(key, identity);
    s3.faults.push(
      [/PUT.*snapshot/, 'deny'],
      [/PUT.*log/, 'lose response'],
      [/PUT.*log/, 'deny'],
      [/PUT.*log/, 'reset'],
    );
    startBackup(cluster, location, '--recipient', await identityToRecipient(identity));
    const queue = queueAt(t, ports[0]!);
    const addedAtMs: number[] = [];
    const load = (async () => {
      for (;;) await queue.add('job', {}).then(() => addedAtMs.push(Date.now()));
    })().catch(() => undefined);
    await until('all faults are injected', async () => s3.faults.length === 0, 60_000);
    let period = await restorable(location, 1);
    for (let count = 0; count < 3; count++) period = await restorable(location, period.end.version + 1);
    const confirmed = addedAtMs.filter((atMs) => atMs < period.end.timeMs - 100).length;
    await cluster.kill('SIGKILL', ...cluster.ids);
    await load;
    rmSync(join(cluster.folder, 'data'), { recursive: true });
    cluster.startAll();
    await cluster.leader();
    await until(
      'the empty cluster is backed up',
      async () => (await restorable(location, 0)).end.version === 0,
      60_000,
    );

    s3.faults.push([/GET.*log/, 'throttle'], [/GET.*snapshot/, 'reset']);
    await succeeds('restore', location, '--identity', key, '--config', cluster.configFile);
    const restored = await queueAt(t, ports[1]!).count();
    assert.ok(confirmed > 0 && restored >= confirmed && restored <= addedAtMs.length + 1);
    t.diagnostic(`${restored} of ${addedAtMs.length} jobs were restored`);
    await redisClient(t, ports[2]!).set('after', 'the restore');
    const { version, keys } = await cluster.converged();
    await restorable(location, version);
    const verified = JSON.parse(await succeeds('backup', '--verify', location, '--identity', key, '--json'));
    assert.deepEqual([verified.version, verified.keys], [version, keys]);
  },
);

test('a full restore that cannot be confirmed is refused before the backup is replayed', async (t) => {
  const { cluster, redis, location, stored } = await backedUp(t);
  await redis.set('key', 'value');
  await stored();
  // A replay would fail without its temporary directory.
  const env = { TMPDIR: join(cluster.folder, 'missing') };
  const { code, stderr } = await kvraftIn({ env }, 'restore', location, '--config', cluster.configFile);
  assert.equal(code, 1);
  assert.match(stderr, /has 1 key; to replace all its data, add --yes/);
});

test('a full restore waits for the removal of flushed keys', async (t) => {
  const { cluster, redis, ok } = await redisCluster(t);
  const file = join(cluster.folder, 'one.kvb');
  await redis.set('saved', 'value');
  await ok('backup', file);
  for (let batch = 0; batch < 150; batch++)
    await redis.mset(Array.from({ length: 1_000 }, (_, at) => [`${batch}:${at}`, 'v']).flat());
  await redis.flushall();
  await ok('restore', file, '--dry-run');
  await ok('restore', file);
  assert.deepEqual(await redis.keys('*'), ['saved']);
});
