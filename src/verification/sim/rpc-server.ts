import type { Gate } from '../../server/service/access/gate.ts';
import { limits } from '../../common/limits.ts';
import { Admission } from '../../server/listeners/admission.ts';
import type { ConnectionStream } from '../../server/listeners/client-connection.ts';
import { RpcService, type AcceptedConnection } from '../../server/protocols/rpc/rpc-service.ts';
import type { PipeServer } from './pipe-server-end.ts';
import type { SimProcess } from './process.ts';
import type { SimNetwork } from './network.ts';
import type { WorkloadServer } from './workload-request.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import type { RpcServiceOptions } from '../../server/protocols/rpc/rpc-call.ts';
import type { ServiceSetup } from '../../server/service/service.ts';
import { requestSettings } from '../../server/service/effective-settings.ts';

/** A server of either engine, with the parts that the specialized clients use. */
export type ClientServer = WorkloadServer & {
  /** The running components, or null while the server is down. */
  readonly open: {
    readonly machine: KvStateMachine;
    readonly replica: ServiceSetup['replica'] & RpcServiceOptions['engine'];
  } | null;
};

/** The part of a cluster that the specialized clients use. */
export interface ClientCluster {
  readonly network: SimNetwork;
  readonly servers: readonly ClientServer[];
  /** Returns the leader or primary, if there is one. */
  leader(): ClientServer | null;
}

/** The RPC port of a simulated server: one production RpcService per process. Passwords are stored as plain text. */
export class SimRpcServer implements PipeServer {
  readonly server: ClientServer;
  readonly #requestTimeoutMs: number;
  readonly #ports = new WeakMap<SimProcess, RpcService>();
  /** The state machine of the last process that served clients, and the most downtime that an earlier one counted. */
  #served: { readonly machine: KvStateMachine; readonly earlierMs: number } | null = null;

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

  /** The most downtime that a reply of this server can have been based on. */
  get downtimeMs(): number {
    return this.#served === null ? 0 : Math.max(this.#served.machine.downtimeMs, this.#served.earlierMs);
  }

  onEnd(callback: () => void): () => void {
    return this.server.onEnd(callback);
  }

  accept(stream: ConnectionStream): AcceptedConnection | null {
    return this.#port?.accept(stream) ?? null;
  }

  /** The server's authentication gate, or null while it is down. */
  get gate(): Gate | null {
    return this.server.service?.gate ?? null;
  }

  /** The current process's RpcService, or null while the server is down. */
  get #port(): RpcService | null {
    const { open, process, id, service } = this.server;
    if (process === null || open === null || service === null) return null;
    const known = this.#ports.get(process);
    if (known !== undefined) return known;
    const { clock } = process;
    const port = new RpcService({
      service,
      engine: open.replica,
      clock,
      admission: new Admission({ clock }),
      serverId: id,
      servers: () => [],
      settings: requestSettings({
        keyBytesMax: limits.keyBytesCeiling,
        valueBytesMax: limits.valueBytesCeiling,
        requestTimeoutMs: this.#requestTimeoutMs,
      }),
    });
    this.#served = { machine: open.machine, earlierMs: this.downtimeMs };
    this.#ports.set(process, port);
    return port;
  }
}
