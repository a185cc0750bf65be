import type { Clock } from '../../base/clock.ts';
import type { KvStateMachine } from '../../kv/machine.ts';
import type { Reply } from '../../kv/replies.ts';
import type { Gate } from '../../service/access/gate.ts';
import type { KvReads } from '../../service/kv-reader.ts';
import type { KvService } from '../../service/kv-service.ts';
import type { EtcdCluster } from './etcd-cluster.ts';
import type { ProposeOutcome } from '../../replica/replicator.ts';
import type { ValueOf } from './wire/message.ts';
import type { ResponseHeader } from './wire/messages/header.ts';

export type Header = ValueOf<typeof ResponseHeader>;

/** What the protocol of etcd asks of the server. Deadlines are on the monotonic clock. */
export interface EtcdBackend {
  readonly clock: Clock;
  readonly gate: Gate;
  readonly machine: KvStateMachine;
  /** The local state. Linearizable only within the callback of a read barrier. */
  readonly reads: KvReads;
  /** Writes, and read barriers. */
  readonly service: KvService;
  /** The servers, and what may be done to them. */
  readonly cluster: EtcdCluster;
  /** How long a request may take before it is answered with an error. */
  readonly requestTimeoutMs: number;
  /** Whether a compaction forgets what the keys were; it does so for everybody. */
  readonly compacts: boolean;
  /** A command that is none of a session: it may be executed twice. */
  propose(command: Uint8Array, deadlineMs: number, done: (outcome: ProposeOutcome<Reply>) => void): void;
  /** The cluster's time, as far as this server knows it: what is left of times to live counts from it. */
  logTimeMs(): number;
  /** In front of an answer; `revision`: of the store as it was answered from, its own unless it is said. */
  readonly header: (revision?: number) => Header;
}

/** etcd counts from 1, the revision of a store that nothing was written to. */
export const revisionOf = (version: number): number => version + 1;
export const versionOf = (revision: number): number => revision - 1;

/** The id of a server among etcd's members, where 0 is none. */
export const memberIdOf = (serverId: number): number => serverId + 1;
export const serverIdOf = (memberId: number): number => memberId - 1;
