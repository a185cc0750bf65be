/** Records the kinds of state that release 4 added. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Client } from 'kvraft';
import { IMPORT } from '#dist/api/redis/import.js';
import { parseReply } from '#dist/api/rpc/rpc-replies.js';
import { RELEASE } from '#dist/common/releases.js';
import { ask } from '#dist/backup/promised.js';
import type { Checkpoint } from '#dist/migration/redis/follow/checkpoint.js';
import { kvraft, kvraftIn } from '../../../support/command.ts';
import { ProcessCluster, until } from '../../../support/processes.ts';
import { earlierReleases, releasedBuild } from '../../../support/released.ts';
import { RedisConnection } from '../../interfaces/redis-connection.ts';
import { pack, unpack } from '../archive.ts';
import {
  ARCHIVIST,
  examine,
  IMPORT_TOKEN,
  observeData,
  sendRedis,
  WORKER,
  type Probes,
  type SavedState,
} from '../cluster-state.ts';
import { fetchJson } from '../collections.ts';
import { ADMIN } from '../features.ts';
import { readFolders } from '../folders.ts';
import type { Ports } from '../served.ts';
import { clientOf, Listeners, startOne } from './collections.ts';
import { putLaterRedisKeys, putRedisKeys, run } from './redis-keys.ts';
import { LONG_MS, packWithLog, saveJson } from './save.ts';

const MIB = 1024 * 1024;
export const NO_PROBES: Probes = { reads: [], changed: [] };
/** The databases of a completed import and of one in progress. */
const [SWITCHED, FOLLOWING] = [4, 3];

const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => `${i}`);

const versionOf = async (client: Client): Promise<number> => (await client.status()).version;

export const joinProbes = (...all: readonly Probes[]): Probes => ({
  reads: all.flatMap(({ reads }) => reads),
  changed: all.flatMap(({ changed }) => changed),
});

interface Description {
  readonly about: string;
  readonly probes: Probes;
  /** What the server returned before it stopped, if the recording had time to ask. */
  readonly data?: object;
}

/** Describes the archive of a stopped cluster, which the caller has packed. */
export async function describe(
  file: string,
  cluster: ProcessCluster,
  { about, probes, data }: Description,
): Promise<SavedState['examined']> {
  const config = { servers: cluster.ids.map((Id) => ({ Id })) };
  const recording = { config, recordedAtMs: Date.now(), probes };
  const examined = await examine(() => {
    const copy = mkdtempSync(join(cluster.folder, 'copy-'));
    unpack(`${file}.tar.br`, copy);
    return copy;
  }, recording);
  if (data !== undefined) assert.deepEqual(examined.data, data);
  await saveJson(file, { about, ...({ ...recording, examined } satisfies SavedState) });
  return examined;
}

async function save(file: string, cluster: ProcessCluster, description: Description): Promise<void> {
  pack(join(cluster.folder, 'data'), `${file}.tar.br`);
  await describe(file, cluster, description);
}

/** Writes keys with this prefix, and gives some of them a history. */
export async function addKeys(client: Client, ports: Ports, prefix: string): Promise<Probes> {
  using redis = new RedisConnection(ports.redis);
  await client.put(`${prefix}in log time`, 'a', { ttl: LONG_MS });
  await putLaterRedisKeys(redis, prefix);
  await run(redis, 'RPUSH', `${prefix}deleted`, ...numbers(300));
  await run(redis, 'RPUSH', `${prefix}edited`, ...numbers(300));
  const at = await versionOf(client);
  await run(redis, 'DEL', `${prefix}deleted`);
  await run(redis, 'LPOP', `${prefix}edited`);
  await client.put(`${prefix}last`, 'a');
  return {
    reads: [
      { command: ['PEXPIRETIME', `${prefix}absolute`] },
      { command: ['PFCOUNT', `${prefix}sparse sketch`, `${prefix}dense sketch`] },
      { command: ['GEOHASH', `${prefix}places`, 'Oslo', 'Lima'] },
      { command: ['LRANGE', `${prefix}deleted`, '0', '-1'], at },
      { command: ['LRANGE', `${prefix}edited`, '0', '-1'], at },
    ],
    changed: [`redis/0/${prefix}paged string`],
  };
}

export async function addRoles(client: Client): Promise<void> {
  await client.access.setRole('queues', { write: ['redis/'], deny: ['flushall', 'config|get'] });
  await client.access.setRole('backups', { backup: true });
  for (const [{ user, password }, role] of [
    [ADMIN, 'admin'],
    [WORKER, 'queues'],
    [ARCHIVIST, 'backups'],
  ] as const)
    await client.access.setUser(user, { password, roles: [role] });
}

