import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterDisks, Compaction, KeyUsage } from '#dist/api/http/usage.js';
import { connect, type Client } from '#dist/client/index.js';
import { kvraft, kvraftIn } from '../../support/command.ts';
import { restorable, startBackup } from '../../support/continuous-backup.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { asAdmin, connectSecurely, startSecure } from '../../support/secure-cluster.ts';
import { RawRedis } from '../../support/server/protocols/redis/redis.ts';
import { cannotMount, SmallDisk } from '../../support/small-disk.ts';

const MIB = 1024 * 1024;
const asApp = { KVRAFT_USER: 'app', KVRAFT_PASSWORD: 'password of app' };

type Env = Readonly<Record<string, string>>;

async function json<Result>(cluster: ProcessCluster, env: Env, line: string, code = 0): Promise<Result> {
  const result = await kvraftIn({ env }, ...line.split(' '), '--json', '--config', cluster.configFile);
  assert.equal(result.code, code, result.stdout + result.stderr);
  return JSON.parse(result.stdout) as Result;
}

const du = (cluster: ProcessCluster, env: Env, more = '') =>
  json<KeyUsage & ClusterDisks>(cluster, env, `du ${more}`.trim());

function bytesIn(directory: string): number {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' });
  const stats = names.map((name) => statSync(join(directory, name), { throwIfNoEntry: false }));
  return stats.reduce((sum, each) => sum + (each?.isFile() === true ? each.size : 0), 0);
}

const directoryOf = (cluster: ProcessCluster, id: number): string =>
  join(cluster.folder, 'data', `server-${id}`);

async function fill(client: Client, prefix: string, count: number, valueBytes: number): Promise<void> {
  const value = Buffer.alloc(valueBytes, prefix);
  const step = Math.min(1_000, Math.ceil((2 * MIB) / valueBytes));
  for (let from = 0; from < count; from += step) {
    const length = Math.min(step, count - from);
    await Promise.all(Array.from({ length }, (_, at) => client.put(prefix + (from + at), value)));
  }
}

async function startPlain(size: number, extra: object = {}, extraOf?: (id: number) => object) {
  const cluster = await ProcessCluster.create(size, extra, extraOf);
  const start = async (): Promise<Client> => {
    await cluster.launch();
    return connect({ servers: `127.0.0.1:${cluster.address(0).ClientPort}`, timeout: 30_000 });
  };
  return Object.assign(cluster, { begin: start });
}

