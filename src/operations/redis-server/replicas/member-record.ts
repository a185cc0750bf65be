/** What a volume remembers of replication. A server that has never had a replica or a `replicaof` has no record. */
import type { ServerAt } from '../../../server/members/announcing.ts';
import type { NewIncarnation } from '../../../server/members/join.ts';
import type { Endpoint } from '../../../server/protocols/redis/cluster-view.ts';
import type { SettingsReport } from '../../../server/protocols/redis/replication.ts';
import type { Stage } from './decisions.ts';
import type { Invitation } from './messages.ts';

export interface MemberRecord {
  /** `leaving`: the data is about to be moved aside. */
  readonly stage: Stage | 'leaving';
  readonly serverId: number;
  /** The cluster of a member. */
  readonly clusterId?: string | undefined;
  /** Its last address on this machine. */
  readonly host?: string | undefined;
  /** The clusters that it, or the server that has invited it, has abandoned or replaced. */
  readonly replaces: readonly string[];
  /** Until it has joined. */
  readonly invitation?: Invitation | undefined;
  /** Until it has joined: the server whose cluster has replaced its own. */
  readonly follows?: Endpoint | undefined;
  /** While it is joining: its identity, and the members. */
  readonly joins?: NewIncarnation | undefined;
  readonly addresses?: readonly ServerAt[] | undefined;
  /** The member that it has last found at a `replicaof` address. */
  readonly met?: { readonly address: string; readonly serverId: number } | undefined;
  /** The settings with which it has joined, or which it has last applied. */
  readonly settings?: SettingsReport['digests'] | undefined;
}