/** Sends what `kvraft import redis --follow` does: a key that expires, a key that is overdue, one that stays, and a checkpoint. */
export async function importKeys(client: Client, database: number, prefix: string): Promise<Probes> {
  const begin = [IMPORT.begin, IMPORT_TOKEN, `${database}`];
  await until('the import has begun', async () => (await sendRedis(client, 0, [begin]))[0] !== null);
  const position = { runId: 'run', replicationId: 'replication', offset: await versionOf(client) };
  const checkpoint: Checkpoint = { ...position, isWhole: true, database, sinceMs: Date.now() };
  await sendRedis(client, database, [
    [IMPORT.apply, IMPORT_TOKEN, JSON.stringify(checkpoint)],
    ['SET', `${prefix}expiring`, 'a', 'PXAT', `${Date.now() + LONG_MS}`],
    ['SET', `${prefix}overdue`, 'a', 'PXAT', `${Date.now() - LONG_MS}`],
    ['SET', `${prefix}lasting`, 'a'],
  ]);
  const reads = [
    { command: ['PEXPIRETIME', `${prefix}expiring`], database },
    { command: ['GET', `${prefix}overdue`], database },
  ];
  return { reads, changed: [] };
}

export async function completeImport(client: Client): Promise<Probes> {
  const probes = await importKeys(client, SWITCHED, 'switched/');
  await sendRedis(client, 0, [[IMPORT.end, IMPORT_TOKEN]]);
  return probes;
}

/** Sends the reports of a scheduled and a continuous backup. Real backups would cause checkpoints. */
async function noteBackups(client: Client, everyMs: number): Promise<void> {
  const { signal } = new AbortController();
  const { lastApplied: index } = await client.status();
  await ask(client, signal, { type: 'backup-taken', takenAtMs: Date.now(), everyMs }, parseReply.done);
  await ask(client, signal, { type: 'backup-progress', index, timeMs: Date.now() }, parseReply.done);
}

const changeAlarm = ({ etcd }: Ports, action: string, alarm: string, memberID: number): Promise<unknown> =>
  fetchJson(etcd, '/v3/maintenance/alarm', { action, alarm, memberID });

/** The first phase is in a checkpoint, and a downtime follows it. The server is killed before it checkpoints the second. */
export async function recordClusterState(file: string): Promise<void> {
  const { ports, ...started } = await startOne();
  await using cluster = started.cluster;
  const client = await clientOf(ports);
  const addPhase = async (prefix: string, setting: string, everyMs: number): Promise<Probes> => {
    const probes = joinProbes(
      await addKeys(client, ports, prefix),
      await importKeys(client, FOLLOWING, prefix),
    );
    await client.settings.set(setting, 2 * MIB);
    await noteBackups(client, everyMs);
    return probes;
  };
  await addRoles(client);
  const earlier = joinProbes(
    await completeImport(client),
    await addPhase('checkpointed/', 'etcdWatchBatchBytes', 3_600_000),
  );
  await changeAlarm(ports, 'ACTIVATE', 'CORRUPT', 1);
  await cluster.kill('SIGTERM', 0);
  cluster.startAll();
  await cluster.leader();
  await client.get('none');
  const { lastApplied: checkpointed } = await cluster.settled();
  await using _ = await cluster.pause(cluster.ids, 'checkpoint');

  await changeAlarm(ports, 'DEACTIVATE', 'CORRUPT', 1);
  const probes = joinProbes(earlier, await addPhase('logged/', 'redisScriptBytesMax', 7_200_000));
  await client.access.setRole('logged', { backup: true, deny: ['keys'] });
  await changeAlarm(ports, 'ACTIVATE', 'NOSPACE', 2);
  const data = await observeData(client, ports, probes);
  await cluster.kill('SIGKILL', 0);
  await packWithLog(file, cluster, checkpointed);
  const about =
    'The clock, settings, roles, backup reports, alarms, imports and the history of collections, both in a checkpoint and in the log.';
  await describe(file, cluster, { about, probes, data });
}

/** Each list has about 800 pages. An expire command removes 1,000, and the commands are 20 ms apart. */
const TRIMMED = { lists: 12, elements: 50_000 };

export async function recordPendingTrims(file: string): Promise<void> {
  const { ports, ...started } = await startOne();
  await using cluster = started.cluster;
  const client = await clientOf(ports);
  const lists = numbers(TRIMMED.lists).map((number) => `list ${number}`);
  const elements = Array.from({ length: TRIMMED.elements }, () => '');
  await sendRedis(client, 0, [['RPUSH', 'list 0', ...elements, ...numbers(200)]]);
  for (const list of lists.slice(1)) await sendRedis(client, 0, [['COPY', 'list 0', list]]);
  await sendRedis(
    client,
    0,
    lists.map((list) => ['LTRIM', list, '-300', '-1']),
  );
  await cluster.kill('SIGTERM', 0);
  const about = 'One server, stopped before it had removed the subtrees that LTRIM detached.';
  await save(file, cluster, { about, probes: NO_PROBES });
  const { keys } = await readFolders(join(cluster.folder, 'data'), 'raft');
  assert.ok(keys !== null && keys.pending.collections > 0, 'the removal finished; record again');
}

