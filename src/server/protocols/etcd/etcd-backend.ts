import type { Alarm } from '../../../api/access-change.ts';
import type { Clock } from '../../../base/clock.ts';
import type { AdminCaller, MemberChange, ServerEntry } from '../../service/admin.ts';
import type { KvService, RequestSettings } from '../../service/kv-service.ts';
import type { ValueOf } from './wire/message.ts';
import type { ResponseHeader } from './wire/messages/header.ts';

export type Header = ValueOf<typeof ResponseHeader>;

/** The server interface that the etcd protocol uses. Deadlines are on the monotonic clock. */
export interface EtcdBackend {
  readonly clock: Clock;
  readonly service: KvService;
  /** Cluster status and membership changes. */
  readonly cluster: EtcdCluster;
  readonly settings: RequestSettings;
  /** Builds a response header. `revision` defaults to the store's current revision. */
  readonly header: (revision?: number) => Header;
}

/** etcd's revisions start at 1, the revision of an empty store. */
export const revisionOf = (version: number): number => version + 1;
export const versionOf = (revision: number): number => revision - 1;

/** The etcd member id of a server. etcd reserves 0 for no member. */
export const memberIdOf = (serverId: number): number => serverId + 1;
export const serverIdOf = (memberId: number): number => memberId - 1;

/** The part of a server's status that etcd clients see. */
export interface EtcdStatus {
  readonly id: number;
  readonly leaderId: number | null;
  readonly term: number;
  readonly commitIndex: number;
  readonly lastApplied: number;
  readonly bytesOnDisk: number;
  /** The part of `bytesOnDisk` that is not free for new data. */
  readonly bytesInUse: number;
  /** Why the disk accepts no writes; empty if it does. */
  readonly refusal: string;
  /** True while the cluster is down to its space reserve. */
  readonly refusesNewData: boolean;
  readonly diskFreeBytes: number | null;
  /** The activated alarms. */
  readonly alarms: readonly Alarm[];
  readonly learners: readonly number[];
  /** The addresses of all servers, including those that were added and have not joined yet. */
  readonly places: readonly (ServerEntry & { readonly id: number })[];
  /** The servers that were removed but are still in this server's configuration, which reserves their addresses. */
  readonly removed: EtcdStatus['places'];
}

/** The administrative requests of the etcd API. Each checks the caller's permission, and rejects only with a `KvraftError`. */
export interface EtcdCluster {
  /** Requires authentication. */
  status(caller: AdminCaller): Promise<EtcdStatus>;
  /** Requires an administrator, and records `action` in the audit log. */
  authorize(action: string, caller: AdminCaller): Promise<void>;
  change(change: MemberChange, caller: AdminCaller): Promise<unknown>;
  /** Frees this server's unused disk space. The caller must authorize the request first. */
  defragment(): Promise<void>;
  /** The version of kvraft. */
  readonly program: string;
  /** A member's name is this prefix and its server id. */
  readonly memberPrefix: string;
  clusterId(): string;
}
