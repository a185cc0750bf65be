import { performance } from 'node:perf_hooks';
import type { ExceptionLog } from '../base/guard.ts';
import { memoryUsage } from '../base/memory-usage.ts';
import type { KvStateMachine } from '../kv/machine.ts';
import type { Reply } from '../kv/replies.ts';
import type { Admission } from '../listeners/admission.ts';
import { serverOf, type MemberId } from '../raft/types.ts';
import type { Replica } from '../replica/replica.ts';
import type { Principal } from '../service/access/principal.ts';
import type { Store } from '../store/store.ts';
import type { Tls } from '../tls/tls.ts';
import type { Wal } from '../wal/wal-types.ts';
import type { AuditLog } from './audit-log.ts';
import { PrometheusText } from './prometheus-text.ts';

/** The parts of a server that something is told of. */
export interface MeasuredParts {
  readonly replica: Replica<Reply>;
  readonly machine: KvStateMachine;
  readonly wal: Wal;
  readonly store: Store;
  readonly admission: Admission;
  readonly exceptions: Pick<ExceptionLog, 'count'>;
  readonly tls: Tls | null;
  readonly audit: Pick<AuditLog, 'lost'> | null;
}

const MS_PER_S = 1_000;
const US_PER_S = 1_000_000;

/** The Prometheus metrics of a server, read on demand. `principal` is null for a client with invalid credentials. */
export function metricsOf(parts: MeasuredParts, principal: Principal | null): string {
  const to = new PrometheusText();
  addConsensus(to, parts);
  addRequests(to, parts);
  addState(to, parts);
  addBackup(to, parts);
  addQuotas(to, parts, principal);
  addCertificate(to, parts);
  addAudit(to, parts);
  addProcess(to);
  return to.text;
}

function addConsensus(to: PrometheusText, { replica, store }: MeasuredParts): void {
  const { node } = replica;
  const hasLeader = replica.leaderServer() !== null;
  to.gauge('kvraft_is_leader', 'Whether this server leads.', Number(replica.isLeader));
  to.gauge('kvraft_has_leader', 'Whether this server hears a leader.', Number(hasLeader));
  to.gauge('kvraft_term', 'Term, or number of the view: it grows with each new leader.', node.term);
  to.gauge('kvraft_commit_index', 'Last log entry that is known to be committed.', node.commitIndex);
  to.gauge('kvraft_applied_index', 'Last log entry that was executed here.', store.position.index);
  to.gauges('kvraft_follower_lag_entries', 'Of the leader: log entries that a follower lacks.', 'server', [
    ...lagsOf(node),
  ]);
}

/** What a leader knows of the logs of all members. */
interface FollowedLog {
  readonly id: MemberId;
  readonly lastIndex: number;
  progress(): readonly { readonly member: MemberId; readonly matchIndex: number }[];
}

/** Log entries that the others lack, by server. One that is being rebuilt is a member twice: its later life counts. */
export function lagsOf(node: FollowedLog): ReadonlyMap<number, number> {
  const others = node.progress().filter(({ member }) => serverOf(member) !== serverOf(node.id));
  const byLife = others.toSorted((a, b) => a.member - b.member);
  return new Map(byLife.map(({ member, matchIndex }) => [serverOf(member), node.lastIndex - matchIndex]));
}

/** A proposal holds all that clients wrote at a moment, a read is for all that one of them asked. */
function addRequests(
  to: PrometheusText,
  { replica, machine, wal, admission, exceptions }: MeasuredParts,
): void {
  const { proposals, reads } = replica.measures;
  to.gauge('kvraft_proposals_pending', 'Proposals of writes that are under way.', proposals.count);
  to.counter('kvraft_proposals_failed_total', 'Proposals of writes that failed.', proposals.failed);
  to.histogram('kvraft_proposal_duration_seconds', 'Writes until they were executed.', proposals.durations);
  to.counter('kvraft_keys_read_total', 'Keys that were read at this server.', machine.readCount);
  to.counter('kvraft_reads_failed_total', 'Linearizable reads that failed.', reads.failed);
  to.histogram('kvraft_read_duration_seconds', 'Linearizable reads until their answer.', reads.durations);
  to.histogram('kvraft_log_sync_duration_seconds', 'Log writes until they are durable.', wal.syncDurations);
  to.gauge('kvraft_connections', 'Connections of clients, on all ports.', admission.connections);
  to.gauge('kvraft_client_bytes', 'Requests and answers in memory.', admission.inFlightBytes);
  to.counter(
    'kvraft_handler_exceptions_total',
    'Unexpected exceptions that closed a connection.',
    exceptions.count,
  );
}

