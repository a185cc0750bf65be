/**
 * The role that a server reports. Every server accepts every command, so the role only directs clients: with a Sentinel port the
 * followers are replicas, and without one every server is a master (docs/adr/0053-sentinel-port.md). The servers that `replicaof` has
 * joined report a master and its replicas too.
 */
import type { Reply } from '../../../../api/redis/reply.ts';
import {
  formedSet,
  isReplicated,
  type Fields,
  type RedisCluster,
  type RedisServer,
} from '../cluster-view.ts';
import { replicasMinOf } from '../data-gate.ts';
import type { RedisClient } from '../redis-client.ts';
import { reachable } from './addresses.ts';
import { isIoredis } from './events.ts';
import { masterOf } from './monitor.ts';

export const REPLICA_PRIORITY = 100;

/** The libraries that can use a replica which calls itself a master. Others, such as Predis, would fail where they now read from the master. */
const TOLERANT_LIBRARY = /^(ioredis|node-redis|redis-py|go-redis)\b/;

/** The name that Prometheus's exporter gives its connections. The usual alerts on its metrics expect exactly one master. */
const EXPORTER = 'redis_exporter';

/** Whether the followers report to this client as replicas of the leader. */
export const seesReplicas = ({ setup: { cluster }, name }: RedisClient): boolean =>
  cluster.mode === 'data' || (cluster.mode === 'combined' && (name === EXPORTER || isReplicated(cluster)));

/** A Sentinel never chooses a replica with the priority 0, which suits a server without a vote. */
export function priorityOf(cluster: RedisCluster, server: number): number {
  const { replication } = cluster;
  if (replication === undefined) return REPLICA_PRIORITY;
  if (replication.awaitedPrimary !== null || formedSet(cluster)?.canLead(server) === false) return 0;
  return server === cluster.own().id ? replication.priority : REPLICA_PRIORITY;
}

const isLinked = (cluster: RedisCluster): boolean =>
  (cluster.leader() ?? cluster.replication?.role.expectedMaster) != null &&
  cluster.replication?.awaitedPrimary == null;

const seconds = (ms: number): number => Math.floor(ms / 1_000);

function isReplica(client: RedisClient): boolean {
  const { cluster } = client.setup;
  return seesReplicas(client) && masterOf(cluster).id !== cluster.own().id;
}

/** The servers that this client is offered as replicas. */
export function replicasFor(client: RedisClient): RedisServer[] {
  const { cluster } = client.setup;
  if (cluster.mode === 'combined' && !seesReplicas(client) && !TOLERANT_LIBRARY.test(client.libraryName))
    return [];
  const master = masterOf(cluster);
  return cluster.servers().filter(({ id }) => id !== master.id);
}

/** The other Sentinels. A Sentinel port lists only its like, because clients can require that a Sentinel identifies itself. */
export const sentinelsFor = ({ setup: { cluster } }: RedisClient): RedisServer[] =>
  cluster
    .servers()
    .filter(
      ({ id, sentinel }) => id !== cluster.own().id && (sentinel !== null || cluster.mode === 'combined'),
    );

/** The replicas that a master lists. */
function connectedReplicas(
  client: RedisClient,
): { host: string; port: number; state: string; offset: number; lag: number }[] {
  const { cluster, monitor, clock } = client.setup;
  if (!seesReplicas(client) || isReplica(client)) return [];
  const followers = formedSet(cluster)?.followers();
  return replicasFor(client).flatMap(({ id, data }) => {
    if (followers !== undefined)
      return followers
        .filter((follower) => follower.id === id)
        .map(({ index, silentMs, needsSnapshot }) => ({
          ...reachable(client, data),
          state: needsSnapshot ? 'send_bulk' : 'online',
          offset: Math.min(index, cluster.progress().appliedIndex),
          lag: seconds(silentMs),
        }));
    const { isDown, appliedIndex: offset, seenMs } = monitor.healthOf(id);
    const lag = seconds(clock.monotonicMs() - seenMs);
    return isDown ? [] : { ...reachable(client, data), state: 'online', offset, lag };
  });
}

export function role(client: RedisClient): Reply {
  const { cluster } = client.setup;
  if (cluster.mode === 'sentinel') return ['sentinel', [cluster.masterName]];
  const { appliedIndex } = cluster.progress();
  const master = reachable(client, masterOf(cluster).data);
  if (isReplica(client))
    return [
      'slave',
      master.host,
      master.port,
      ...(isLinked(cluster) ? ['connected', appliedIndex] : ['connect', -1]),
    ];
  return [
    'master',
    appliedIndex,
    connectedReplicas(client).map(({ host, port, offset }) => [host, port, offset].map(String)),
  ];
}

/** The names and values with which HELLO describes the port. */
export const helloFields = (client: RedisClient): string[] =>
  client.setup.cluster.mode === 'sentinel'
    ? ['mode', 'sentinel']
    : ['mode', 'standalone', 'role', isReplica(client) ? 'replica' : 'master'];

/** The Replication section of INFO. Offsets are log indexes. */
export function replicationInfo(client: RedisClient): Fields {
  const { cluster } = client.setup;
  const replicas = connectedReplicas(client).map(
    ({ host, port, state, offset, lag }, at) =>
      [`slave${at}`, `ip=${host},port=${port},state=${state},offset=${offset},lag=${lag}`] as const,
  );
  return {
    ...roleInfo(client),
    ...(cluster.leader() === null &&
      cluster.replication?.role.expectedMaster != null && { kvraft_awaits_quorum: 1 }),
    connected_slaves: replicas.length,
    ...(replicasMinOf(cluster) > 0 && { min_slaves_good_slaves: cluster.replicaSet?.goodReplicas() ?? 0 }),
    ...Object.fromEntries(replicas),
    master_failover_state: 'no-failover',
    master_repl_offset: cluster.progress().appliedIndex,
  };
}

function roleInfo(client: RedisClient): Fields {
  const { cluster } = client.setup;
  const master = masterOf(cluster);
  if (master.id === cluster.own().id) return { role: 'master' };
  // ioredis compares the role in its first INFO with the one that it wants, which could be either here. It accepts a reply without one.
  if (!seesReplicas(client))
    return isIoredis(client.libraryName) && !client.hasReadInfo ? {} : { role: 'master' };
  const { host, port } = reachable(client, master.data);
  const { appliedIndex } = cluster.progress();
  return {
    ...{ role: 'slave', master_host: host, master_port: port, ...linkInfo(cluster) },
    ...{ slave_read_repl_offset: appliedIndex, slave_repl_offset: appliedIndex },
    slave_priority: priorityOf(cluster, cluster.own().id),
    slave_read_only: Number(cluster.replication?.role.isReadOnly === true),
    replica_announced: Number(cluster.replication?.role.settings.isAnnounced !== false),
  };
}

/** As in Redis, -1 stands for a time that does not exist, and the link is down during a full synchronization. */
function linkInfo(cluster: RedisCluster): Fields {
  if (!isReplicated(cluster)) return { master_link_status: 'up', master_sync_in_progress: 0 };
  const members = formedSet(cluster);
  const silentSeconds = members === null ? -1 : seconds(members.leaderSilentMs());
  const isSyncing = cluster.replicaSet?.isReceivingSnapshot() === true;
  const isUp = isLinked(cluster) && !isSyncing;
  return {
    master_link_status: isUp ? 'up' : 'down',
    master_last_io_seconds_ago: isUp ? silentSeconds : -1,
    master_sync_in_progress: Number(isSyncing),
    ...(!isUp && { master_link_down_since_seconds: silentSeconds }),
  };
}
