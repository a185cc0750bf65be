/** What a joiner needs from its server. */
import type { ServerEndpoints } from '../../replication/net/server-address.ts';
import type { WitnessReply, WitnessReport } from '../../replication/replica/members/witnesses.ts';
import type { ServerAt } from '../peers/directory.ts';
import type { History, Local } from './joiner/standing.ts';

export type { ServerAt };

export interface Announcing {
  /** Only for a Raft server. It is still available after the stop. */
  local(): Local;
  /** Whether another server is the leader. Unlike `local`, this is cheap enough for every command. */
  isFollower(): boolean;
  history(): History;
  /** Every address at which another server is known to be, or has been. */
  candidates(): readonly ServerAt[];
  /** From now on, the other servers connect to these endpoints, which are those of a Redis port. */
  announce(endpoints: ServerEndpoints): void;
  /** Replaces the addresses that the server tries in addition to those that it knows. */
  suggest(addresses: readonly ServerAt[]): void;
  /** See `Takeover.hear`. */
  hearWitness(report: WitnessReport, isWilling: boolean): WitnessReply;
}
