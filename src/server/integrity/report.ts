import type { Address } from '../../replication/net/tcp-sockets.ts';
import { serverOf, type MemberId } from '../../replication/raft/types.ts';
import type { HashSample } from '../../replication/replica/integrity/state-hashes.ts';
import { askAt, majorityServes } from '../peers/admin-client.ts';
import type { KnownAddress } from '../status/member-status.ts';

/** A server's response to the `integrity` request, with which the others compare their states and plan their repairs. */
export interface IntegrityReport {
  readonly member: MemberId;
  readonly clusterId: string;
  readonly isLeader: boolean;
  /** Whether the server knows of no damage, has the cluster's state, can write to its disk, and is in contact with the leader. */
  readonly isSound: boolean;
  /** Whether all that keeps it from being sound is a fatal request. It then still votes and stores entries. */
  readonly isStopped?: boolean;
  /** The first entry that it can send from its log. */
  readonly firstIndex: number;
  /** The disk space that a snapshot of the server's state needs. */
  readonly stateBytes: number;
  readonly members: readonly MemberId[];
  /** The members that keep the cluster available, and how many of them it needs. Empty while a membership change is in flight. */
  readonly voters: readonly MemberId[];
  readonly quorum: number;
  /** Empty unless the addresses are replicated. */
  readonly addresses: readonly KnownAddress[];
  /** Empty during a quarantine. */
  readonly hashes: readonly HashSample[];
}

/** One report from each server that responds. A member that cannot report responds with its status, which is ignored. */
export async function reportsOf(servers: readonly Address[]): Promise<IntegrityReport[]> {
  const responses = await Promise.all(
    servers.map((address) => askAt(address)({ ask: 'integrity' }).catch(() => null)),
  );
  const reports = responses.filter((response): response is IntegrityReport => 'hashes' in Object(response));
  return [...new Map(reports.map((report) => [serverOf(report.member), report])).values()];
}

/**
 * Like `reportsOf`, for the servers that pass a read barrier or have stopped at a fatal request. The others may lack committed
 * entries, or belong to a cluster that a recovery has replaced.
 */
export async function reportsOfServing(servers: readonly Address[]): Promise<IntegrityReport[]> {
  const isServing = await Promise.all(servers.map((address) => majorityServes([address])));
  const [serving, others] = await Promise.all(
    [true, false].map((wanted) => reportsOf(servers.filter((_, at) => isServing[at] === wanted))),
  );
  return [...(serving ?? []), ...(others ?? []).filter(({ isStopped }) => isStopped === true)];
}
