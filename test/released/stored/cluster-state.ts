/**
 * Checks data directories that use the features of release 4 and later: the cluster's clock, replicated settings, alarms, imports, the
 * history of Redis keys and recoveries. The recorder runs `examine` too, so the expected values are those of the released build.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { Client } from 'kvraft';
import { IMPORT } from '#dist/api/redis/import.js';
import type { Commands, RedisReply } from '#dist/api/collections/commands.js';
import { KvraftError } from '#dist/common/errors.js';
import { RELEASE } from '#dist/common/releases.js';
import { redisOf } from '#dist/client/collections.js';
import { kvraft, kvraftIn } from '../../support/command.ts';
import { until } from '../../support/processes.ts';
import { RedisConnection, textOf } from '../interfaces/redis-connection.ts';
import { fetchJson, observeCopied } from './collections.ts';
import { ADMIN, BACKUP_FILE, observeChanges } from './features.ts';
import { readFolders } from './folders.ts';
import { rewriteCollections } from './redis-keys.ts';
import { ServedFolders, type Ports, type SavedConfig } from './served.ts';
import { listed, shown } from './shown.ts';
import { setWallClock } from './wall-clock.ts';

/** A user whose role denies FLUSHALL, and one who has only the backup permission. */
export const WORKER = { user: 'worker', password: 'worker-password' };
export const ARCHIVIST = { user: 'archivist', password: 'archivist-password' };
/** From release 6: a user with two passwords who can only read the keys `*:totals`, and a disabled one with the same passwords. */
export const ANALYST = { user: 'analyst', disabled: 'former', passwords: ['old-password', 'new-password'] };
export const IMPORT_TOKEN = 'importer';

/** Longer than every recorded TTL. */
const DOWNTIME_MS = 11 * 86_400_000;
const NEVER_ABORTED = new AbortController().signal;

/** A read-only Redis command. By default, it runs in database 0 at the current version. */
export interface Read {
  readonly command: readonly string[];
  readonly database?: number;
  readonly at?: number;
}

/** What to read besides the current keys. */
export interface Probes {
  readonly reads: readonly Read[];
  /** The keys whose histories are compared. */
  readonly changed: readonly string[];
}

export interface StateRecording {
  readonly config: SavedConfig;
  readonly recordedAtMs: number;
  readonly probes: Probes;
}

export interface SavedState extends StateRecording {
  readonly examined: Examined;
}

interface Examined {
  /** The contents of the directory of server 0, which is the only one. */
  readonly stored: object;
  readonly status: object;
  readonly data: object;
  readonly refusals: object;
  readonly afterDowntime: object;
}

/** Sends a Redis block over the typed client's connection, which also accepts the requests of an import. */
export const sendRedis = (client: Client, database: number, commands: Commands, at?: number) =>
  redisOf(client, NEVER_ABORTED, at === undefined ? {} : { at }).send(database, commands);

/** Returns the result of a call, or the code of its error. */
const outcomeOf = <T>(call: Promise<T>): Promise<T | { error: string }> =>
  call.catch((error: unknown) => {
    if (error instanceof KvraftError) return { error: error.code };
    throw error;
  });

async function observeReads(client: Client, reads: readonly Read[]): Promise<unknown[]> {
  const describe = ([reply]: readonly RedisReply[]): unknown => {
    if (reply instanceof Error) throw reply;
    return shown(Buffer.from(JSON.stringify(reply)));
  };
  const replies = [];
  for (const { command, database = 0, at } of reads)
    replies.push([
      command.join(' '),
      await outcomeOf(sendRedis(client, database, [command], at).then(describe)),
    ]);
  return replies;
}

