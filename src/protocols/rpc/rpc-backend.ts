import type { OpResult, Reply } from '../../kv/replies.ts';
import type { ProposeOutcome, StateHolder } from '../../replica/replicator.ts';
import type { RpcServerAddress } from './wire/rpc-handshake.ts';
import type { RpcStatus } from './wire/rpc-replies.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { Gate } from '../../service/access/gate.ts';
import type { KvReads } from '../../service/kv-reader.ts';
import type { ClusterFacts } from '../../service/proposal-check.ts';

/**
 * What the RPC protocol asks of the server. Callbacks are never called inside the call that took them, and each is
 * called exactly once, at the deadline at the latest. Deadlines are on the monotonic clock.
 */
export interface RpcBackend extends ClusterFacts, StateHolder {
  /** The local state. Linearizable only within the callback of a read barrier. */
  readonly reads: KvReads;
  /** How long a session lives without use, in log time. */
  readonly sessionTtlMs: number;
  readonly serverId: number;
  /** All servers, and where they take clients. */
  readonly servers: readonly RpcServerAddress[];
  /** Empty as long as the cluster is not founded. */
  clusterId(): string;
  leaderId(): number | null;
  /** Who the clients are, and what they may do. */
  readonly gate: Gate;
  propose(command: Uint8Array, deadlineMs: number, done: (outcome: ProposeOutcome<Reply>) => void): void;
  /** Whether only a part of a backup has been restored as yet. Read barriers and batches fail then; other reads go by this. */
  isHalfRestored(): boolean;
  /** Whether a batch with these numbers is to be refused before it is proposed. */
  windowIsFull(session: number, number: number, lowest: number): boolean;
  /** Of a batch that was executed, as long as its client has no answer; else null. */
  recordedResults(session: number, number: number): readonly OpResult[] | null;
  /** The cluster's time, as far as this server knows it: what is left of times to live counts from it. */
  logTimeMs(): number;
  status(): Omit<RpcStatus, 'servers'>;
  /** What this server tells the command line, in JSON. */
  describe(principal: Principal): string;
}
