import type { KvraftError } from '../../base/errors.ts';
import type { Clock } from '../../base/clock.ts';
import type { Admission } from '../../listeners/admission.ts';
import type { KvService } from '../../service/kv-service.ts';
import type { RpcServerAddress } from './wire/rpc-handshake.ts';
import type { Principal } from '../../service/access/principal.ts';

/** What an engine tells of itself. -1 where there is no leader. */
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
  /** Shared by all connections of the server, whatever they speak. */
  readonly admission: Admission;
  readonly serverId: number;
  /** All servers, and where they take RPC connections. They may change: see `serversChanged`. */
  readonly servers: () => readonly RpcServerAddress[];
  readonly keyBytesMax: number;
  readonly valueBytesMax: number;
  readonly requestTimeoutMs: number;
  /** What the server tells the command line. */
  readonly describe?: (principal: Principal) => object;
}

/** What the connection does for the execution of its requests. */
export interface RpcExecutionHost {
  /** Whether the client can read what the first release could not: a bit of `clientFeature`. */
  canRead(feature: number): boolean;
  /** Whether replies that may be large may be made now. */
  hasCapacity(replyBytes?: number): boolean;
  /** A request that holds so many bytes is answered; null: without a reply. */
  reply(bytes: number, frame: Buffer | null): void;
}

/** A request under way, as all parts of the execution answer it. */
export interface RpcCall {
  readonly id: number;
  readonly deadlineMs: number;
  answer(frame: Buffer | null): void;
  fail(error: KvraftError): void;
}
