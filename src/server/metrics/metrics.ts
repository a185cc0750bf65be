import { performance } from 'node:perf_hooks';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import type { ExceptionLog } from '../../common/guard.ts';
import { memoryUsage } from '../../base/memory-usage.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import type { Problem } from '../../api/http/problems.ts';
import type { Reply } from '../../api/replies.ts';
import type { Admission } from '../listeners/admission.ts';
import type { TlsUsage } from '../listeners/tls-usage.ts';
import type { TcpTransport } from '../../replication/net/tcp-transport.ts';
import { serverOf, type MemberId } from '../../replication/raft/types.ts';
import type { Replica } from '../../replication/replica/replica.ts';
import type { Principal } from '../service/access/principal.ts';
import type { Activity } from '../service/activity/activity.ts';
import type { RedisService } from '../service/redis/redis-service.ts';
import type { Store } from '../../replication/store/store.ts';
import type { Tls } from '../../common/tls/tls.ts';
import type { Wal } from '../../replication/wal/wal-types.ts';
import type { Refusals } from '../service/refusals.ts';
import type { AuditLog } from '../security/audit-log.ts';
import { PrometheusText } from './prometheus-text.ts';
import { hasStalledDisk } from '../status/resilience.ts';
import { RESOURCES, type LowResource } from '../status/resources.ts';
import { backupDueAt, backupLagMs, type IntegrityStatus } from '../status/status.ts';

/** The components of a server that metrics are read from. */
export interface MeasuredParts {
  readonly replica: Replica<Reply>;
  readonly machine: KvStateMachine;
  readonly wal: Wal;
  readonly store: Store;
  readonly transport: Pick<TcpTransport, 'counters' | 'dropped'>;
  readonly admission: Admission;
  readonly redis: RedisService;
  readonly refusals: Pick<Refusals, 'counts' | 'denials'>;
  readonly activity: Pick<Activity, 'counts' | 'keysRead'>;
  readonly exceptions: Pick<ExceptionLog, 'count'>;
  readonly problems: { read(): readonly Problem[] };
  readonly integrity: IntegrityStatus;
  readonly lowResources: readonly LowResource[];
  readonly clockSkewMs: number | null;
  readonly tls: Tls | null;
  readonly tlsUsage: TlsUsage | null;
  readonly audit: Pick<AuditLog, 'lost'> | null;
}

const MS_PER_S = 1_000;
const US_PER_S = 1_000_000;

/** The Prometheus metrics of a server, read on demand. `principal` is null for a client with invalid credentials. */
export function metricsOf(parts: MeasuredParts, principal: Principal | null): string {
  const to = new PrometheusText();
  addProblems(to, parts);
  addConsensus(to, parts);
  addHealth(to, parts);
  addResources(to, parts);
  addRequests(to, parts);
  addState(to, parts);
  addIntegrity(to, parts);
  addRedis(to, parts);
  addClock(to, parts);
  addBackup(to, parts);
  addQuotas(to, parts, principal);
  addCertificate(to, parts);
  addTlsMode(to, parts);
  addAudit(to, parts);
  addProcess(to);
  return to.text;
}

/** Has no summaries, which can name keys and users, so a scraper without permissions sees every problem. */
function addProblems(to: PrometheusText, { problems }: MeasuredParts): void {
  to.flags(
    'kvraft_problem',
    'The problems of the whole cluster that kvraft status lists, as seen by this server.',
    problems
      .read()
      .flatMap(({ code, severity, servers }) =>
        (servers.length === 0 ? [''] : servers.map(String)).map((server) => ({ code, severity, server })),
      ),
  );
}

function addConsensus(to: PrometheusText, { replica, store }: MeasuredParts): void {
  const { node } = replica;
  const hasLeader = replica.leaderServer() !== null;
  to.gauge('kvraft_is_leader', 'Whether this server is the leader.', Number(replica.isLeader));
  to.gauge('kvraft_has_leader', 'Whether this server is in contact with a leader.', Number(hasLeader));
  to.gauge('kvraft_term', 'Current term or view number, which increases with each new leader.', node.term);
  to.gauge('kvraft_commit_index', 'Index of the last log entry known to be committed.', node.commitIndex);
  to.gauge(
    'kvraft_applied_index',
    'Index of the last log entry applied on this server.',
    store.position.index,
  );
  to.gauges(
    'kvraft_follower_lag_entries',
    'Number of log entries that each follower lacks, as seen by the leader.',
    'server',
    [...lagsOf(node)],
  );
}

