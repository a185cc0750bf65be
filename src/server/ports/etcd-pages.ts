import { API_MINOR_VERSION, API_VERSION } from '../protocols/etcd/answers/maintenance-answers.ts';
import { memberIdOf } from '../protocols/etcd/etcd-backend.ts';
import type { GatewayPage } from '../protocols/etcd/gateway/gateway.ts';
import { answerJson, answerText } from '../protocols/etcd/gateway/http-reply.ts';
import type { GrpcCounts } from '../protocols/etcd/grpc/grpc-counts.ts';
import { etcdHealthPages } from './etcd-health.ts';
import { grpcMetricsOf } from '../metrics/grpc-metrics.ts';
import { bytesInUse } from '../space/disk-usage.ts';
import type { ListenerContext } from './listener-context.ts';
import type { ServerParts } from '../status/parts.ts';
import { PrometheusText } from '../metrics/prometheus-text.ts';

/**
 * The HTTP endpoints that etcd serves besides its API, for load balancers, dashboards and clients that check
 * the version.
 */
export function etcdPages(context: ListenerContext, counts: GrpcCounts): ReadonlyMap<string, GatewayPage> {
  const { metrics, measured, status, config, service } = context;
  return new Map<string, GatewayPage>([
    ...etcdHealthPages(context),
    [
      '/version',
      {
        needsName: false,
        answer: (reply) =>
          answerJson(reply, 200, { etcdserver: API_VERSION, etcdcluster: API_MINOR_VERSION }),
      },
    ],
    [
      '/metrics',
      {
        needsName: !config.publicMetrics,
        answer: (reply, _query, principal) => {
          const all =
            etcdMetricsOf(measured(), service.watch.count, status().diskFreeBytes) +
            grpcMetricsOf(counts) +
            metrics(principal);
          answerText(reply, 200, all, PrometheusText.type);
        },
      },
    ],
  ]);
}

/** Exports kvraft's metrics under etcd's metric names, so that etcd dashboards work. */
function etcdMetricsOf(
  { replica, machine, wal, store, transport }: ServerParts,
  watches: number,
  diskFreeBytes: number | null,
): string {
  const to = new PrometheusText();
  const { node } = replica;
  const { proposals } = replica.requests.measures;
  const hasLeader = replica.leaderServer() !== null;
  to.gauge('etcd_server_has_leader', 'Whether this server is in contact with a leader.', Number(hasLeader));
  to.gauge('etcd_server_is_leader', 'Whether this server is the leader.', Number(replica.isLeader));
  const changes = 'Number of terms that this server has seen since its start.';
  to.counter('etcd_server_leader_changes_seen_total', changes, replica.termCount);
  const committed = 'Number of log entries known to be committed.';
  to.counter('etcd_server_proposals_committed_total', committed, node.commitIndex);
  const applied = 'Number of log entries applied on this server.';
  to.counter('etcd_server_proposals_applied_total', applied, store.position.index);
  to.gauge('etcd_server_proposals_pending', 'Number of proposals in flight.', proposals.count);
  to.counter('etcd_server_proposals_failed_total', 'Number of failed proposals.', proposals.failed);
  const syncs = 'Time until a log write is durable.';
  to.histogram('etcd_disk_wal_fsync_duration_seconds', syncs, wal.syncDurations);
  to.gauge('etcd_mvcc_db_total_size_in_bytes', 'Size of the store on disk.', store.bytesOnDisk);
  const inUse = 'Size of the store on disk, without free space and compacted history.';
  to.gauge('etcd_mvcc_db_total_size_in_use_in_bytes', inUse, bytesInUse({ store, machine }));
  to.gauge('etcd_debugging_mvcc_keys_total', 'Number of keys.', machine.keyCount);
  to.gauge('etcd_debugging_mvcc_watcher_total', 'Number of watches, across all protocols.', watches);
  const commits = 'Time to commit a checkpoint of the store.';
  to.histogram('etcd_disk_backend_commit_duration_seconds', commits, store.commitDurations);
  const quota = 'Size of the store at which its disk is full.';
  if (diskFreeBytes !== null)
    to.gauge('etcd_server_quota_backend_bytes', quota, store.bytesOnDisk + diskFreeBytes);
  const { bytesSent, bytesReceived } = transport.counters;
  to.counter('etcd_network_peer_sent_bytes_total', 'Bytes sent to other servers.', bytesSent);
  to.counter('etcd_network_peer_received_bytes_total', 'Bytes received from other servers.', bytesReceived);
  const failures = 'Number of messages that could not be sent to another server.';
  to.counters('etcd_network_peer_sent_failures_total', failures, byPeer(transport.dropped));
  const roundTrips = 'Round-trip time to another server, measured while this server leads.';
  to.histograms(
    'etcd_network_peer_round_trip_time_seconds',
    roundTrips,
    byPeer(replica.traces.times.roundTrips),
  );
  return to.text;
}

/** Labels values by server as etcd does, with the member id in hexadecimal. */
const byPeer = <T>(values: ReadonlyMap<number, T>): (readonly [{ readonly To: string }, T])[] =>
  [...values].map(([serverId, value]) => [{ To: memberIdOf(serverId).toString(16) }, value]);
