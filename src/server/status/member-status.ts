/** The status fields that all subsystems can rely on, and the responses of a cluster's members. */
import type { Failure } from '../../common/failure-log.ts';
import { namesOutdatedServer, OUTDATED_SERVER } from '../../common/outdated-servers.ts';
import type { Validity } from '../../common/tls/key-files.ts';
import type { TlsMode } from '../../common/tls/tls-mode.ts';
import type { RefusedClone } from '../../replication/net/clone-check.ts';
import { excludes, type Verdict } from '../../replication/replica/integrity/verdicts.ts';
import type { ServerEntry } from '../../replication/replica/log/envelope.ts';
import type { WitnessCount } from '../../replication/replica/members/witnesses.ts';
import type { ConnectionUsage } from '../listeners/tls-usage.ts';

/** A server's place in replication. Indexes refer to log entries, and ids are those in the configuration. */
export interface ReplicationFields {
  /** KVRAFT_REPLICAS, if a `redis-server` has it. */
  readonly replicasExpected?: number;
  /** The `replica-priority` of a `redis-server`. With 0, it never votes. */
  readonly replicaPriority?: number;
  readonly id: number;
  readonly role: string;
  readonly term: number;
  /** Null while no leader is known. */
  readonly leaderId: number | null;
  readonly commitIndex: number;
  readonly lastApplied: number;
  readonly clusterId: string;
  /** The clusters that this one has replaced through `kvraft recover`, oldest first. Absent if there are none. */
  readonly formerClusterIds?: readonly string[];
  readonly voters: readonly number[];
  readonly learners: readonly number[];
  /** Present from the start of a configuration change until its end is applied. Meanwhile, the earlier voters can still be needed. */
  readonly reconfiguring?: true;
  /** The ids of all members, including earlier incarnations of rebuilt servers: 65536 × generation + server id. */
  readonly members: readonly number[];
  /** Present if this is one of two voters, which can continue alone with a grant of `needed` Sentinels. */
  readonly sentinels?: WitnessCount;
  /** Set on a leader whose cluster has recorded Sentinels, so that two servers both vote. */
  readonly hasSentinels?: true;
  /** The other servers to which this one has a connection. */
  readonly connectedServers: readonly number[];
  /**
   * Why the disk is not accepting writes, or empty if it is. While this server is the leader, such writes are rejected.
   */
  readonly refusal: string;
  /** What must happen before this server can serve, or before the next view can start. Empty if nothing is blocking. */
  readonly waiting: string;
}

/** A server's current address and the target of its pending addition or move. */
export interface KnownAddress extends ServerEntry {
  readonly id: number;
}

/** Whether servers join this cluster with `replicaof`, so that its leader assigns the votes. */
export const assignsVotes = (status: { readonly places: readonly KnownAddress[] } | undefined): boolean =>
  status?.places.some(({ voting }) => voting !== undefined) === true;

export interface TlsStatus {
  readonly mode: TlsMode;
  readonly certificates: readonly Validity[];
  /** Present while the client ports accept both TLS and plaintext. */
  readonly clients?: Readonly<Record<'tls' | 'plaintext', ConnectionUsage>>;
}

/** The status that a monitor reports. Ids are those in the configuration. */
export interface MonitorStatus {
  readonly id: number;
  /** The monitor's role in the Raft group of the monitors. */
  readonly role: string;
  readonly term: number;
  readonly leaderId: number | null;
  readonly commitIndex: number;
  readonly clusterId: string;
  /**
   * The ids of all members, including earlier incarnations of rebuilt monitors: 65536 × generation + 64000 +
   * monitor id.
   */
  readonly members: readonly number[];
  /** The number of the current view, 0 before the first. */
  readonly view: number;
  readonly primary: number | null;
  readonly backup: number | null;
  readonly acknowledged: boolean;
  readonly inSync: boolean;
  /** Why this monitor does not vote. Absent if it does. */
  readonly verdict?: Verdict;
  /** As in `ServerStatus`. */
  readonly clones: readonly RefusedClone[];
  /** Why the next view cannot start, as known to the leading monitor. Empty if nothing is blocking. */
  readonly waiting: string;
  readonly pid: number;
  readonly uptimeMs: number;
  /** As in `ServerStatus`. The monitors upgrade their group independently of the servers. */
  readonly program: string;
  readonly release: number;
  readonly upgrade: string;
  readonly failures: readonly Failure[];
  readonly tls?: TlsStatus;
}

