import type { KvraftError } from '../../../common/errors.ts';
import type { Clock } from '../../../base/clock.ts';
import type { Admission } from '../../listeners/admission.ts';
import type { AdminCaller } from '../../service/admin.ts';
import type { KvService, RequestSettings } from '../../service/kv-service.ts';
import type { RpcServerAddress } from '../../../api/rpc/rpc-handshake.ts';
import type { RpcRequestType } from '../../../api/rpc/rpc-requests.ts';
import type { Principal } from '../../service/access/principal.ts';

/** The status of the replication engine. `leaderId` is -1 if there is no leader. */
export interface EngineStatus {
  readonly clusterId: string;
  readonly leaderId: number;
  readonly term: number;
  readonly commitIndex: number;
  readonly lastApplied: number;
  readonly stateHash: string;
}

export interface RpcServiceOptions {
  readonly service: KvService;
  readonly engine: { status(): EngineStatus; leaderServer(): number | null };
  readonly clock: Clock;
  /** Shared by all connections of the server, for any protocol. */
  readonly admission: Admission;
  readonly serverId: number;
  /** Returns all servers and their RPC addresses. They can change: see `sendNotices`. */
  readonly servers: () => readonly RpcServerAddress[];
  readonly settings: RequestSettings;
  /** Builds the reply to `describe`, which the CLI uses. */
  readonly describe?: (principal: Principal) => object;
  /** Handles an `admin` request. Rejects only with a `KvraftError`. */
  readonly admin?: (name: string, request: object, caller: AdminCaller) => Promise<unknown>;
}

/** The connection's side of request execution. */
export interface RpcExecutionHost {
  /** True if the client announced this `clientFeature` bit. */
  canRead(feature: number): boolean;
  /** True if a reply of `replyBytes` (by default, of any size) can be built now. */
  hasCapacity(replyBytes?: number): boolean;
  /** The servers at the addresses that this client can use. */
  servers(): readonly RpcServerAddress[];
  loggedIn(): void;
  /** Completes a request of this type that held `bytes` of memory. `frame` is null if it has no reply. */
  reply(type: RpcRequestType, bytes: number, frame: Buffer | null): void;
}

/** A request in progress. */
export interface RpcCall {
  readonly id: number;
  readonly deadlineMs: number;
  answer(frame: Buffer | null): void;
  fail(error: KvraftError): void;
}