test('du finds a growing prefix, agrees with the keys and the files, and shows a user only readable keys', async () => {
  await using cluster = await startSecure();
  await using admin = await connectSecurely(cluster, 0);
  await admin.access.setRole('app', { write: ['app/users/'] });
  await admin.access.setUser('app', { roles: ['app'], password: asApp.KVRAFT_PASSWORD });
  await fill(admin, 'app/users/', 3_000, 500);
  await fill(admin, 'files/', 20, 100_000);
  await admin.put('escape\x1b[2J', Buffer.alloc(200_000));

  let isGrowing = true;
  const growing = (async () => {
    for (let at = 0; isGrowing; at++) await admin.put(`app/events/${at}`, 'event');
  })();
  await until(
    'the growing prefix comes first',
    async () => (await du(cluster, asAdmin)).growing[0]?.key === 'app/events/',
  );
  const { stdout } = await kvraftIn({ env: asAdmin }, 'du', '--config', cluster.configFile);
  isGrowing = false;
  await growing;
  assert.match(stdout, /^GROWING .*\napp\/events\/ +\+/m);
  assert.match(stdout, /^LARGEST KEYS .*\nescape\\x1b\[2J +195 KiB/m);

  const counted = { keys: 0, bytes: 0 };
  for await (const { keyBytes, value } of admin.range({ prefix: '' })) {
    counted.keys++;
    counted.bytes += keyBytes.length + value.length;
  }
  await json<Compaction>(cluster, asAdmin, 'compact --keep-history');
  const { total, servers } = await du(cluster, asAdmin);
  assert.deepEqual({ keys: total.keys, bytes: total.bytes }, counted);
  assert.equal(servers.length, 3);
  for (const { server, totalBytes, liveBytes, historyBytes, logBytes, garbageBytes, otherBytes } of servers) {
    const directory = directoryOf(cluster, server);
    assert.equal(liveBytes + historyBytes + logBytes + garbageBytes + otherBytes, totalBytes);
    assert(Math.abs(totalBytes - bytesIn(directory)) < MIB / 4);
    assert.equal(logBytes, bytesIn(join(directory, 'log')));
    assert(
      liveBytes > total.bytes && liveBytes < 2 * total.bytes && otherBytes < MIB / 4,
      JSON.stringify(servers),
    );
    assert(historyBytes >= total.historyBytes && historyBytes < MIB);
  }

  const own = await du(cluster, asApp);
  assert.deepEqual([own.total.keys, own.isPartial], [3_000, true]);
  assert.doesNotMatch(JSON.stringify(own), /events|files|escape/);
  for (const [env, line] of [
    [asApp, 'compact --yes'],
    [{}, 'du'],
    [asAdmin, 'du --depth 99'],
    [asAdmin, 'compact --to 99999999'],
  ] as const)
    assert.equal((await kvraftIn({ env }, ...line.split(' '), '--config', cluster.configFile)).code, 2, line);

  await cluster.kill('SIGKILL', 0, 1);
  const alone = await du(cluster, asAdmin, 'files/');
  assert.deepEqual([alone.answeredBy, alone.total.keys, alone.silent.length], [2, 20, 2]);
  const late = await kvraftIn(
    { env: asAdmin },
    'compact',
    '--timeout',
    '1ms',
    '--config',
    cluster.configFile,
  );
  assert.deepEqual([late.code, /raise --timeout/.test(late.stderr)], [4, true], late.stderr);
  const { historyError, servers: cleaned } = await json<Compaction>(cluster, asAdmin, 'compact --yes', 1);
  assert.match(historyError ?? '', /no quorum/);
  assert.deepEqual(
    cleaned.map(({ server, isComplete }) => [server, isComplete]),
    [[2, true]],
  );
});

test('compact returns the space of deleted data at a full quota, beside a watch and a continuous backup', async () => {
  const ports = await freePorts(3);
  await using cluster = await startPlain(3, { auditLog: { file: 'audit.log' } }, (id) => ({
    RedisPort: ports[id],
  }));
  await using client = await cluster.begin();
  using redis = new RawRedis(ports[0] as number);
  const location = join(cluster.folder, 'backup');
  mkdirSync(location);
  const backup = startBackup(cluster, location);
  const { version: first } = await client.put('kept', Buffer.alloc(100_000, 'k'));
  await restorable(location, first);
  await using watch = client.watch({ prefix: 'watched' });
  const event = watch[Symbol.asyncIterator]().next();
  await fill(client, 'small/', 20_000, 400);
  await fill(client, 'large/', 100, 100_000);
  for (let i = 0; i < 10; i++)
    await redis.call([
      'RPUSH',
      'queue:jobs',
      ...Array.from({ length: 1_000 }, (_, at) => String(at).padEnd(800)),
    ]);
  await json<Compaction>(cluster, {}, 'compact --keep-history');
  const queue = await du(cluster, {}, 'queue: --db 0');
  assert.deepEqual([queue.largestKeys[0]?.name, queue.largestKeys[0]?.elements], ['queue:jobs', 10_000]);
  const stateOf = (id: number): number => bytesIn(join(directoryOf(cluster, id), 'state'));
  assert(cluster.ids.every((id) => stateOf(id) > 25 * MIB));

  await client.quotas.set('', { bytes: 1 });
  await client.deletePrefix('small/');
  await client.deletePrefix('large/');
  await redis.call('DEL queue:jobs');
  const refused = await kvraft('compact', '--config', cluster.configFile);
  assert.match(refused.stdout, /can then no longer be undone/);
  assert.match(refused.stderr, /nothing was changed: confirm with --yes/);
  await json<Compaction>(cluster, {}, 'compact --keep 1h --yes');
  assert.notEqual(await client.get('kept', { at: first }), null);

  const { servers } = await json<Compaction>(cluster, {}, 'compact --yes');
  for (const { server, before, after } of servers) {
    assert(stateOf(server) < MIB, `${stateOf(server)} bytes of state on server ${server}`);
    assert(Math.abs(after.totalBytes - bytesIn(directoryOf(cluster, server))) < MIB / 4);
    assert(before.historyBytes > 25 * MIB && after.historyBytes === 0);
  }
  assert.equal(servers.length, 3);
  await assert.rejects(client.get('kept', { at: first }), { code: 'COMPACTED' });

  await client.quotas.remove('');
  const { version: last } = await client.put('watched', 'x');
  assert.equal((await event).value?.version, last);
  assert((await restorable(location, last)).start.version <= first, backup.stderr);
  await until('the compaction is audited', async () => {
    const log = readFileSync(join(cluster.folder, 'audit.log'), 'utf8');
    return /"defragment"/.test(log) && /"compact"/.test(log);
  });
  await cluster.kill('SIGKILL', ...cluster.ids);
  await cluster.launch();
  assert.equal((await client.get('kept'))?.string(), 'k'.repeat(100_000));
});

test('compact keeps the history that a running scan reads, unless it is given a version', async () => {
  await using cluster = await startPlain(1);
  await using client = await cluster.begin();
  await fill(client, 'key/', 12_000, 1_000);
  const { version } = await client.put('other', '1');
  await using scan = client.range({ prefix: 'key/', at: version });
  const entries = scan[Symbol.asyncIterator]();
  await entries.next();
  await client.deletePrefix('key/');
  const { oldestAfter, notes } = await json<Compaction>(cluster, {}, 'compact --yes');
  assert.equal(oldestAfter, version);
  assert.match(notes.join(), /an export or another scan/);
  let count = 1;
  while ((await entries.next()).done !== true) count++;
  assert.equal(count, 12_000);

  await using held = client.range({ prefix: 'key/', at: version });
  await held[Symbol.asyncIterator]().next();
  const { version: later } = await client.put('other', '2');
  assert.equal((await json<Compaction>(cluster, {}, `compact --to ${later} --yes`)).oldestAfter, later);
});

/** A running server would free space while the disk fills, and the filling would take that too. */
function fillAtOnce(cluster: ProcessCluster, disk: SmallDisk): void {
  cluster.signal('SIGSTOP', 0);
  disk.fill();
  cluster.signal('SIGCONT', 0);
}

for (const command of ['compact', 'Defragment'])
  test(
    `${command} succeeds although its checkpoint needs space on a full disk`,
    { skip: cannotMount() },
    async () => {
      const [EtcdPort] = await freePorts(1);
      await using cluster = await startPlain(1, {}, () => ({ EtcdPort }));
      using disk = SmallDisk.mount(directoryOf(cluster, 0), 512);
      await using client = await cluster.begin();
      await fill(client, 'small/', 20_000, 100);
      await json<Compaction>(cluster, {}, 'compact --yes');
      // Scattered deletes need new pages, and free none.
      await Promise.all(Array.from({ length: 200 }, (_, at) => client.delete(`small/${100 * at}`)));
      fillAtOnce(cluster, disk);
      if (command === 'compact') await json<Compaction>(cluster, {}, 'compact --keep-history');
      else {
        const url = `http://127.0.0.1:${EtcdPort}/v3/maintenance/defragment`;
        const response = await fetch(url, { method: 'POST', body: '{}' });
        assert.ok(response.ok, await response.text());
      }
      disk.free();
      await until('writes are accepted', () => client.put('after', 'value').catch(() => null));
    },
  );

test('compact frees a disk that another program has filled', { skip: cannotMount() }, async () => {
  await using cluster = await startPlain(1);
  using disk = SmallDisk.mount(directoryOf(cluster, 0), 512);
  await using client = await cluster.begin();
  await fill(client, 'large/', 400, 100_000);
  await json<Compaction>(cluster, {}, 'compact --keep-history');
  await client.deletePrefix('large/');
  await cluster.converged();
  fillAtOnce(cluster, disk);
  const { servers } = await json<Compaction>(cluster, {}, 'compact --yes');
  assert(disk.freeBytes > 35 * MIB, JSON.stringify(servers));
  assert.equal(servers[0]?.after.historyBytes, 0);
});

test('du waits for a busy server, and warns of the figures of one that is cut off', async () => {
  await using cluster = await ProcessCluster.create(3);
  const { id: leader } = await cluster.launch();
  const others = cluster.ids.filter((id) => id !== leader);
  const servers = `127.0.0.1:${cluster.address(leader).ClientPort}`;
  cluster.signal('SIGSTOP', others[0]!);
  const asked = kvraft('du', '--json', '--servers', servers);
  // The pause is the fault: it outlasts the start of the command and the time that a status can take.
  await sleep(2_500);
  cluster.signal('SIGCONT', others[0]!);
  const { silent, isStale } = JSON.parse((await asked).stdout) as KeyUsage & ClusterDisks;
  assert.deepEqual([silent, isStale], [[], false]);
  await cluster.kill('SIGKILL', ...others);
  assert.match((await kvraft('du', '--servers', servers)).stdout, /Warning: the keys are those of server \d/);
});