/** The keys, settings, users, roles and imports, and the results of the probes. */
export async function observeData(client: Client, ports: Ports, probes: Probes): Promise<object> {
  const copied = await observeCopied(client, ports);
  const settings = (await client.settings.list()).filter(
    (each) => each.value !== each.default && each.source === 'cluster',
  );
  const { users, roles } = await client.access.list();
  const [imports] = await sendRedis(client, 0, [[IMPORT.status]]);
  const { following, switched, checkpoint } = JSON.parse(imports as string) as Record<string, unknown>;
  const tokens = users
    .flatMap((user) => user.tokens)
    .filter(({ label }) => label !== null)
    .map(({ id, label, createdAt, lastUsedAt }) => ({ id, label, createdAt, lastUsedAt }));
  const quotas = await client.quotas.list();
  const withoutHistory = quotas.flatMap(({ prefix, history }) => (history === false ? [prefix] : []));
  const caches = quotas.flatMap(({ prefix, eviction }) =>
    eviction === undefined ? [] : { prefix, policy: eviction.policy, evicted: eviction.evicted },
  );
  using redis = new RedisConnection(ports.redis);
  return {
    ...copied,
    ...(tokens.length > 0 && { tokens }),
    ...(caches.length > 0 && { caches }),
    ...(withoutHistory.length > 0 && { withoutHistory }),
    settings: Object.fromEntries(settings.map(({ name, value }) => [name, value])),
    users: users.map(({ name, roles, isOff }) => ({ name, roles, ...(isOff === true && { isOff }) })),
    roles: roles.map(({ name, write, backup = false, deny = [], allow = [], rules = [] }) => ({
      ...{ name, write, backup, deny },
      ...(allow.length > 0 && { allow }),
      ...(rules.length > 0 && { rules }),
    })),
    imports: { following, switched, checkpoint },
    keyspace: textOf(await redis.ask('INFO', 'keyspace')).match(/db\d+:keys=\d+,expires=\d+/g),
    reads: await observeReads(client, probes.reads),
    changes: await observeChanges(client, probes.changed),
  };
}

function observeStatus(cluster: ServedFolders): object {
  const status = cluster.status(0);
  const { clusterId, formerClusterIds = [], voters, alarms, importedDatabases, lastBackupAt } = status;
  const { takenAtMs = null, everyMs = null } = status.backupSchedule ?? {};
  return {
    ...{ clusterId, formerClusterIds, voters, alarms, importedDatabases, lastBackupAt },
    backupSchedule: { takenAtMs, everyMs },
    ...(status.backupReport && { backupReport: status.backupReport }),
    ...(status.restoredFrom && { restoredFrom: status.restoredFrom }),
    ...(status.redisFlushes && { redisFlushes: status.redisFlushes }),
    ...(status.importer && { importer: { state: status.importer.state, fault: status.importer.fault } }),
    hasContinuousBackup: typeof status.backupLagMs === 'number',
  };
}

/** Tries the writes that alarms and an import refuse. Disarms the alarms. */
async function observeRefusals(cluster: ServedFolders, client: Client): Promise<object> {
  const { alarms, importedDatabases } = cluster.status(0);
  const ports = cluster.ports(0);
  const put = await outcomeOf(client.put('written since', 'a').then(() => 'accepted'));
  for (const { type, member } of alarms)
    await fetchJson(ports.etcd, '/v3/maintenance/alarm', {
      action: 'DEACTIVATE',
      alarm: type,
      memberID: member,
    });
  await client.put('written since', 'b');
  using redis = new RedisConnection(ports.redis);
  const imported = [];
  for (const database of importedDatabases) {
    await redis.ask('SELECT', database);
    imported.push(await redis.ask('SET', 'written since', 'a'));
  }
  return { put, imported };
}

/** Each quota that evicts must accept a write beyond its limit, and then evict one more key. */
async function checkEviction(client: Client): Promise<void> {
  for (const { prefix, eviction } of await client.quotas.list()) {
    if (eviction === undefined) continue;
    assert.ok(typeof prefix === 'string');
    await client.put(`${prefix}written since`, 'a');
    const hasEvicted = async (): Promise<boolean> =>
      (await client.quotas.list()).some(
        (each) => each.prefix === prefix && each.eviction?.evicted === eviction.evicted + 1,
      );
    await until(`a key of ${prefix} is evicted`, hasEvicted);
  }
}

