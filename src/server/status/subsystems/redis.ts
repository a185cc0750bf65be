/** Redis clients and commands, and live imports. */
import type { Severity } from '../../../api/http/problems.ts';
import type { Flush } from '../../../api/redis/flushes.ts';
import { REPORT_EVERY_MS, type ImporterReport } from '../../../api/redis/import.ts';
import { databasePrefix } from '../../../api/redis/request.ts';
import { ageText } from '../../../base/age-text.ts';
import { MS_PER_S } from '../../metrics/prometheus-text.ts';
import { listed, perCluster } from '../facts.ts';
import { all, type Fields, type Metrics, type Problems } from '../subsystem.ts';
import { LOADING, type AccessFields } from './access.ts';

export interface RedisFields {
  /** The Redis databases that a live import keeps read-only. */
  readonly importedDatabases: readonly number[];
  /** The latest report of that import, and its age. Absent if it has sent none. */
  readonly importer?: ImporterReport & { readonly ageMs: number };
  /** The number of Redis databases. */
  readonly redisDatabases: number;
  /** The latest flushes, oldest first. Absent if none is recorded, and for users who are not administrators. */
  readonly redisFlushes?: readonly Flush[];
}

export const fields: Fields<RedisFields> = {
  importedDatabases: {
    read: ({ machine }) => machine.importedDatabases,
    othersSee: (databases, permissions) =>
      databases.filter((index) => permissions.mayReadSome(databasePrefix(index))),
  },
  importer: {
    read({ machine: { importReport: report }, replica }) {
      if (report === null) return undefined;
      return {
        state: report.state,
        fault: report.fault,
        ageMs: Math.max(0, replica.logTime.nowMs() - report.atMs),
      };
    },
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

const IMPORTER_SILENT_MS_MAX = 6 * REPORT_EVERY_MS;
const RESUME = 'run `kvraft import redis --follow` again, or end the import with `--detach`';

/** Continues the summary of `import-active`. */
function importerFinding(importer: RedisFields['importer']): {
  readonly severity: Severity;
  readonly text: string;
  readonly nextStep: string;
} {
  if (importer === undefined) {
    const nextStep =
      'complete `kvraft import redis --follow`, running it again if it has stopped, or end it with `--detach`';
    return { severity: 'notice', text: '', nextStep };
  }
  const { state, fault, ageMs } = importer;
  if (state === 'ended')
    return fault === ''
      ? { severity: 'notice', text: `, and its command was stopped ${ageText(ageMs)} ago`, nextStep: RESUME }
      : {
          severity: 'warning',
          text: `, and its command failed ${ageText(ageMs)} ago: ${fault}`,
          nextStep: `correct that cause, and ${RESUME}`,
        };
  if (ageMs > IMPORTER_SILENT_MS_MAX)
    return {
      severity: 'warning',
      text: `, and its command has died or lost its connection ${ageText(ageMs)} ago`,
      nextStep: RESUME,
    };
  return state === 'blocked'
    ? {
        severity: 'warning',
        text: `, and its command is blocked: ${fault}`,
        nextStep: 'correct that cause; the command then continues by itself',
      }
    : {
        severity: 'notice',
        text: ', and its command is working',
        nextStep: 'once it prints "ready to switch", stop the writers of Redis and press Ctrl-C',
      };
}

export const problems = {
  'import-active': {
    severity: 'notice',
    rank: 510,
    meaning:
      'A live import from Redis keeps databases read-only. A warning if its command is blocked, has failed or has died.',
    find: perCluster(({ importedDatabases, importer, closed }) => {
      // The first load of `redis-server` marks its databases in the same way.
      if (importedDatabases.length === 0 || closed === LOADING) return null;
      const { text, ...finding } = importerFinding(importer);
      return {
        ...finding,
        summary: `an import from Redis keeps ${listed('database', importedDatabases)} read-only${text}`,
      };
    }),
  },
} satisfies Problems<RedisFields & AccessFields>;