function addHealth(to: PrometheusText, { replica }: MeasuredParts): void {
  const health = replica.health.status();
  const { followers, slowdown, handover } = health;
  to.gauge(
    'kvraft_disk_stalled',
    'Whether a log write is taking too long.',
    Number(hasStalledDisk({ health })),
  );
  to.gauge('kvraft_throttled', 'Whether this process is mostly paused.', Number(slowdown === 'throttled'));
  to.gauge(
    'kvraft_commit_stalled',
    'Whether entries wait, and none is being committed.',
    Number(health.isCommitStalled),
  );
  to.gauge(
    'kvraft_uncommitted_age_seconds',
    'Age of the oldest uncommitted log entry.',
    health.uncommittedMs / MS_PER_S,
  );
  to.gauges(
    'kvraft_follower_lag_seconds',
    'Age of the oldest committed entry that each follower lacks.',
    'server',
    followers.map(({ id, lagMs }) => [id, lagMs / MS_PER_S]),
  );
  to.gauges(
    'kvraft_follower_unhealthy',
    'Whether each follower has been silent or behind for too long.',
    'server',
    followers.map(({ id, condition }) => [id, Number(condition !== 'ok')]),
  );
  to.gauge(
    'kvraft_recent_handover',
    'Whether this server gave up its role because of a fault in the last hour.',
    Number(handover !== null),
  );
}

function addResources(to: PrometheusText, { lowResources }: MeasuredParts): void {
  to.gauges(
    'kvraft_resource_low',
    'Whether more than 90% of each resource is in use.',
    'resource',
    RESOURCES.map((name) => [name, Number(lowResources.some(({ resource }) => resource === name))]),
  );
}

/** The leader's view of the replication progress of all members. */
interface FollowedLog {
  readonly id: MemberId;
  readonly lastIndex: number;
  progress(): readonly { readonly member: MemberId; readonly matchIndex: number }[];
}

/**
 * The lag of each follower in log entries, by server id. A server that is being rebuilt has two incarnations;
 * the newer one counts.
 */
export function lagsOf(node: FollowedLog): ReadonlyMap<number, number> {
  const others = node.progress().filter(({ member }) => serverOf(member) !== serverOf(node.id));
  const byGeneration = others.toSorted((a, b) => a.member - b.member);
  return new Map(
    byGeneration.map(({ member, matchIndex }) => [serverOf(member), node.lastIndex - matchIndex]),
  );
}

/** A proposal is a batch of concurrent writes, and a read covers all keys of one request. */
function addRequests(
  to: PrometheusText,
  { replica, wal, admission, exceptions, refusals, activity }: MeasuredParts,
): void {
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
    Object.entries(refusals.denials).map(([reason, count]) => [{ reason }, count]),
  );
  to.counter('kvraft_reads_failed_total', 'Number of failed linearizable reads.', reads.failed);
  to.histogram('kvraft_read_duration_seconds', 'Latency of linearizable reads.', reads.durations);
  to.histogram('kvraft_log_sync_duration_seconds', 'Time until a log write is durable.', wal.syncDurations);
  to.counters(
    'kvraft_limit_refusals_total',
    'Number of requests refused because of a limit.',
    [...refusals.counts].map(([limit, count]) => [{ limit }, count]),
  );
  to.gauge('kvraft_connections', 'Number of client connections on all ports.', admission.connections);
  to.gauge('kvraft_client_bytes', 'Memory held by requests and responses.', admission.inFlightBytes);
  to.counter(
    'kvraft_handler_exceptions_total',
    'Unexpected exceptions that closed a connection.',
    exceptions.count,
  );
}

