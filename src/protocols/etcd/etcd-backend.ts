import type { Clock } from '../../base/clock.ts';
import type { KvService } from '../../service/kv-service.ts';
import type { EtcdCluster } from './etcd-cluster.ts';
import type { ValueOf } from './wire/message.ts';
import type { ResponseHeader } from './wire/messages/header.ts';

export type Header = ValueOf<typeof ResponseHeader>;

/** What the protocol of etcd asks of the server. Deadlines are on the monotonic clock. */
export interface EtcdBackend {
  readonly clock: Clock;
  readonly service: KvService;
  /** The servers, and what may be done to them. */
  readonly cluster: EtcdCluster;
  /** How long a request may take before it is answered with an error. */
  readonly requestTimeoutMs: number;
  /** Whether a compaction forgets what the keys were; it does so for everybody. */
  readonly compacts: boolean;
  /** In front of an answer; `revision`: of the store as it was answered from, its own unless it is said. */
  readonly header: (revision?: number) => Header;
}

/** etcd counts from 1, the revision of a store that nothing was written to. */
export const revisionOf = (version: number): number => version + 1;
export const versionOf = (revision: number): number => revision - 1;

/** The id of a server among etcd's members, where 0 is none. */
export const memberIdOf = (serverId: number): number => serverId + 1;
export const serverIdOf = (memberId: number): number => memberId - 1;
