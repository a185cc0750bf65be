import type { MemberId } from '../raft/types.ts';

/** The status of a replica. Servers are identified by their configured ids; -1 means none. */
export interface ReplicaStatus {
  readonly serverId: number;
  readonly member: MemberId;
  readonly clusterId: string;
  readonly role: string;
  readonly term: number;
  readonly leaderId: number;
  readonly commitIndex: number;
  readonly lastApplied: number;
  readonly lastIndex: number;
  readonly logTimeMs: number;
  readonly stateHash: string;
  readonly voters: readonly number[];
  readonly learners: readonly number[];
  /** All incarnations that the log knows, including removed members and servers that have asked to join. */
  readonly members: readonly MemberId[];
  /** The size of the entries since the last compaction, which `logBytesMax` limits. */
  readonly logBytes: number;
  readonly dirtyBytes: number;
  /** Why the disk is not accepting writes, or empty if it is. */
  readonly refusal: string;
  /** What must happen before this server can serve, or before the next view can start. Empty if nothing is blocking. */
  readonly waiting: string;
  /** The cluster version, as applied by this server. */
  readonly release: number;
  /**
   * What the cluster is waiting for before it upgrades to the newest release that this server supports. Empty
   * once it has.
   */
  readonly upgrade: string;
}
