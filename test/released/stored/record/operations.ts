/** Records the kinds of state that release 5 added. */
import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { connect, type Client } from 'kvraft';
import { parseReply } from '#dist/api/rpc/rpc-replies.js';
import { ask } from '#dist/backup/promised.js';
import { kvraftIn } from '../../../support/command.ts';
import { succeeds } from '../../../support/continuous-backup.ts';
import {
  plantBug,
  POISON,
  supervise,
  untilStopped,
  withBug,
} from '../../../support/faults/fatal-requests.ts';
import { until, type ProcessCluster } from '../../../support/processes.ts';
import { pack } from '../archive.ts';
import { listClusters, observeRestored, type RestorePoint } from '../backups.ts';
import { observeData, sendRedis, type Probes } from '../cluster-state.ts';
import { fetchJson } from '../collections.ts';
import type { Ports } from '../served.ts';
import { addRoles, describe, joinProbes, NO_PROBES } from './cluster-state.ts';
import { clientOf, startOne } from './collections.ts';
import { inFolder } from './files.ts';
import { LONG_MS, packWithLog, saveJson } from './save.ts';

const preload = (name: string): string => `--import=${new URL(name, import.meta.url).href}`;

async function restart(cluster: ProcessCluster): Promise<void> {
  await cluster.kill('SIGTERM', 0);
  cluster.startAll();
  await cluster.leader();
}

/** Adds a quota that has evicted two keys. */
async function addCache(client: Client, prefix: string): Promise<void> {
  await client.quotas.set(prefix, { keys: 2, evict: 'allkeys-lru' });
  for (const key of 'abcd') await client.put(prefix + key, 'a');
  await until('two keys are evicted', async () =>
    (await client.quotas.list()).some((quota) => quota.prefix === prefix && quota.eviction?.evicted === 2),
  );
}

/** Adds a token that has been used, and one that has not. */
async function addTokens(client: Client, ports: Ports, label: string): Promise<void> {
  await client.access.createToken('worker', { label: `${label}, unused` });
  const { token } = await client.access.createToken('worker', { label });
  await using user = await connect({ servers: `127.0.0.1:${ports.client}`, token });
  await user.get('redis/0/none');
  await until('the use is recorded', async () =>
    (await client.access.list()).users.some(({ tokens }) =>
      tokens.some((each) => each.label === label && each.lastUsedAt !== null),
    ),
  );
}

/** Begins a scan in a script. The probe continues it, and would return the first key again if the cursor were lost. */
async function addCursor(client: Client, database: number): Promise<Probes> {
  const scan = (part: string, cursor: string): string[] => [
    'EVAL',
    `return redis.call('SCAN', ARGV[1], 'COUNT', 2)${part}`,
    '0',
    cursor,
  ];
  // The position of a short key is its own cursor, and is not stored.
  const pairs = ['first', 'second', 'third', 'very last'].flatMap((name) => [`${name} key`, 'a']);
  const [, cursor] = await sendRedis(client, database, [['MSET', ...pairs], scan('[1]', '0')]);
  assert.match(cursor as string, /^\d{14}$/);
  return { reads: [{ command: scan('[2][1]', cursor as string), database }], changed: [] };
}

/** The first phase is in a checkpoint. The server is killed before it checkpoints the second. */
export async function recordOperations(file: string): Promise<void> {
  const { ports, ...started } = await startOne();
  await using cluster = started.cluster;
  await restoreFromOther(cluster);
  const client = await clientOf(ports);
  const { signal } = new AbortController();
  const note = (topic: 'period' | 'garbage' | 'verification', number: number, text: string) =>
    ask(client, signal, { type: 'backup-note', topic, number, text }, parseReply.done);
  await client.put('touched', 'a', { ttl: LONG_MS });
  await addCache(client, 'checkpointed/');
  await addTokens(client, ports, 'checkpointed');
  await client.settings.set('historyMsMax', 3 * LONG_MS);
  await note('period', Date.now(), 's3://bucket/kvraft/');
  await note('verification', LONG_MS, '');
  const earlier = await addCursor(client, 1);
  const { lastApplied: checkpointed } = await cluster.settled();
  await using _ = await cluster.pause(cluster.ids, 'checkpoint');
  await client.touch('touched', LONG_MS);

  await addCache(client, 'logged/');
  await addTokens(client, ports, 'logged');
  await client.settings.set('keyBytesMax', 300);
  await client.settings.set('redisIdleMsMax', 3_600_000);
  await note('garbage', 3, 'the objects are locked');
  const probes = joinProbes(earlier, await addCursor(client, 2));
  const data = await observeData(client, ports, probes);
  await cluster.kill('SIGKILL', 0);
  await packWithLog(file, cluster, checkpointed);
  const about =
    'A restored server with quotas that evict, token details, script cursors, file settings and backup notes, both in a checkpoint and in the log.';
  await describe(file, cluster, { about, probes, data });
}

