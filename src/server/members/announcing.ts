/** What `redis-server` needs from its server to keep it in a cluster (docs/adr/0083-replicaof-joins-a-cluster.md). */
import type { ServerEndpoints } from '../../replication/net/server-address.ts';
import { serverOf } from '../../replication/raft/types.ts';
import type { Directory, ServerAt } from '../peers/directory.ts';
import type { KnownAddress } from '../status/member-status.ts';
import type { ServerParts } from '../status/parts.ts';

export type { ServerAt };

/** The part of the status that is cheap enough to read several times a second. */
export interface MemberView {
  readonly clusterId: string;
  readonly formerClusterIds: readonly string[];
  readonly hasLeader: boolean;
  readonly voters: readonly number[];
  /** With the voters. */
  readonly members: readonly number[];
  /** The other members to which this server has a connection. */
  readonly connected: readonly number[];
  readonly entries: readonly KnownAddress[];
  /** Every address at which another server is known to be, or has been. */
  readonly addresses: readonly ServerAt[];
  readonly state: 'current' | 'removed' | 'superseded';
}

export interface Announcing {
  view(): MemberView;
  /** From now on, the other servers connect to these endpoints, which are those of a Redis port. */
  announce(endpoints: ServerEndpoints): void;
  /** Replaces the addresses that the server tries in addition to those that it knows. */
  suggest(addresses: readonly ServerAt[]): void;
}

type ViewParts = Pick<ServerParts, 'replica' | 'transport'> & { readonly directory: Directory };

export function memberViewOf(parts: ViewParts, clusterId: string, state: MemberView['state']): MemberView {
  const { replica, transport, directory } = parts;
  const { voters, learners } = replica.engine.status();
  const members = [...new Set([...voters, ...learners])];
  return {
    ...{ clusterId, formerClusterIds: replica.formerClusterIds, voters, members, state },
    hasLeader: replica.leaderServer() !== null,
    connected: members.filter((id) => transport.connected(id)),
    entries: directory.isReplicated ? directory.addresses : [],
    addresses: directory.candidates.filter(({ id }) => id !== serverOf(replica.node.id)),
  };
}