function addState(to: PrometheusText, { replica, machine, wal, store }: MeasuredParts): void {
  const takesChanges = Number(replica.status().refusal === '');
  to.gauge('kvraft_takes_changes', 'Whether the disk of this server accepts writes.', takesChanges);
  to.gauge(
    'kvraft_disk_space_low',
    'Whether this server has less free disk space than twice its reserve.',
    Number(replica.reserve.level !== 'ample'),
  );
  to.gauge(
    'kvraft_refuses_new_data',
    'Whether the cluster refuses writes that add data, because its disks are nearly full.',
    Number(machine.isNearlyFull),
  );
  to.gauge('kvraft_etcd_alarms', 'Number of active etcd alarms.', machine.alarms.active.length);
  to.gauge(
    'kvraft_upgrade_pending',
    'Whether the cluster version is older than the newest that this server supports.',
    Number(replica.status().upgrade !== ''),
  );
  to.counter('kvraft_changes_total', 'Number of key changes since the cluster was created.', machine.version);
  to.gauge('kvraft_keys', 'Number of keys.', machine.keyCount);
  to.gauge('kvraft_sessions', 'Number of client and server sessions.', machine.sessionCount);
  to.gauge('kvraft_log_memory_bytes', 'Size of the log in memory.', replica.node.logBytes);
  to.gauge('kvraft_log_disk_bytes', 'Size of the log on disk.', wal.bytesOnDisk);
  to.gauge(
    'kvraft_store_unflushed_bytes',
    'Size of the changes not yet flushed to the store.',
    store.dirtyBytes,
  );
  to.gauge('kvraft_store_cache_bytes', 'Size of the store cache in memory.', store.cachedBytes);
  const { isActive = false, fetchCount = 0, timeoutCount = 0 } = store.prefetcher ?? {};
  to.gauge(
    'kvraft_prefetch_active',
    'Whether reads miss the page cache, and are prefetched.',
    Number(isActive),
  );
  to.counter(
    'kvraft_prefetches_total',
    'Number of keys and values read ahead by background threads.',
    fetchCount,
  );
  to.counter(
    'kvraft_prefetch_timeouts_total',
    'Number of reads that stopped waiting for a prefetch.',
    timeoutCount,
  );
  to.gauge('kvraft_store_disk_bytes', 'Size of the store on disk.', store.bytesOnDisk);
  to.gauge(
    'kvraft_change_log_bytes',
    'Size of the recent changes kept in memory for resuming watches.',
    machine.changeLogBytes,
  );
}

function addIntegrity(to: PrometheusText, { integrity }: MeasuredParts): void {
  const { damage, disputedIndex, lastRepair, lastScrubAt, scrubbedBytes } = integrity;
  to.gauge(
    'kvraft_damaged',
    'Whether this server has damaged data that awaits repair.',
    Number(damage !== ''),
  );
  to.gauge(
    'kvraft_state_disputed',
    'Whether another server has a different state, and no majority agrees.',
    Number(disputedIndex !== null),
  );
  to.gauge(
    'kvraft_repair_timestamp_seconds',
    'Unix time of the last automatic repair, or 0 if there was none.',
    (lastRepair?.at ?? 0) / MS_PER_S,
  );
  to.gauge(
    'kvraft_scrub_timestamp_seconds',
    'Unix time of the last complete scrub, or 0 if there was none since the start.',
    (lastScrubAt ?? 0) / MS_PER_S,
  );
  to.counter('kvraft_scrub_bytes_total', 'Bytes that scrubs have verified.', scrubbedBytes);
}

function addRedis(to: PrometheusText, { redis, machine }: MeasuredParts): void {
  const { clients, waiters, subscriptions, statistics } = redis;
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
}

function addClock(to: PrometheusText, { clockSkewMs }: MeasuredParts): void {
  const help = "How far the clock of this server is from the cluster's clock, or 0 if that is unknown.";
  to.gauge('kvraft_clock_skew_seconds', help, Math.abs(clockSkewMs ?? 0) / MS_PER_S);
}

function addBackup(to: PrometheusText, { machine, replica }: MeasuredParts): void {
  const takenAtS = (machine.lastBackupMs ?? 0) / MS_PER_S;
  to.gauge(
    'kvraft_backup_timestamp_seconds',
    'Unix time of the last backup, or 0 if there was none.',
    takenAtS,
  );
  to.gauge(
    'kvraft_backup_lag_seconds',
    'Time since the continuous backup last had all writes, or 0 if there is none.',
    (backupLagMs(machine, replica.logTime.nowMs()) ?? 0) / MS_PER_S,
  );
  to.gauge(
    'kvraft_backup_due_timestamp_seconds',
    'Unix time after which the next scheduled backup is overdue, or 0 if there is no schedule.',
    machine.backupSchedule === null ? 0 : backupDueAt(machine.backupSchedule) / MS_PER_S,
  );
  to.gauge('kvraft_restoring', 'Whether a backup is only partly restored.', Number(machine.isHalfRestored));
}

