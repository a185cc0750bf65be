import type { Clock } from '../../base/clock.ts';
import type { KvStateMachine } from '../../kv/machine.ts';
import type { Reply } from '../../kv/replies.ts';
import type { Replicator, StateHolder } from '../../replica/replicator.ts';
import type { RpcServerAddress } from './wire/rpc-handshake.ts';
import type { Admission } from '../../listeners/admission.ts';
import type { ClientConnection, ConnectionStream } from '../../listeners/client-connection.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { Gate } from '../../service/access/gate.ts';
import type { KvReads } from '../../service/kv-reader.ts';
import { unlessHalfRestored } from '../../service/proposal-check.ts';
import type { RpcBackend } from './rpc-backend.ts';
import { RpcConnection, type RpcConnectionSetup } from './rpc-connection.ts';
import { KeyTurns } from '../../service/key-turns.ts';
import { WatchHub } from '../../service/watch-hub.ts';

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
  readonly replicator: Replicator<Reply> &
    StateHolder & { readonly logTimeMs: number; status(): EngineStatus };
  readonly machine: KvStateMachine;
  readonly reads: KvReads;
  readonly gate: Gate;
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

/** A connection that counts until it is released. */
export interface AcceptedConnection {
  readonly connection: ClientConnection;
  /** The connection was closed. */
  release(): void;
}

/** The RPC protocol of one server, whatever its connections come through. */
export class RpcService {
  readonly #setup: RpcConnectionSetup;
  /** Those whose clients want to know where the servers are. */
  readonly #followers = new Set<RpcConnection>();

  constructor(options: RpcServiceOptions) {
    const { reads, clock, admission, keyBytesMax, valueBytesMax, requestTimeoutMs } = options;
    const hub = new WatchHub(reads, clock);
    this.#setup = {
      backend: backendOf(options),
      watchHub: hub,
      turns: new KeyTurns({ reads, clock, hub }),
      clock,
      admission,
      keyBytesMax,
      valueBytesMax,
      requestTimeoutMs,
      followers: this.#followers,
    };
  }

  /** Who waits for changes, and for locks, whatever protocol he speaks. */
  get waiting(): { readonly hub: WatchHub; readonly turns: KeyTurns } {
    const { watchHub: hub, turns } = this.#setup;
    return { hub, turns };
  }

  /** Servers have come, gone or moved: clients are told that are connected. */
  serversChanged(): void {
    for (const connection of this.#followers) connection.tellServers();
  }

  /** Clients of this server that wait for a lock. */
  waitersFor(key: string): ReturnType<KeyTurns['waitersFor']> {
    return this.#setup.turns.waitersFor(key);
  }

  /** Serves a connection that comes through no listener; null when there is no room for it. */
  accept(stream: ConnectionStream): AcceptedConnection | null {
    const { admission } = this.#setup;
    const connection = this.connect(stream);
    if (!admission.join(connection)) return null;
    return { connection, release: () => admission.leave(connection) };
  }

  /** The logic of a connection. Its owner joins it to the admission, and tells it what happens on the stream. */
  connect(stream: ConnectionStream): RpcConnection {
    return new RpcConnection(this.#setup, stream);
  }
}

function backendOf({
  replicator: replica,
  machine,
  reads,
  gate,
  serverId,
  servers,
  describe = () => ({}),
}: RpcServiceOptions): RpcBackend {
  const replicator = unlessHalfRestored(replica, machine);
  return {
    reads,
    gate,
    machine,
    sessionTtlMs: machine.sessionTtlMs,
    serverId,
    get servers() {
      return servers();
    },
    clusterId: () => replica.status().clusterId,
    leaderId: () => replicator.leaderServer(),
    logTimeMs: () => Math.floor(replica.logTimeMs),
    propose: (command, deadlineMs, done) => replicator.propose(command, deadlineMs, done),
    isHalfRestored: () => machine.isHalfRestored,
    windowIsFull: (session, number, lowest) => machine.preview(session, number, lowest) === 'window-full',
    recordedResults: (session, number) => machine.recordedResults(session, number),
    readBarrier: (deadlineMs, done) => replicator.readBarrier(deadlineMs, done),
    holdState: (stale, deadlineMs, done) => replica.holdState(stale, deadlineMs, done),
    describe: (principal) => JSON.stringify(describe(principal)),
    status() {
      const { clusterId, leaderId, term, commitIndex, lastApplied, stateHash } = replica.status();
      return {
        clusterId,
        serverId,
        leaderId: leaderId === -1 ? null : leaderId,
        term,
        commitIndex,
        lastApplied,
        version: machine.version,
        keys: machine.keyCount,
        stateHash,
      };
    },
  };
}