export async function recordHistoryShares(file: string): Promise<void> {
  const { ports, ...started } = await startOne({ historyBytesMax: 16 * MIB });
  await using cluster = started.cluster;
  const client = await clientOf(ports);
  for (const value of ['first', 'second']) await client.put('plain', value);
  await sendRedis(client, 0, [['SET', 'busy', 'first']]);
  const early = await versionOf(client);
  for (const number of numbers(80))
    await sendRedis(client, 0, [['SET', 'busy', number.padEnd(MIB / 4, '\0')]]);
  const late = await versionOf(client);
  await sendRedis(client, 0, [['SET', 'busy', 'last']]);
  await until('the history of Redis keys is compacted', () =>
    client.get('redis/0/busy', { at: early }).then(
      () => false,
      () => true,
    ),
  );
  await cluster.settled();
  await cluster.kill('SIGTERM', 0);
  const probes = { reads: [early, late].map((at) => ({ command: ['GET', 'busy'], at })), changed: ['plain'] };
  const about = 'One server whose history of Redis keys is compacted further than that of other keys.';
  await save(file, cluster, { about, probes });
}

export async function recordHistoryDiscarded(file: string): Promise<void> {
  const { ports, ...started } = await startOne();
  await using cluster = started.cluster;
  const client = await clientOf(ports);
  const probes = await addKeys(client, ports, '');
  const { code, stderr } = await kvraft('compact', '--yes', '--config', cluster.configFile);
  assert.equal(code, 0, stderr);
  const data = await observeData(client, ports, probes);
  await cluster.kill('SIGTERM', 0);
  await save(file, cluster, {
    about: 'One server after `kvraft compact` discarded its whole history.',
    probes,
    data,
  });
}

export const recordRecovered = (file: string): Promise<void> =>
  recordRecovery(file, 'The survivor of two servers, after `kvraft recover`.', false);

export const recordRecoveryBegun = (file: string): Promise<void> =>
  recordRecovery(file, 'The survivor of two servers, after `kvraft recover` was killed at its start.', true);

async function recordRecovery(file: string, about: string, isKilled: boolean): Promise<void> {
  const listeners = await Listeners.create();
  await using cluster = await ProcessCluster.create({ size: 2, isPausable: true }, {}, listeners.settingsOf);
  cluster.startAll();
  await cluster.leader();
  const ports = listeners.of(cluster, 0);
  const client = await clientOf(ports);
  await client.put('leased', 'a', { lease: await client.lease({ ttl: LONG_MS }) });
  await sendRedis(client, 0, [['SET', 'expiring', 'a', 'PX', `${LONG_MS}`]]);
  await cluster.settled();
  await using _ = await cluster.pause(cluster.ids, 'checkpoint');
  await client.put('in the log alone', 'a');
  const data = await observeData(client, ports, NO_PROBES);
  await cluster.kill('SIGKILL', ...cluster.ids);
  rmSync(join(cluster.folder, 'data', 'server-1'), { recursive: true });
  const preload = new URL('die-in-recovery.js', import.meta.url);
  const env = isKilled ? { NODE_OPTIONS: `--import=${preload.href}` } : {};
  const { code, stderr } = await kvraftIn({ env }, 'recover', '0', '--yes', '--config', cluster.configFile);
  assert.equal(code, isKilled ? null : 0, stderr);
  await save(file, cluster, { about, probes: NO_PROBES, data });
}

/** Records data that the previous release wrote and this one has changed in part, so that it has the formats of both. */
export async function recordUpgraded(file: string): Promise<void> {
  const { release, commit } = earlierReleases.at(-1) ?? assert.fail('there is no earlier release');
  const listeners = await Listeners.create();
  await using cluster = await ProcessCluster.create(1, {}, listeners.settingsOf);
  const ports = listeners.of(cluster, 0);
  cluster.builds.set(0, await releasedBuild(commit));
  cluster.startAll();
  await cluster.leader();
  {
    using redis = new RedisConnection(ports.redis);
    await putRedisKeys(redis, '');
  }
  await cluster.kill('SIGTERM', 0);
  cluster.builds.clear();
  cluster.startAll();
  await cluster.leader();
  const { code, stderr } = await kvraft('upgrade', '--finish', '--config', cluster.configFile);
  assert.equal(code, 0, stderr);
  const client = await clientOf(ports);
  const at = await versionOf(client);
  await sendRedis(client, 0, [
    ['LTRIM', 'wide list', '100', '-1'],
    ['ZADD', 'large zset', '1', 'added'],
    ['DEL', 'large list'],
    ['SETRANGE', 'large string', '20000', 'paged'],
  ]);
  const probes = {
    reads: [{ command: ['LRANGE', 'large list', '0', '-1'], at }],
    changed: ['redis/0/large string'],
  };
  await cluster.settled();
  const data = await observeData(client, ports, probes);
  await cluster.kill('SIGTERM', 0);
  const about = `One server with Redis keys from release ${release}, some of which release ${RELEASE} has changed.`;
  await save(file, cluster, { about, probes, data });
}
