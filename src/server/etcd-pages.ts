import { API_VERSION } from '../protocols/etcd/answers/maintenance-answers.ts';
import type { GatewayPage } from '../protocols/etcd/gateway/gateway.ts';
import { answerJson, answerText } from '../protocols/etcd/gateway/http-reply.ts';
import type { GrpcCounts } from '../protocols/etcd/grpc/grpc-counts.ts';
import { etcdHealthPages } from './etcd-health.ts';
import { grpcMetricsOf } from './grpc-metrics.ts';
import { bytesInUse } from './disk-usage.ts';
import type { ListenerContext } from './listener-context.ts';
import type { MeasuredParts } from './metrics.ts';
import { PrometheusText } from './prometheus-text.ts';

/**
 * The HTTP endpoints that etcd serves besides its API, for load balancers, dashboards and clients that check
 * the version.
 */
export function etcdPages(context: ListenerContext, counts: GrpcCounts): ReadonlyMap<string, GatewayPage> {
  const { metrics, measured, config } = context;
  return new Map<string, GatewayPage>([
    ...etcdHealthPages(context),
    [
      '/version',
      {
        needsName: false,
        answer: (reply) => answerJson(reply, 200, { etcdserver: API_VERSION, etcdcluster: '3.5.0' }),
      },
    ],
    [
      '/metrics',
      {
        needsName: !config.publicMetrics,
        answer: (reply, _query, principal) => {
          const all = etcdMetricsOf(measured()) + grpcMetricsOf(counts) + metrics(principal);
          answerText(reply, 200, all, PrometheusText.type);
        },
      },
    ],
  ]);
}

/** Exports kvraft's metrics under etcd's metric names, so that etcd dashboards work. */
function etcdMetricsOf({ replica, machine, wal, store }: MeasuredParts): string {
  const to = new PrometheusText();
  const { node } = replica;
  const { proposals } = replica.measures;
  const hasLeader = replica.leaderServer() !== null;
  to.gauge('etcd_server_has_leader', 'Whether this server is in contact with a leader.', Number(hasLeader));
  to.gauge('etcd_server_is_leader', 'Whether this server is the leader.', Number(replica.isLeader));
  const changes = 'Current term, which increases with each new leader.';
  to.counter('etcd_server_leader_changes_seen_total', changes, node.term);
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
  return to.text;
}
