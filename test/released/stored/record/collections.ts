/** Records the kinds of data that release 3 added. */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { connect, type Client, type Credentials } from 'kvraft';
import { kvraft } from '../../../support/command.ts';
import { freePorts } from '../../../support/ports.ts';
import { ProcessCluster, until } from '../../../support/processes.ts';
import { base64 } from '../../interfaces/etcd.ts';
import { dataCalls, newerDataCalls, wordsOf } from '../../interfaces/redis-commands.ts';
import { RedisConnection } from '../../interfaces/redis-connection.ts';
import {
  etcdRange,
  EXPORT_FILE,
  fetchJson,
  observeCopied,
  observeServed,
  type Phase,
} from '../collections.ts';
import { BACKUP_FILE } from '../features.ts';
import type { Ports } from '../served.ts';
import { inFolder } from './files.ts';
import { putFieldsAndLibrary, putLaterRedisKeys, putRedisKeys, putScripts, run } from './redis-keys.ts';
import { LONG_MS, packWithLog, savedConfig, saveCluster, saveJson } from './save.ts';

const MIB = 1024 * 1024;
/** A server closes its Redis connections after six election timeouts without a leader, which a busy machine must not cause. */
const CONFIG = { historyMsMax: LONG_MS, electionTimeoutMs: 1_500 };
/** More keys than a deletion removes at once. */
const MANY_KEYS = 2_100;
const FIRST_VALUE_FILE = 'values-00000001';

/** The HTTP, etcd and Redis ports of up to two servers. */
export class Listeners {
  readonly #ports: readonly number[];

  constructor(ports: readonly number[]) {
    this.#ports = ports;
  }

  static async create(): Promise<Listeners> {
    return new Listeners(await freePorts(6));
  }

  readonly settingsOf = (id: number): { HttpPort: number; EtcdPort: number; RedisPort: number } => {
    const [HttpPort = 0, EtcdPort = 0, RedisPort = 0] = this.#ports.slice(3 * id);
    return { HttpPort, EtcdPort, RedisPort };
  };

  of(cluster: ProcessCluster, id: number): Ports {
    const { HttpPort: http, EtcdPort: etcd, RedisPort: redis } = this.settingsOf(id);
    return { client: cluster.address(id).ClientPort, http, etcd, redis };
  }
}

export const clientOf = ({ client }: Ports, credentials: Credentials | null = null): Promise<Client> =>
  connect({ servers: `127.0.0.1:${client}`, name: 'recorder', timeout: 60_000, ...credentials });

/** Calls the etcd gateway, and returns the revision of the response. */
const callEtcd = async ({ etcd }: Ports, method: string, body: object = {}): Promise<number> =>
  Number((await fetchJson<{ header: { revision: string } }>(etcd, `/v3/${method}`, body)).header.revision);

/** A value that belongs in a value file. */
const large = (text: string): Buffer => Buffer.alloc(3_000, `${text} `);

async function putKeys(client: Client, prefix: string, count: number, options: object = {}): Promise<void> {
  for (let start = 0; start < count; start += 1_000) {
    const length = Math.min(1_000, count - start);
    const put = (i: number) => ({ op: 'put', key: `${prefix}${start + i}`, value: '', ...options }) as const;
    await client.batch(Array.from({ length }, (_, i) => put(i)));
  }
}

/**
 * Leaves values in a value file that only the history refers to, and then makes garbage collection move them
 * together with the current ones.
 */
async function collectValues(
  cluster: ProcessCluster,
  client: Client,
  ports: readonly Ports[],
): Promise<void> {
  const [first] = ports as [Ports];
  // The history does not keep the pages that an edit removes, so they are garbage at once.
  using redis = new RedisConnection(first.redis);
  await run(redis, 'RPUSH', 'garbage', ...Array.from({ length: 20 }, () => large('garbage').toString()));
  for (const name of ['replaced', 'deleted', 'kept'])
    await client.put(`checkpointed/values/${name}`, large(name));
  await client.put('logged/values/replaced', large('in a file'));
  await cluster.settled();
  await run(redis, 'LTRIM', 'garbage', 0, 0);
  await run(redis, 'DEL', 'garbage');
  await client.put('checkpointed/values/replaced', large('second'));
  await client.delete('checkpointed/values/deleted');
  await cluster.settled();
  for (const [id, each] of ports.entries()) {
    await callEtcd(each, 'maintenance/defragment');
    const state = join(cluster.folder, 'data', `server-${id}`, 'state');
    await until('the first value file is collected', async () =>
      readdirSync(state, { recursive: true }).every((path) => !String(path).endsWith(FIRST_VALUE_FILE)),
    );
  }
}