/** The restore is in a checkpoint. The server is killed before it checkpoints the later requests. */
export async function recordReplaced(file: string): Promise<void> {
  const { ports, ...started } = await startOne();
  await using cluster = started.cluster;
  const client = await clientOf(ports);
  await addRoles(client);
  await sendRedis(client, 0, [['RPUSH', 'replaced', 'a']]);
  await client.settings.set('redisRdbVersion', 11);
  await restoreFromOther(cluster, '--yes', '--keep-in', cluster.folder);
  await restart(cluster);
  await client.put('touched', 'a', { ttl: LONG_MS });
  const { version: at } = await client.status();
  const { lastApplied: checkpointed } = await cluster.settled();
  await using _ = await cluster.pause(cluster.ids, 'checkpoint');

  await fetchJson(ports.http, '/v1/access', {
    op: 'set-quota',
    prefix: 'logged/',
    history: false,
    ifLimits: null,
  });
  // These share a log entry and their header.
  await Promise.all(['a', 'b', 'c'].map((key) => sendRedis(client, 0, [['SET', key, 'logged']])));
  const reads = [
    { command: ['DUMP', 'a'] },
    { command: ['EXISTS', 'replaced'], at: 1 },
    { command: ['GET', 'a'], at },
  ];
  const probes = { reads, changed: [] };
  const data = await observeData(client, ports, probes);
  await cluster.kill('SIGKILL', 0);
  await packWithLog(file, cluster, checkpointed);
  const about =
    'A server whose data a restore has replaced, with `redisRdbVersion`, and a conditional change of a quota in the log.';
  await describe(file, cluster, { about, probes, data });
}

async function restoreFromOther(cluster: ProcessCluster, ...options: string[]): Promise<void> {
  const { ports, ...started } = await startOne();
  await using other = started.cluster;
  const client = await clientOf(ports);
  await addRoles(client);
  await client.put('restored', 'a');
  const backup = join(other.folder, 'backup.kvb');
  await succeeds('backup', backup, '--config', other.configFile);
  await succeeds('restore', backup, ...options, '--config', cluster.configFile);
}

/** The downtime in the check may be the correction of this setback, so it must expire only the key with an absolute time. */
export async function recordClockSetback(file: string): Promise<void> {
  const { ports, ...started } = await startOne();
  await using cluster = started.cluster;
  cluster.launchers.set(0, ['env', `NODE_OPTIONS=${preload('fast-clock.js')}`]);
  await restart(cluster);
  const client = await clientOf(ports);
  await sendRedis(client, 0, [
    ['SET', 'relative', 'a', 'PX', `${LONG_MS}`],
    ['SET', 'absolute', 'a', 'PXAT', `${Date.now() + LONG_MS}`],
  ]);
  cluster.launchers.clear();
  await restart(cluster);
  await until('the clock is set back', async () => {
    const [time] = await sendRedis(client, 0, [['TIME']]);
    return Number((time as string[])[0]) <= Date.now() / 1_000 + 60;
  });
  await cluster.settled();
  await cluster.kill('SIGTERM', 0);
  pack(join(cluster.folder, 'data'), `${file}.tar.br`);
  const about = 'One server whose clock was set back by an hour while it was down.';
  const { afterDowntime } = await describe(file, cluster, { about, probes: NO_PROBES });
  assert.deepEqual(afterDowntime, { expired: [{ key: 'redis/0/absolute' }], expiredAfterImport: [] });
}

/** The build that finishes this recovery has no bug, so it would increment the counter unless it skipped the request. */
export async function recordSkipBegun(file: string): Promise<void> {
  const { ports, ...started } = await startOne();
  await using cluster = started.cluster;
  plantBug(cluster, 'kill');
  await restart(cluster);
  {
    await using client = await connect({ servers: `127.0.0.1:${ports.client}`, timeout: 3_000 });
    await client.put('counter', POISON);
    using _ = supervise(cluster);
    await Promise.allSettled([
      client.put('before', 'a'),
      client.increment('counter'),
      client.put('after', 'a'),
    ]);
    await untilStopped(cluster);
  }
  await cluster.kill('SIGKILL', 0);
  const bug = withBug('kill');
  const env = { ...bug, NODE_OPTIONS: `${bug['NODE_OPTIONS']} ${preload('die-in-recovery.js')}` };
  const { code, stderr } = await kvraftIn(
    { env },
    'recover',
    '0',
    '--skip-entry',
    '--yes',
    '--config',
    cluster.configFile,
  );
  assert.equal(code, null, stderr);
  pack(join(cluster.folder, 'data'), `${file}.tar.br`);
  const about =
    'One server with a fatal request, after `kvraft recover --skip-entry` was killed at its start.';
  const { stored, data } = await describe(file, cluster, { about, probes: NO_PROBES });
  assert.match(JSON.stringify(stored), /"skips"/);
  assert.match(JSON.stringify(data), new RegExp(`"after".*"before".*"${POISON}"`));
}

/** Records a location with the backups of a cluster, and of a copy that was restored from it and has run beside it. */
export async function recordSharedLocation(file: string): Promise<void> {
  const location = 'shared';
  const [first, second] = [await startOne(), await startOne()];
  await using original = first.cluster;
  await using copy = second.cluster;
  await inFolder(file, async (folder) => {
    const path = join(folder, location);
    mkdirSync(path);
    const client = await clientOf(first.ports);
    await addRoles(client);
    await addTokens(client, first.ports, 'mailer');
    await client.quotas.set('cache/', { keys: 2, evict: 'volatile-lfu' });
    await client.settings.set('historyMsMax', LONG_MS);
    await client.put('common', 'a');
    await succeeds('backup', path, '--config', original.configFile);
    await succeeds('restore', path, '--config', copy.configFile);
    const points: RestorePoint[] = [];
    for (const [name, { cluster, ports }] of Object.entries({ copy: second, original: first })) {
      const own = await clientOf(ports);
      await own.put('written by', name);
      const { code, stderr } = await kvraftIn({}, 'backup', path, '--config', cluster.configFile);
      assert.equal(code, 0, stderr);
      const { clusterId } = await cluster.converged();
      const restores = [[location, '--from-cluster', clusterId]];
      points.push({ restores, reads: [], data: await observeRestored(own, ports, []) });
    }
    const shared = { location, listing: await listClusters(folder, location) };
    const about = 'The backups of a cluster, and of a restored copy that has run beside it, in one location.';
    await saveJson(file, { about, recordedAtMs: Date.now(), points, shared });
  });
}
