/** What `redis-server` needs from its server to keep it in a cluster (docs/adr/0083-replicaof-joins-a-cluster.md). */
import type { ServerEndpoints } from '../../replication/net/server-address.ts';
import type { KnownAddress } from '../status/member-status.ts';

export interface ServerAt extends ServerEndpoints {
  readonly id: number;
}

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