/** Only the quotas that `kvraft quota list` shows to the same user. */
function addQuotas(to: PrometheusText, { machine }: MeasuredParts, principal: Principal | null): void {
  const quotas = [...machine.quotas]
    .filter(
      ({ prefix }) => principal !== null && (principal.enforcedPermissions?.mayReadSome(prefix) ?? true),
    )
    .map((quota) => ({ ...quota, of: decodeUtf8(quota.prefix) }));
  const limits = (what: 'keys' | 'bytes'): [string, number][] =>
    quotas.flatMap(({ of, limits }) => (limits[what] === undefined ? [] : [[of, limits[what]]]));
  const used = (what: 'keys' | 'bytes'): [string, number][] => quotas.map(({ of, used }) => [of, used[what]]);
  to.gauges('kvraft_quota_keys', 'Number of keys counted against a quota.', 'prefix', used('keys'));
  to.gauges('kvraft_quota_keys_max', 'Key limit of a quota.', 'prefix', limits('keys'));
  to.gauges('kvraft_quota_bytes', 'Bytes counted against a quota.', 'prefix', used('bytes'));
  to.gauges('kvraft_quota_bytes_max', 'Byte limit of a quota.', 'prefix', limits('bytes'));
  const evicting = quotas.flatMap(({ of, eviction }) =>
    eviction === undefined ? [] : [{ of, ...eviction }],
  );
  for (const what of ['keys', 'bytes'] as const)
    to.gauges(
      `kvraft_quota_evictable_${what}`,
      `The ${what} that a quota is allowed to evict.`,
      'prefix',
      evicting.map(({ of, evictable }) => [of, evictable[what]]),
    );
  to.counters(
    'kvraft_quota_evictions_total',
    'Keys that a quota has evicted.',
    evicting.map(({ of, evicted }) => [{ prefix: of }, evicted]),
  );
}

function addCertificate(to: PrometheusText, { tls }: MeasuredParts): void {
  const expiresAtMs = tls?.expiresAtMs ?? null;
  if (expiresAtMs === null) return;
  const name = 'kvraft_certificate_expiry_timestamp_seconds';
  to.gauge(name, 'Unix time at which the certificate of this server expires.', expiresAtMs / MS_PER_S);
  const issuer = tls?.validities.find(({ file }) => file === 'ca');
  if (issuer === undefined) return;
  const help = 'Unix time at which the certificate of the CA that has issued it expires.';
  to.gauge('kvraft_ca_expiry_timestamp_seconds', help, issuer.validToMs / MS_PER_S);
}

function addTlsMode(to: PrometheusText, { tls, tlsUsage }: MeasuredParts): void {
  if (tls === null) return;
  to.gauges('kvraft_tls_mode', 'The tls.mode of this server, as a label.', 'mode', [[tls.mode, 1]]);
  if (tlsUsage === null) return;
  const kinds = Object.entries(tlsUsage.report());
  to.gauges(
    'kvraft_tls_mode_connections',
    'Number of open client connections while both TLS and plaintext are accepted.',
    'transport',
    kinds.map(([transport, { open }]) => [transport, open]),
  );
  to.counters(
    'kvraft_tls_mode_accepted_total',
    'Number of client connections accepted while both TLS and plaintext are accepted.',
    kinds.map(([transport, { total }]) => [{ transport }, total]),
  );
}

function addAudit(to: PrometheusText, { audit }: MeasuredParts): void {
  if (audit === null) return;
  const help = 'Number of audit log entries that were dropped.';
  to.counter('kvraft_audit_entries_lost_total', help, audit.lost);
}

/** Adds process metrics, under their conventional names where those exist. */
function addProcess(to: PrometheusText): void {
  const { user, system } = process.cpuUsage();
  const { rss, heapUsed, external } = memoryUsage();
  const busyS = performance.eventLoopUtilization().active / MS_PER_S;
  to.counter('process_cpu_seconds_total', 'CPU time of all threads.', (user + system) / US_PER_S);
  to.gauge('process_resident_memory_bytes', 'Resident memory size.', rss);
  to.gauge('nodejs_heap_size_used_bytes', 'JavaScript heap in use.', heapUsed);
  to.gauge('nodejs_external_memory_bytes', 'Memory used by buffers and native libraries.', external);
  to.counter('kvraft_event_loop_busy_seconds_total', 'Time that the event loop has been busy.', busyS);
}