/** Enables authentication for as long as it takes to check that the roles are enforced. */
async function checkRoles(cluster: ServedFolders, directory: string): Promise<void> {
  const ports = cluster.ports(0);
  await using admin = await cluster.client(ports.client, ADMIN);
  await admin.access.enable();
  using redis = new RedisConnection(ports.redis);
  assert.equal(await redis.ask('AUTH', WORKER.user, WORKER.password), '+OK');
  assert.deepEqual([await redis.ask('DEL', 'none'), await redis.ask('FLUSHALL')], [':0', '-NOPERM']);
  if ((await admin.access.list()).users.some(({ name }) => name === ANALYST.user)) await checkRules(redis);
  const env = { KVRAFT_USER: ARCHIVIST.user, KVRAFT_PASSWORD: ARCHIVIST.password };
  const servers = ['--servers', `127.0.0.1:${ports.client}`, '--timeout', '60s'];
  const { code, stderr } = await kvraftIn({ env }, 'backup', join(directory, BACKUP_FILE), ...servers);
  assert.equal(code, 0, stderr);
  await admin.access.disable();
}

async function checkRules(redis: RedisConnection): Promise<void> {
  for (const password of ANALYST.passwords) {
    assert.equal(await redis.ask('AUTH', ANALYST.disabled, password), '-WRONGPASS');
    assert.equal(await redis.ask('AUTH', ANALYST.user, password), '+OK');
  }
  assert.equal(await redis.ask('GET', 'none:totals'), '$-1');
  assert.equal(await redis.ask('GET', 'none'), '-NOPERM');
  assert.equal(await redis.ask('SET', 'none:totals', 1), '-NOPERM');
}

async function succeed(cluster: ServedFolders, ...args: string[]): Promise<void> {
  const { code, stderr } = await kvraft(...args, '--config', cluster.configFile);
  assert.equal(code, 0, stderr);
}

async function keysOf(client: Client): Promise<string[]> {
  const keys = [];
  for await (const { key } of client.keys()) keys.push(key);
  return keys;
}

/** Lists the keys that have expired during the downtime, and those that expire when the recorded importer ends its import. */
async function observeExpiry(cluster: ServedFolders, before: readonly string[]): Promise<object> {
  await using client = await cluster.client(cluster.ports(0).client);
  const missing = (earlier: readonly string[], later: readonly string[]): object =>
    listed(
      earlier.filter((key) => !later.includes(key)),
      (key) => ({ key: shown(Buffer.from(key)) }),
    );
  const after = await keysOf(client);
  const { importedDatabases } = cluster.status(0);
  if (importedDatabases.length > 0) await sendRedis(client, 0, [[IMPORT.end, IMPORT_TOKEN]]);
  return { expired: missing(before, after), expiredAfterImport: missing(after, await keysOf(client)) };
}

/** Reads a data directory, serves it, changes it, and serves it again after a long downtime. `unpacked` returns a new copy. */
export async function examine(unpacked: () => string, recording: StateRecording): Promise<Examined> {
  const { config, recordedAtMs, probes } = recording;
  const { contents: stored, keys } = await readFolders(unpacked(), 'raft');
  const root = unpacked();
  const serve = async <T>(timeMs: number, use: (cluster: ServedFolders) => Promise<T>): Promise<T> => {
    using _ = setWallClock(timeMs);
    await using cluster = await ServedFolders.start(root, config, [0]);
    return await use(cluster);
  };
  const { keysBefore, ...served } = await serve(recordedAtMs, async (cluster) => {
    const ports = cluster.ports(0);
    await using client = await cluster.client(ports.client);
    const data = await observeData(client, ports, probes);
    const status = observeStatus(cluster);
    if (cluster.status(0).release !== RELEASE) await succeed(cluster, 'upgrade', '--finish');
    const refusals = await observeRefusals(cluster, client);
    await checkEviction(client);
    if ((await client.access.list()).users.length > 0) await checkRoles(cluster, root);
    using redis = new RedisConnection(ports.redis);
    await rewriteCollections(redis);
    // The command waits until the pages are removed.
    if (keys?.pending.collections !== 0) await succeed(cluster, 'compact', '--keep-history');
    return { status, data, refusals, keysBefore: await keysOf(client) };
  });
  if (keys?.pending.collections !== 0)
    assert.equal((await readFolders(root, 'raft')).keys?.pending.collections, 0);
  const afterDowntime = await serve(recordedAtMs + DOWNTIME_MS, (cluster) =>
    observeExpiry(cluster, keysBefore),
  );
  return JSON.parse(JSON.stringify({ stored, ...served, afterDowntime })) as Examined;
}