/** Uses every feature on keys with this prefix. */
async function addPhase(client: Client, ports: Ports, prefix: string): Promise<Phase> {
  using redis = new RedisConnection(ports.redis);
  await putRedisKeys(redis, prefix);
  await putLaterRedisKeys(redis, prefix);
  await putFieldsAndLibrary(redis, prefix);
  const scripts = await putScripts(redis, prefix);
  await client.put(`${prefix}values/replaced`, large('third'));
  await client.put(`${prefix}values/deleted`, large('again'));
  await client.delete(`${prefix}values/deleted`);
  // It has the length and the marker of a reference to a value file.
  await client.put(`${prefix}values/marker`, Buffer.alloc(24, 0xff));
  await callEtcd(ports, 'kv/put', { key: base64(prefix.padEnd(1_900, '.')), value: base64('longest key') });
  const [, revoked] = await Promise.all([client.lease({ ttl: LONG_MS }), client.lease({ ttl: LONG_MS })]);
  await putKeys(client, `${prefix}leased/`, 3, { lease: revoked });
  await putKeys(client, `${prefix}range/`, MANY_KEYS);
  const revisions = [
    await callEtcd(ports, 'lease/revoke', { ID: revoked.id }),
    await callEtcd(ports, 'kv/deleterange', etcdRange(`${prefix}range/`)),
  ];
  return { prefix, scripts, revisions };
}

/** Puts every data command into the log, so that the state hash shows whether they replay unchanged. */
export async function runAllCommands(ports: Ports): Promise<void> {
  using redis = new RedisConnection(ports.redis);
  await run(redis, 'SELECT', 2);
  for (const { command } of [...dataCalls, ...newerDataCalls]) await redis.ask(...wordsOf(command));
}

/** The first phase is in a checkpoint. The servers are killed before they checkpoint the second. */
async function record(file: string, cluster: ProcessCluster, listeners: Listeners): Promise<void> {
  const all = cluster.ids.map((id) => listeners.of(cluster, id));
  const [ports] = all as [Ports];
  const client = await clientOf(ports);
  await client.put('touched', 'a', { ttl: LONG_MS });
  await collectValues(cluster, client, all);
  const subscriber = new RedisConnection(ports.redis);
  await run(subscriber, 'CONFIG', 'SET', 'notify-keyspace-events', 'KEA');
  await run(subscriber, 'SUBSCRIBE', 'news');
  const phases = [await addPhase(client, ports, 'checkpointed/')];
  const { lastApplied: checkpointed } = await cluster.settled();
  await using _ = await cluster.pause(cluster.ids, 'checkpoint');
  await client.touch('touched', LONG_MS);
  phases.push(await addPhase(client, ports, 'logged/'));
  await runAllCommands(ports);
  const served = await observeServed(client, ports, phases);
  const { stateHash } = await cluster.converged();
  await Promise.all([cluster.kill('SIGKILL', ...cluster.ids), cluster.monitors.kill(0)]);
  subscriber[Symbol.dispose]();

  await packWithLog(file, cluster, checkpointed);
  const about =
    'Redis keys and scripts, value files and large deletions, both in a checkpoint and in the log.';
  const config = savedConfig(cluster.configFile);
  await saveJson(file, { about, config, recordedAtMs: Date.now(), phases, stateHash, served });
}

export async function recordCollectionsRaft(file: string): Promise<void> {
  const listeners = await Listeners.create();
  await using cluster = await ProcessCluster.create(
    { size: 2, isPausable: true },
    CONFIG,
    listeners.settingsOf,
  );
  cluster.startAll();
  await cluster.leader();
  await record(file, cluster, listeners);
}