function addState(to: PrometheusText, { replica, machine, wal, store }: MeasuredParts): void {
  const takesChanges = Number(replica.status().refusal === '');
  to.gauge('kvraft_takes_changes', 'Whether the disk of this server takes changes.', takesChanges);
  to.counter('kvraft_changes_total', 'Changes of keys since the cluster began.', machine.version);
  to.gauge('kvraft_keys', 'Keys.', machine.keyCount);
  to.gauge('kvraft_sessions', 'Sessions of clients and servers.', machine.sessionCount);
  to.gauge('kvraft_log_memory_bytes', 'Log in memory.', replica.node.logBytes);
  to.gauge('kvraft_log_disk_bytes', 'Log on disk.', wal.bytesOnDisk);
  to.gauge('kvraft_store_unflushed_bytes', 'State that only the log has on disk.', store.dirtyBytes);
  to.gauge('kvraft_store_cache_bytes', 'State that is on disk and in memory, too.', store.cachedBytes);
  to.gauge('kvraft_store_disk_bytes', 'State on disk.', store.bytesOnDisk);
  to.gauge('kvraft_change_log_bytes', 'Changes in memory, for watches that go on.', machine.changeLogBytes);
}

function addBackup(to: PrometheusText, { machine }: MeasuredParts): void {
  const takenAtS = (machine.lastBackupMs ?? 0) / MS_PER_S;
  to.gauge('kvraft_backup_timestamp_seconds', 'When the last backup was taken; 0: none was.', takenAtS);
}

/** Only the quotas that `kvraft quota list` shows to the same user. */
function addQuotas(to: PrometheusText, { machine }: MeasuredParts, principal: Principal | null): void {
  const quotas = [...machine.quotas]
    .filter(({ prefix }) => principal !== null && (principal.rights?.mayReadSome(prefix) ?? true))
    .map((quota) => ({ ...quota, of: nameOf(quota.prefix) }));
  const limits = (what: 'keys' | 'bytes'): [string, number][] =>
    quotas.flatMap(({ of, limits }) => (limits[what] === undefined ? [] : [[of, limits[what]]]));
  const used = (what: 'keys' | 'bytes'): [string, number][] => quotas.map(({ of, used }) => [of, used[what]]);
  to.gauges('kvraft_quota_keys', 'Keys that count against a quota.', 'prefix', used('keys'));
  to.gauges('kvraft_quota_keys_max', 'Keys that a quota allows.', 'prefix', limits('keys'));
  to.gauges('kvraft_quota_bytes', 'Bytes that count against a quota.', 'prefix', used('bytes'));
  to.gauges('kvraft_quota_bytes_max', 'Bytes that a quota allows.', 'prefix', limits('bytes'));
}

/** Prefixes are bytes, one per character. */
const nameOf = (prefix: string): string => Buffer.from(prefix, 'latin1').toString('utf8');

function addCertificate(to: PrometheusText, { tls }: MeasuredParts): void {
  const expiresAtMs = tls?.expiresAtMs ?? null;
  if (expiresAtMs === null) return;
  const name = 'kvraft_certificate_expiry_timestamp_seconds';
  to.gauge(name, 'When the certificate of this server expires.', expiresAtMs / MS_PER_S);
}

function addAudit(to: PrometheusText, { audit }: MeasuredParts): void {
  if (audit === null) return;
  const help = 'Entries of the audit log that were lost, as it could not be written.';
  to.counter('kvraft_audit_entries_lost_total', help, audit.lost);
}

/** Under the names that such metrics have for every program, where there are any. */
function addProcess(to: PrometheusText): void {
  const { user, system } = process.cpuUsage();
  const { rss, heapUsed, external } = memoryUsage();
  const busyS = performance.eventLoopUtilization().active / MS_PER_S;
  to.counter('process_cpu_seconds_total', 'Processor time of all threads.', (user + system) / US_PER_S);
  to.gauge('process_resident_memory_bytes', 'Resident memory.', rss);
  to.gauge('nodejs_heap_size_used_bytes', 'JavaScript heap in use.', heapUsed);
  to.gauge('nodejs_external_memory_bytes', 'Memory of buffers and libraries.', external);
  to.counter('kvraft_event_loop_busy_seconds_total', 'Time in which the event loop was busy.', busyS);
}
