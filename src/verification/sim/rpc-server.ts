import { plainPasswords } from './access/plain-passwords.ts';
import { Gate } from '../../service/access/gate.ts';
import { limits } from '../../base/limits.ts';
import { Admission } from '../../listeners/admission.ts';
import type { ConnectionStream } from '../../listeners/client-connection.ts';
import { KvReader, type KvReads } from '../../service/kv-reader.ts';
import {
  RpcService,
  type AcceptedConnection,
  type RpcServiceOptions,
} from '../../protocols/rpc/rpc-service.ts';
import type { PipeServer } from './pipe-server-end.ts';
import type { SimProcess } from './process.ts';
import type { SimNetwork } from './network.ts';
import type { WorkloadServer } from './workload-request.ts';

/** A server of either engine, as clients with needs of their own see it. */
export type ClientServer = WorkloadServer & {
  /** Null while it is down. */
  readonly open:
    (Pick<RpcServiceOptions, 'machine'> & { readonly replica: RpcServiceOptions['replicator'] }) | null;
};

/** What such clients need of a cluster. */
export interface ClientCluster {
  readonly network: SimNetwork;
  readonly servers: readonly ClientServer[];
  /** The one that orders what clients write, if there is one. */
  leader(): ClientServer | null;
}

/** What one process of a server takes its clients' requests with. */
export interface Entrance {
  readonly service: RpcService;
  readonly gate: Gate;
  readonly reads: KvReads;
}

/**
 * The RPC port of a simulated server: the service of production, one for each of the server's processes. A password is what its hash
 * says.
 */
export class SimRpcServer implements PipeServer {
  readonly server: ClientServer;
  readonly #requestTimeoutMs: number;
  readonly #entrances = new WeakMap<SimProcess, Entrance>();

  constructor(server: ClientServer, requestTimeoutMs: number) {
    this.server = server;
    this.#requestTimeoutMs = requestTimeoutMs;
  }

  get id(): number {
    return this.server.id;
  }

  get process(): SimProcess | null {
    return this.server.open === null ? null : this.server.process;
  }

  onEnd(callback: () => void): () => void {
    return this.server.onEnd(callback);
  }

  accept(stream: ConnectionStream): AcceptedConnection | null {
    return this.entrance?.service.accept(stream) ?? null;
  }

  /** Where the server finds out who its clients are; null while it is down. */
  get gate(): Gate | null {
    return this.entrance?.gate ?? null;
  }

  /** Null while it is down. */
  get entrance(): Entrance | null {
    const { open, process, id } = this.server;
    if (process === null || open === null) return null;
    const known = this.#entrances.get(process);
    if (known !== undefined) return known;
    const { clock } = process;
    const { replica, machine } = open;
    const gate = new Gate({
      machine,
      clock,
      readBarrier: (deadlineMs, done) => replica.readBarrier(deadlineMs, done),
      passwords: plainPasswords(clock),
    });
    const reads = new KvReader(machine, clock);
    const service = new RpcService({
      replicator: replica,
      machine,
      reads,
      gate,
      clock,
      admission: new Admission({ clock }),
      serverId: id,
      servers: () => [],
      keyBytesMax: limits.keyBytesCeiling,
      valueBytesMax: limits.valueBytesCeiling,
      requestTimeoutMs: this.#requestTimeoutMs,
    });
    const entrance = { service, gate, reads };
    this.#entrances.set(process, entrance);
    return entrance;
  }
}
