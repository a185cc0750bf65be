/** INFO reports only values that are true of kvraft. `test/third-party/redis/omitted-fields.ts` has the reasons for the others. */
import type { Reply } from '../../../../api/redis/reply.ts';
import { CHANNEL, PATTERN, SHARD_CHANNEL } from '../../../../state/redis/pubsub.ts';
import type { CommandStatistics, ReadOutcome, ReadView } from '../../../service/kv-service.ts';
import { isReplicated, type Fields } from '../cluster-view.ts';
import type { RedisClient, ResultOrTask, Task } from '../redis-client.ts';
import { replicationInfo, seesReplicas } from '../sentinel/roles.ts';
import { sentinelInfo } from './sentinel.ts';
import { verbatim } from '../wire/resp-replies.ts';
import { maxmemoryInfo } from './maxmemory.ts';

export const LATENCY_PERCENTILES = [50, 99, 99.9];

/** Every acknowledged write is on disk, so without a snapshot file to keep up to date, the data is always saved. */
export const lastSave = ({ setup }: RedisClient): number =>
  setup.cluster.snapshots?.lastSaveS ?? Math.floor(setup.clock.wallMs() / 1_000);

/** `view` is null while a restore is incomplete. */
function scriptInfo({ redisScriptCounts: counts }: ReadView): Fields {
  const { scripts, functions, libraries } = counts;
  return {
    number_of_cached_scripts: scripts,
    number_of_functions: functions,
    number_of_libraries: libraries,
  };
}

const sections: Readonly<Record<string, (client: RedisClient, view: ReadView | null) => Fields>> = {
  Server({ setup: { cluster, clock }, isGuest }) {
    const mode = cluster.mode === 'sentinel' ? 'sentinel' : 'standalone';
    return {
      ...{ redis_version: cluster.version, redis_mode: mode, server_name: 'kvraft', server_mode: mode },
      tcp_port: cluster.own().port,
      ...(!isGuest && { server_time_usec: Math.round(clock.wallMs() * 1_000) }),
    };
  },
  Clients: clientsInfo,
  Memory: (client, view) => ({
    ...(view !== null && scriptInfo(view)),
    ...{ active_defrag_running: 0 },
    ...maxmemoryInfo(client, view),
  }),
  Persistence: (client, view) => ({
    ...{ loading: Number(view === null), async_loading: 0 },
    ...{ rdb_changes_since_last_save: 0, rdb_bgsave_in_progress: 0, rdb_last_save_time: lastSave(client) },
    ...{ rdb_last_bgsave_status: 'ok', rdb_last_bgsave_time_sec: -1, rdb_current_bgsave_time_sec: -1 },
    ...{ rdb_saves: 0, aof_enabled: 1, aof_rewrite_in_progress: 0, aof_rewrite_scheduled: 0 },
    ...{ aof_last_rewrite_time_sec: -1, aof_current_rewrite_time_sec: -1, aof_last_bgrewrite_status: 'ok' },
    ...{
      aof_rewrites: 0,
      aof_rewrites_consecutive_failures: 0,
      aof_pending_rewrite: 0,
      aof_delayed_fsync: 0,
    },
    ...client.setup.cluster.snapshots?.info,
  }),
  Stats: statsInfo,
  Replication: replicationInfo,
  CPU: () => ({}),
  Modules: () => ({}),
  Commandstats: ({ setup }) => rowsOf('cmdstat_', setup.service.redis.statistics.commands, describeCalls),
  Errorstats: ({ setup }) =>
    rowsOf('errorstat_', setup.service.redis.statistics.errors, (count) => `count=${count}`),
  Latencystats({ setup }) {
    const timed = [...setup.service.redis.statistics.commands].filter(
      ([, { latencies }]) => latencies.count > 0,
    );
    return rowsOf('latency_percentiles_usec_', timed, ({ latencies }) =>
      LATENCY_PERCENTILES.map(
        (percent) => `p${percent}=${latencies.percentileUs(percent).toFixed(3)}`,
      ).join(),
    );
  },
  Cluster: () => ({ cluster_enabled: 0 }),
  Keyspace: (_client, view) => (view === null ? {} : keyspaceInfo(view)),
  Sentinel: sentinelInfo,
};

const rowsOf = <T>(
  prefix: string,
  rows: Iterable<readonly [string, T]>,
  describe: (row: T) => string,
): Fields => Object.fromEntries(Array.from(rows, ([name, row]) => [prefix + name, describe(row)]));

function clientsInfo({ setup: { service, admission } }: RedisClient): Fields {
  const { clients, waiters, tracking } = service.redis;
  let [subscribed, watching] = [0, 0];
  for (const { type, isWatching } of clients.connected) {
    subscribed += Number(type === 'pubsub');
    watching += Number(isWatching);
  }
  return {
    ...{
      connected_clients: clients.connected.size,
      cluster_connections: 0,
      maxclients: admission.connectionsMax,
    },
    ...{
      blocked_clients: waiters.count,
      tracking_clients: tracking.totals.clients,
      pubsub_clients: subscribed,
      watching_clients: watching,
    },
    ...{ total_blocking_keys: waiters.keyCount, total_blocking_keys_on_nokey: waiters.neededKeyCount },
    ...{ paused_reason: 'none', paused_actions: 'none', paused_timeout_milliseconds: 0 },
  };
}

