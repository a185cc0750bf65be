/**
 * Checks data that uses the features of release 3: Redis keys and scripts, value files, long keys, large range
 * deletions and client names. The expected values are those that the released servers returned.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { Client } from 'kvraft';
import { silentReporter } from '#dist/common/reporter.js';
import { withSource } from '#dist/backup/source.js';
import { verifyBackup } from '#dist/backup/verify.js';
import { kvraft } from '../../support/command.ts';
import { base64 } from '../interfaces/etcd.ts';
import { itemsOf, RedisConnection, textOf } from '../interfaces/redis-connection.ts';
import { BACKUP_FILE, checkReplay, observeChanges } from './features.ts';
import { describeEntries } from './files.ts';
import { describeRedis, LIBRARY, rewriteCollections } from './redis-keys.ts';
import { ServedFolders, type Ports, type SavedConfig } from './served.ts';
import { setWallClock } from './wall-clock.ts';

export const EXPORT_FILE = 'export.jsonl';

/** What is needed to read the data that was written in one phase of the recording. */
export interface Phase {
  /** The prefix of its keys, except those of Redis. */
  readonly prefix: string;
  /** The SHA-1 of each script that it stored. */
  readonly scripts: readonly string[];
  /** The revisions at which it deleted a large range and revoked a lease. */
  readonly revisions: readonly number[];
}

export interface SavedCollections {
  readonly config: SavedConfig;
  readonly phases: readonly Phase[];
  readonly stateHash: string;
  readonly served: object;
  /** From release 4, where downtime counts against the TTLs of Redis keys. */
  readonly recordedAtMs?: number;
}

/** The contents of a backup and of an export of the same cluster. */
export interface SavedCopies {
  readonly copied: { readonly redis: object };
}

/** Returns the JSON response of an HTTP or etcd port. A call with a body is a POST. */
export async function fetchJson<T>(port: number, path: string, body?: object): Promise<T> {
  const post = body && {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify(body),
  };
  const response = await fetch(`http://127.0.0.1:${port}${path}`, post);
  const text = await response.text();
  assert.ok(response.ok, text);
  return JSON.parse(text) as T;
}

/** An etcd range for a prefix that ends in a slash. */
export const etcdRange = (prefix: string): object => ({
  key: base64(prefix),
  range_end: base64(`${prefix.slice(0, -1)}0`),
});

/** What a backup and an export preserve. */
export async function observeCopied(client: Client, ports: Ports): Promise<object> {
  // The typed client goes first, because it waits longest for a leader.
  const entries = await describeEntries(client);
  using redis = new RedisConnection(ports.redis);
  return { entries, redis: await describeRedis(redis) };
}

/** Everything that the recording stored, as one server returns it. */
export async function observeServed(client: Client, ports: Ports, phases: readonly Phase[]): Promise<object> {
  const copied = await observeCopied(client, ports);
  using redis = new RedisConnection(ports.redis);
  const { rows } = await fetchJson<{ rows: { clientName?: string }[] }>(
    ports.http,
    '/v1/cluster/holders?what=leases',
  );
  const ofPhases = [];
  for (const { prefix, scripts, revisions } of phases) {
    const [results, counts] = [[] as unknown[], [] as unknown[]];
    for (const sha of scripts) results.push(await redis.ask('EVALSHA_RO', sha, 0, 'argument'));
    for (const revision of revisions.flatMap((each) => [each - 1, each])) {
      const request = { ...etcdRange(prefix), revision, count_only: true };
      counts.push((await fetchJson<{ count?: string }>(ports.etcd, '/v3/kv/range', request)).count);
    }
    const changed = ['replaced', 'deleted'].map((name) => `${prefix}values/${name}`);
    ofPhases.push({ scripts: results, counts, changes: await observeChanges(client, changed) });
  }
  return {
    ...copied,
    phases: ofPhases,
    clientNames: rows.flatMap(({ clientName }) => clientName ?? []).sort(),
    events: textOf(itemsOf(await redis.ask('CONFIG', 'GET', 'notify-keyspace-events'))[1]),
  };
}

/** `unpacked` returns a new copy of the data directories. */
export async function checkCollections(unpacked: () => string, saved: SavedCollections): Promise<void> {
  const { config, phases, recordedAtMs = Date.now() } = saved;
  using _ = setWallClock(recordedAtMs);
  await checkReplay(unpacked(), saved);
  const ids = config.servers.map(({ Id }) => Id);
  await using cluster = await ServedFolders.start(unpacked(), config, ids);
  const checkServer = async (id: number): Promise<void> => {
    const ports = cluster.ports(id);
    await using client = await cluster.client(ports.client);
    assert.deepEqual(await observeServed(client, ports, phases), saved.served);
  };
  await checkServer(0);
  const { code, stderr } = await kvraft('upgrade', '--finish', '--config', cluster.configFile);
  assert.equal(code, 0, stderr);
  {
    using redis = new RedisConnection(cluster.ports(0).redis);
    await rewriteCollections(redis);
  }
  await cluster.restart();
  await checkServer(1);
}

export async function checkCopies(unpacked: () => string, { copied }: SavedCopies): Promise<void> {
  const { head } = await withSource(
    join(unpacked(), BACKUP_FILE),
    { reporter: silentReporter },
    verifyBackup,
  );
  using _ = setWallClock(Date.parse(head.takenAt));
  for (const [command, file] of [
    ['restore', BACKUP_FILE],
    ['load', EXPORT_FILE],
  ] as const) {
    const directory = unpacked();
    await using cluster = await ServedFolders.start(directory, { servers: [{ Id: 0 }] }, [0]);
    const ports = cluster.ports(0);
    const options = ['--servers', `127.0.0.1:${ports.client}`, '--timeout', '60s'];
    const { code, stderr } = await kvraft(command, join(directory, file), ...options);
    assert.equal(code, 0, stderr);
    await using client = await cluster.client(ports.client);
    // An export in JSON Lines has only keys.
    const redis = Object.entries(copied.redis).filter(
      ([name]) => file === BACKUP_FILE || !name.startsWith(LIBRARY),
    );
    assert.deepEqual(await observeCopied(client, ports), { ...copied, redis: Object.fromEntries(redis) });
  }
}