/**
 * A server, or a monitor, as `kvraft status --json` prints it. `reason` says why one that accepts connections is down.
 * `refused` marks one that is running, but refused the caller's certificate or secret, or is too old for the caller.
 */
export type MemberRow<Status> = { readonly refused?: true } & (
  | { readonly id: number; readonly up: false; readonly reason?: string }
  | ({ readonly up: true } & Status)
);

/** Whether a member runs, but is too old for the caller to read its status. */
export const isOutdatedMember = (row: MemberRow<object>): boolean =>
  !row.up && namesOutdatedServer(row.reason);

/** Describes why a member returned no status. `what` is `server` or `monitor`. */
export function absenceOf(
  what: string,
  row: { readonly id: number; readonly reason?: string; readonly refused?: true },
): string {
  if (namesOutdatedServer(row.reason)) return `${what} ${row.id} ${OUTDATED_SERVER}`;
  const state = row.refused ? 'refused the connection' : 'is not responding';
  return `${what} ${row.id} ${state}${row.reason === undefined ? '' : `: ${row.reason}`}`;
}

const exclusionRank = (
  server: ReplicationFields & { readonly integrity?: { readonly verdict?: Verdict['kind'] } },
  servers: readonly MemberRow<ReplicationFields>[],
): number => Number(excludes(server.integrity?.verdict) || isEarlierCopy(server, servers));

/** Whether a sole voter has returned from a copy, beside the larger cluster that it has since become. It reports that itself. */
export const isEarlierCopy = (
  server: ReplicationFields & { readonly failures?: readonly Failure[] | undefined },
  servers: readonly MemberRow<ReplicationFields>[],
): boolean =>
  server.failures?.some(({ task }) => task === 'conflict' || task === 'refusing') === true &&
  server.voters.length === 1 &&
  servers.some((row) => row.up && row.clusterId === server.clusterId && row.voters.length > 1);

/** The servers that are up, most up-to-date first. The term of an excluded server can belong to another history. */
export const newestFirst = <Status extends ReplicationFields>(
  servers: readonly MemberRow<Status>[],
): readonly Status[] =>
  servers
    .filter((server) => server.up)
    .toSorted(
      (a, b) =>
        exclusionRank(a, servers) - exclusionRank(b, servers) ||
        b.term - a.term ||
        b.commitIndex - a.commitIndex,
    );

type Row = MemberRow<ReplicationFields>;

/**
 * Whether a server runs without the data that it had in this cluster, because its data directory was lost or
 * replaced. The other servers reject it, and it cannot vote until it is rebuilt.
 */
export function isEmptied(server: ReplicationFields, servers: readonly Row[]): boolean {
  const [newest] = newestFirst(servers);
  const isOfNone = server.clusterId === '' && server.voters.includes(server.id);
  return isOfNone && newest !== undefined && newest.clusterId !== '';
}

/** Returns the leader that the servers report if it is missing from the configuration, and null otherwise. */
export function unlistedLeader(rows: readonly Row[]): number | null {
  const leaders = rows.flatMap((row) =>
    row.up && row.leaderId !== null && row.leaderId >= 0 ? [row.leaderId] : [],
  );
  return leaders.find((leader) => !rows.some(({ id }) => id === leader)) ?? null;
}

/** Returns the leader that a server follows although the caller cannot reach it, or null. A leader without a quorum steps down. */
export function unreachableLeader(servers: readonly Row[]): number | null {
  const running = newestFirst(servers);
  const current = running.filter(({ term }) => term === running[0]?.term);
  // A follower still names a leader whose process has just exited.
  const isFollowed = (id: number): boolean =>
    current.some(({ leaderId, connectedServers }) => leaderId === id && connectedServers.includes(id));
  return servers.find((row) => !row.up && isFollowed(row.id))?.id ?? null;
}
