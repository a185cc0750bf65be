/** Redis clients and commands, and live imports. */
import type { Flush } from '../../../api/redis/flushes.ts';
import { databasePrefix } from '../../../api/redis/request.ts';
import { MS_PER_S } from '../../metrics/prometheus-text.ts';
import { listed, perCluster } from '../facts.ts';
import { all, type Fields, type Metrics, type Problems } from '../subsystem.ts';

export interface RedisFields {
  /** The Redis databases that a live import keeps read-only. Absent before version 0.4.0. */
  readonly importedDatabases?: readonly number[];
  /** The number of Redis databases. Absent before version 0.6.0. */
  readonly redisDatabases?: number;
  /** The latest flushes, oldest first. Absent if none is recorded, and for users who are not administrators. */
  readonly redisFlushes?: readonly Flush[];
}

export const fields: Fields<RedisFields> = {
  importedDatabases: {
    read: ({ machine }) => machine.importedDatabases,
    othersSee: (databases, permissions) =>
      databases.filter((index) => permissions.mayReadSome(databasePrefix(index))),
  },
  redisDatabases: { read: ({ machine }) => machine.settings.redisDatabases, othersSee: all },
  redisFlushes: { read: ({ machine }) => machine.redis.flushes ?? undefined },
};

export const metrics: Metrics = (to, { service, machine }) => {
  const { clients, waiters, subscriptions, statistics } = service.redis;
  to.gauge('kvraft_redis_connections', 'Number of connections to Redis ports.', clients.connected.size);
  to.gauge('kvraft_redis_blocked_clients', 'Number of clients in a blocking Redis command.', waiters.count);
  to.gauge(
    'kvraft_redis_subscriptions',
    'Number of Redis channel and pattern subscriptions.',
    subscriptions.count,
  );
  to.counters(
    'kvraft_redis_commands_total',
    'Number of Redis commands received.',
    [...statistics.commands].map(([command, { received }]) => [{ command }, received]),
  );
  to.counters(
    'kvraft_redis_command_seconds_total',
    'Time spent answering Redis commands, without the time that they were blocked.',
    [...statistics.commands].map(([command, { durationMs }]) => [{ command }, durationMs / MS_PER_S]),
  );
  to.histograms(
    'kvraft_redis_command_duration_seconds',
    'Latency of Redis scripts and of other commands, without the time that they were blocked.',
    Object.entries(statistics.durations).map(([kind, durations]) => [{ kind }, durations]),
  );
  to.counters(
    'kvraft_redis_errors_total',
    'Number of Redis error replies.',
    [...statistics.errors].map(([code, count]) => [{ code }, count]),
  );
  to.counter(
    'kvraft_redis_rejected_connections_total',
    'Number of connections to Redis ports that were refused because of the connection limit.',
    statistics.totals.connections - statistics.totals.admitted,
  );
  to.gauge(
    'kvraft_redis_imported_databases',
    'Number of Redis databases that a live import keeps read-only.',
    machine.importedDatabases.length,
  );
};

export const problems = {
  'import-active': {
    severity: 'notice',
    rank: 510,
    meaning: 'A live import from Redis keeps databases read-only.',
    find: perCluster(({ importedDatabases = [] }) =>
      importedDatabases.length === 0
        ? null
        : {
            summary: `an import from Redis keeps ${listed('database', importedDatabases)} read-only`,
            nextStep:
              'complete `kvraft import redis --follow`, running it again if it has stopped, or end it with `--detach`',
          },
    ),
  },
} satisfies Problems<RedisFields>;
