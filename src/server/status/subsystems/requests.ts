/** Client connections and their requests, and the limits that refuse them. */
import type { RecentRefusal } from '../../service/refusals.ts';
import { groupBy, idsOf, listed } from '../facts.ts';
import type { ListenerStatus } from '../parts.ts';
import { all, type Fields, type Metrics, type Problems } from '../subsystem.ts';

export interface RequestFields {
  /** The number of client connections on all listeners. */
  readonly connections: number;
  readonly listeners: readonly ListenerStatus[];
  /** The limits that requests to this server have exceeded in the last ten minutes. */
  readonly recentRefusals: readonly RecentRefusal[];
}

export const fields: Fields<RequestFields> = {
  connections: { read: ({ admission }) => admission.connections, othersSee: all },
  listeners: { read: ({ listeners }) => listeners.status(), othersSee: all },
  recentRefusals: { read: ({ service }) => service.gate.refusals.recent, othersSee: all },
};

/** A proposal is a batch of concurrent writes, and a read covers all keys of one request. */
export const metrics: Metrics = (to, { replica, wal, admission, exceptions, service }) => {
  const { activity, gate } = service;
  const { proposals, reads } = replica.requests.measures;
  to.gauge('kvraft_proposals_pending', 'Number of write proposals in flight.', proposals.count);
  to.counter('kvraft_proposals_failed_total', 'Number of failed write proposals.', proposals.failed);
  to.histogram('kvraft_proposal_duration_seconds', 'Time until a write is applied.', proposals.durations);
  to.counter('kvraft_keys_read_total', 'Number of keys read on this server.', activity.keysRead);
  to.counters(
    'kvraft_requests_total',
    'Number of operations and commands executed for clients. A write is one that can change data.',
    [...activity.counts].flatMap(([protocol, { reads, writes }]) => [
      [{ protocol, kind: 'read' }, reads] as const,
      [{ protocol, kind: 'write' }, writes] as const,
    ]),
  );
  to.counters(
    'kvraft_denials_total',
    'Number of requests and logins refused for missing credentials or permissions.',
    Object.entries(gate.refusals.denials).map(([reason, count]) => [{ reason }, count]),
  );
  to.counter('kvraft_reads_failed_total', 'Number of failed linearizable reads.', reads.failed);
  to.histogram('kvraft_read_duration_seconds', 'Latency of linearizable reads.', reads.durations);
  to.histogram('kvraft_log_sync_duration_seconds', 'Time until a log write is durable.', wal.syncDurations);
  to.counters(
    'kvraft_limit_refusals_total',
    'Number of requests refused because of a limit.',
    [...gate.refusals.counts].map(([limit, count]) => [{ limit }, count]),
  );
  to.gauge('kvraft_connections', 'Number of client connections on all ports.', admission.connections);
  to.gauge('kvraft_client_bytes', 'Memory held by requests and responses.', admission.inFlightBytes);
  to.counter(
    'kvraft_handler_exceptions_total',
    'Unexpected exceptions that closed a connection.',
    exceptions.count,
  );
};

/** The commands in a remedy, which is plain text because servers also log it. */
const COMMAND = /kvraft ((?:status|du|quota set|settings set \w+)(?: --\w+| <\w+>)*)/g;

export const problems = {
  'requests-refused': {
    severity: 'warning',
    rank: 390,
    meaning: 'A server has refused a request because of a limit in the last ten minutes.',
    find: ({ running, command }) => {
      const refusals = running.flatMap(({ id, recentRefusals }) =>
        recentRefusals.map((refusal) => ({ ...refusal, id })),
      );
      return groupBy(refusals, ({ limit }) => [limit]).map(([limit, group]) => {
        const ageS = Math.round(Math.min(...group.map(({ ageMs }) => ageMs)) / 1_000);
        const servers = listed('server', idsOf(group));
        const refusal = `last refused a request ${ageS} s ago because of the limit ${limit}`;
        // The server of the client counts a refusal, although the full disk can be another's.
        const isOfCluster = limit === 'diskSpace';
        return {
          servers: isOfCluster ? [] : idsOf(group),
          summary: isOfCluster
            ? `the cluster ${refusal}; its clients were connected to ${servers}`
            : `${servers} ${refusal}`,
          nextStep: `${command('top')} names the client; ${group[0]?.remedy.replaceAll(COMMAND, (_, words: string) => command(words))}; this message stays for ten minutes`,
        };
      });
    },
  },
} satisfies Problems<RequestFields>;