function statsInfo({ setup }: RedisClient): Fields {
  const { subscriptions, statistics, tracking } = setup.service.redis;
  const { totals, keys, rates, denials, disconnections } = statistics;
  return {
    total_connections_received: totals.admitted,
    total_commands_processed: statistics.callCount,
    instantaneous_ops_per_sec: Math.round(rates.calls),
    ...{ total_net_input_bytes: totals.inputBytes, total_net_output_bytes: totals.outputBytes },
    instantaneous_input_kbps: (rates.inputBytes / 1_024).toFixed(2),
    instantaneous_output_kbps: (rates.outputBytes / 1_024).toFixed(2),
    rejected_connections: totals.connections - totals.admitted,
    ...{
      expired_keys: keys.expired,
      expired_fields: keys.expiredFields,
      evicted_keys: keys.evicted,
      keyspace_hits: keys.hits,
      keyspace_misses: keys.misses,
    },
    pubsub_channels: subscriptions.topicCount(CHANNEL),
    pubsub_patterns: subscriptions.topicCount(PATTERN),
    pubsubshard_channels: subscriptions.topicCount(SHARD_CHANNEL),
    ...{ latest_fork_usec: 0, total_forks: 0, migrate_cached_sockets: 0 },
    tracking_total_keys: tracking.totals.keys,
    tracking_total_items: tracking.totals.items,
    tracking_total_prefixes: tracking.totals.prefixes,
    total_error_replies: statistics.errorCount,
    ...{ total_reads_processed: totals.reads, total_writes_processed: totals.writes },
    evicted_clients: disconnections.memory,
    client_query_buffer_limit_disconnections: disconnections.input,
    client_output_buffer_limit_disconnections: disconnections.output,
    ...{ acl_access_denied_auth: denials.auth, acl_access_denied_cmd: denials.command },
    ...{ acl_access_denied_key: denials.key, acl_access_denied_channel: denials.channel },
  };
}

function describeCalls({ received, rejected, failed, durationMs }: CommandStatistics): string {
  const calls = received - rejected;
  const usec = Math.round(durationMs * 1_000);
  const times = `usec=${usec},usec_per_call=${(usec / Math.max(1, calls)).toFixed(2)}`;
  return `calls=${calls},${times},rejected_calls=${rejected},failed_calls=${failed}`;
}

/** Omits the databases that are empty, or that the user cannot read completely. */
function keyspaceInfo(view: ReadView): Fields {
  const lines: Record<string, string> = {};
  for (const { database, keys, expiring, averageTtlMs, expiringHashes } of view.redisDatabases())
    lines[`db${database}`] =
      `keys=${keys},expires=${expiring},avg_ttl=${averageTtlMs},keys_with_volatile_items=${expiringHashes}`;
  return lines;
}

function isWanted(
  { setup: { cluster }, isGuest, hasUsedSentinel }: RedisClient,
  section: string,
  wanted: ReadonlySet<string>,
): boolean {
  if (isGuest && section !== 'server' && section !== 'sentinel') return false;
  if (cluster.mode === 'sentinel' && !/^(server|clients|stats|cpu|sentinel)$/.test(section)) return false;
  // Programs such as Ray conclude from this section that a port has no data, and would follow it to the master forever.
  if (section === 'sentinel' && cluster.mode !== 'sentinel') return hasUsedSentinel && wanted.has(section);
  if (wanted.has('default') && section !== 'commandstats' && section !== 'latencystats') return true;
  return [section, 'all', 'everything'].some((name) => wanted.has(name));
}

/** INFO uses the local state, so that it also answers during an election. */
export function info(client: RedisClient, args: readonly string[]): ResultOrTask {
  const { setup, principal } = client;
  const wanted = new Set(args.length === 1 ? ['default'] : args.slice(1).map((name) => name.toLowerCase()));
  const describe = (outcome: ReadOutcome): Reply => {
    const texts = Object.entries(sections).flatMap(([title, fieldsOf]) => {
      if (!isWanted(client, title.toLowerCase(), wanted)) return [];
      const own = fieldsOf(client, outcome.ok ? outcome : null);
      let text = `# ${title}\r\n`;
      for (const name in own) text += `${name}:${own[name]}\r\n`;
      // The fields of the process come last, but do not replace others.
      const ofProcess = client.isGuest ? {} : setup.cluster.info(title);
      for (const name in ofProcess) if (!(name in own)) text += `${name}:${ofProcess[name]}\r\n`;
      return text;
    });
    client.hasReadInfo = true;
    const text = texts.join('\r\n');
    return setup.cluster.mode === 'sentinel' ? text : verbatim(text);
  };
  const read: Task = (done) => setup.service.read(principal, 0, (outcome) => done(describe(outcome)), true);
  // A server without a Sentinel port probes the others only on demand.
  if (setup.cluster.mode !== 'combined' || !seesReplicas(client) || isReplicated(setup.cluster)) return read;
  return (done) => setup.monitor.whenProbed(() => principal.guard.run(read, done));
}