export async function recordCollectionsPrimaryBackup(file: string): Promise<void> {
  const listeners = await Listeners.create();
  await using cluster = await ProcessCluster.create(
    { size: 2, monitors: 1, isPausable: true },
    CONFIG,
    listeners.settingsOf,
  );
  await cluster.launch();
  await record(file, cluster, listeners);
}

export async function startOne(config: object = {}): Promise<{ cluster: ProcessCluster; ports: Ports }> {
  const listeners = await Listeners.create();
  const cluster = await ProcessCluster.create({ size: 1, isPausable: true }, config, listeners.settingsOf);
  cluster.startAll();
  await cluster.leader();
  return { cluster, ports: listeners.of(cluster, 0) };
}

/** Records a backup and an export of the same data. */
export async function recordCopies(file: string): Promise<void> {
  const { ports, ...started } = await startOne();
  await using cluster = started.cluster;
  const client = await clientOf(ports);
  await addPhase(client, ports, 'copied/');
  await cluster.settled();
  await inFolder(file, async (folder) => {
    for (const [command, name] of [
      ['backup', BACKUP_FILE],
      ['export', EXPORT_FILE],
    ] as const) {
      const { code, stderr } = await kvraft(command, join(folder, name), '--config', cluster.configFile);
      assert.equal(code, 0, stderr);
    }
    const about = 'A backup and an export with Redis keys, large values and a long key.';
    await saveJson(file, { about, copied: await observeCopied(client, ports) });
  });
}

/** Each of these takes about ten expire commands to remove, and the commands are 20 ms apart. */
const PENDING = { rangeKeys: 9_000, leasedKeys: 4_000, lists: 8, listMib: 4 };

/** Records a server that was stopped while it removed the records of a range and a lease, and the pages of collections. */
export async function recordPendingDeletions(file: string): Promise<void> {
  const { ports, ...started } = await startOne();
  await using cluster = started.cluster;
  const client = await clientOf(ports);
  const lease = await client.lease({ ttl: LONG_MS });
  await putKeys(client, 'leased/', PENDING.leasedKeys, { lease });
  await putKeys(client, 'range/', PENDING.rangeKeys);
  // The restart below gives this lease its grace period.
  await callEtcd(ports, 'lease/grant', { TTL: 9 });
  const lists = Array.from({ length: PENDING.lists }, (_, i) => `list ${i}`);
  {
    using redis = new RedisConnection(ports.redis);
    await run(redis, 'RPUSH', 'list 0', ...Array.from({ length: PENDING.listMib }, () => '\0'.repeat(MIB)));
    for (const list of lists.slice(1)) await run(redis, 'COPY', 'list 0', list);
  }
  await cluster.kill('SIGTERM', 0);
  cluster.startAll();
  await cluster.leader();
  using redis = new RedisConnection(ports.redis);
  // Let the clients connect first.
  await Promise.all([
    run(redis, 'PING'),
    client.get('range/0'),
    callEtcd(ports, 'kv/range', { key: base64('a') }),
  ]);
  // The responses could arrive too late, and the server may stop before it sends them.
  void Promise.allSettled([
    callEtcd(ports, 'lease/revoke', { ID: lease.id }),
    callEtcd(ports, 'kv/deleterange', etcdRange('range/')),
    run(redis, 'DEL', ...lists),
  ]);
  while ((await client.getMany(['leased/0', 'range/0', 'redis/0/list 0'])).some((entry) => entry !== null));
  await client.put('range/999', 'made since');
  await cluster.kill('SIGTERM', 0);
  const about =
    'One server, stopped before it had removed a deleted range, the keys of a lease and collections.';
  const { records, leases, pending } = await saveCluster(file, about, cluster);
  const hasLeased = records.some(({ key }) => key.startsWith('leased/'));
  assert.ok(hasLeased && pending.ranges > 0 && pending.collections > 0, 'a deletion finished; record again');
  assert.ok(
    leases.some(({ hadGrace }) => hadGrace),
    'no lease had a grace period; record again',
  );
}
