/** What the joiner knows about its own server and about the others. */
import type { ServerEndpoints } from '../../../replication/net/server-address.ts';
import type { MemberId } from '../../../replication/raft/types.ts';
import type { LogPosition, Timeline } from '../../../replication/replica/members/timeline.ts';
import type { Endpoint } from '../../protocols/redis/cluster-view.ts';
import type { KnownAddress } from '../../status/member-status.ts';
import type { ServerStatus } from '../../status/status.ts';

/**
 * - `alone`: it has started a cluster of one, which no other server has joined.
 * - `waiting`: it belongs to no cluster, and has no data.
 * - `joining`: it has an identity in a cluster, but not the state yet.
 */
export type Stage = 'alone' | 'waiting' | 'joining' | 'member';

/** What a server reports about itself. A server of release 6 omits the optional fields. */
export interface Standing {
  readonly stage: Stage;
  readonly serverId: number;
  readonly clusterId: string;
  /** The clusters that a recovery or a load has replaced with this one. */
  readonly replaces: readonly string[];
  /** Those of them whose history its timeline continues. A load begins another, which can have the same terms. */
  readonly continues?: readonly string[] | undefined;
  /** Whether it has never held a key. */
  readonly isUnused: boolean;
  readonly hasLeader?: boolean | undefined;
  readonly hasSoleVoter?: boolean | undefined;
  readonly timeline?: Timeline | undefined;
  readonly logEnd?: LogPosition | undefined;
  /** The members in its log. It can lack those that have joined while it was down. */
  readonly members?: readonly number[] | undefined;
  /** The voters, and during a joint configuration also the outgoing ones. A majority of each list is a quorum. */
  readonly electorates?: readonly (readonly number[])[] | undefined;
  /** The address that it announces. */
  readonly at?: ServerEndpoints | undefined;
  /** Whether its configuration says that the data need not survive. */
  readonly isCache?: boolean | undefined;
  /** The number of its keys. It is shown to an operator, and proves nothing. */
  readonly keys?: number | undefined;
  /** While it is waiting: the cluster that it is trying to join. */
  readonly invitedTo?: string | undefined;
}

/** What a server's log says. */
export type History = Pick<Standing, 'timeline' | 'logEnd' | 'electorates'>;

/** A server's view of its cluster's members. */
export interface Roster {
  readonly isLeader: boolean;
  readonly appliedIndex: number;
  readonly voters: readonly number[];
  /** All incarnations in the log, including removed ones. */
  readonly known: readonly MemberId[];
  /** The addresses of the servers, including those that have yet to join. */
  readonly entries: readonly KnownAddress[];
  /** False if those are only the addresses in its own configuration. */
  readonly areReplicated: boolean;
}

export interface Answer extends Standing {
  readonly address: Endpoint;
  /** Whether this server's configuration makes it a member of that one's cluster, or that one has invited it. */
  readonly isSource: boolean;
  /** The member of this server's cluster that was last found at the address. */
  readonly expected?: number | undefined;
  /** True if that server has contacted this one. */
  readonly isCaller?: boolean;
  /** True if an operator's command has asked this server to give up its data for that one's. */
  readonly isChosen?: boolean;
  /** Present if the answer is from the peer port. */
  readonly roster?: Roster;
}

/** What a server would lose with its data. This is still available after it has stopped. */
export interface Holdings extends Pick<Standing, 'isUnused'> {
  /** Whether its log has entries that it has not applied, which can be writes. */
  readonly hasPendingEntries: boolean;
  /** The last entry that it has reason to consider acknowledged. */
  readonly acknowledged: LogPosition;
  /** No entry after this one changes a key. */
  readonly lastWrite: LogPosition;
}

export interface Local extends Standing, Holdings, Pick<Roster, 'isLeader' | 'appliedIndex' | 'entries'> {
  readonly member: MemberId;
  readonly members: readonly number[];
  readonly electorates: readonly (readonly number[])[];
  /** The other members to which it has a connection. */
  readonly connected: readonly number[];
  /** Whether another server accepts its connection, and so its data directory. Unlike `connected`, this does not depend on its log. */
  readonly isAccepted?: boolean;
  /** On the leader: the members that do not respond. The connection to a machine that has failed lasts much longer. */
  readonly silent?: readonly number[];
  /** `superseded`: it has met a cluster that replaces its own. `diverged`: the leader's history contradicts its log. */
  readonly doubt: 'superseded' | 'diverged' | null;
  /** Whether its log lacks entries that it has acknowledged, so that it no longer takes part. */
  readonly isStale?: boolean;
  /** Whether it has had no leader for much longer than an election takes. */
  readonly isOutageLasting?: boolean;
  /** Whether witnesses can let one of two voters continue alone. */
  readonly hasWitnesses?: boolean;
  /** Whether Redis has changed its files, which can then have writes that the cluster lacks. */
  readonly hasChangedFiles?: boolean;
}

export const STANDING_FIELDS = [
  ...(['id', 'clusterId', 'formerClusterIds', 'leaderId', 'voters', 'learners', 'members'] as const),
  ...(['lastApplied', 'places', 'arePlacesReplicated', 'closed', 'awaitsRestore'] as const),
];

/** A replica of `kvraft/raft` does not report these. */
type OnlyOfServers = 'places' | 'arePlacesReplicated' | 'closed';

/** The response to the peer request `standing`. Other kinds of members, and servers of release 6, respond with their status. */
export type PeerStatus = Pick<ServerStatus, Exclude<(typeof STANDING_FIELDS)[number], OnlyOfServers>> &
  Partial<Pick<ServerStatus, OnlyOfServers>> &
  History;

/** Whether a server's cluster has been opened to applications. */
export const isInUse = (status: Pick<PeerStatus, 'clusterId' | 'closed' | 'awaitsRestore'>): boolean =>
  status.clusterId !== '' && (status.closed ?? '') === '' && status.awaitsRestore !== true;

export function standingOf(status: PeerStatus): Standing & { readonly roster: Roster } {
  const {
    id,
    clusterId,
    formerClusterIds = [],
    leaderId,
    timeline,
    logEnd,
    electorates,
    places = [],
  } = status;
  return {
    stage: clusterId === '' ? 'waiting' : 'member',
    ...{ serverId: id, clusterId, replaces: formerClusterIds, continues: formerClusterIds, timeline, logEnd },
    isUnused: !isInUse(status),
    electorates,
    members: [...status.voters, ...status.learners],
    hasLeader: leaderId !== null,
    roster: {
      isLeader: leaderId === id,
      appliedIndex: status.lastApplied,
      voters: status.voters,
      known: status.members,
      entries: places,
      areReplicated: status.arePlacesReplicated === true,
    },
  };
}

/** Whether a server has the state of a cluster that others can join. */
export const hasCluster = ({ stage }: Standing): boolean => stage === 'alone' || stage === 'member';
