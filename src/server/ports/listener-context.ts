import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import type { Principal } from '../service/access/principal.ts';
import type { Admission } from '../listeners/admission.ts';
import type { KvService } from '../service/kv-service.ts';
import type { RpcService } from '../protocols/rpc/rpc-service.ts';
import type { Tls } from '../../common/tls/tls.ts';
import type { Admin } from '../admin/admin.ts';
import type { ClusterConfig, ServerConfig } from '../config/config.ts';
import type { Directory } from '../peers/directory.ts';
import type { ServerParts } from '../status/parts.ts';
import type { ServerStatus } from '../status/status.ts';
import type { RpcServiceOptions } from '../protocols/rpc/rpc-call.ts';
import type { ServiceSetup } from '../service/service.ts';

/** The dependencies of a server's listeners. */
export interface ListenerContext {
  readonly config: ClusterConfig;
  readonly directory: Directory;
  /** This server's entry in the configuration. */
  readonly own: ServerConfig;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Admission control, shared by all listeners of the server. */
  readonly admission: Admission;
  readonly service: KvService;
  readonly rpc: RpcService;
  readonly replicator: ServiceSetup['replica'] &
    RpcServiceOptions['engine'] & {
      readonly clusterId: string;
      readonly node: { readonly term: number };
      readonly requests: { readonly isRefusing: boolean };
    };
  readonly machine: KvStateMachine;
  /** Renders the metrics in the Prometheus text format. */
  readonly metrics: (principal: Principal | null) => string;
  /** The components that the metrics are read from. */
  readonly measured: () => ServerParts;
  readonly status: () => ServerStatus;
  /** Empty unless the readiness check must fail although the server can serve requests. */
  readonly whyNotReady: () => string;
  /** See `ServerSetup`. */
  readonly isDraining?: (() => boolean) | undefined;
  /** Called with the result of each readiness check. */
  readonly onReadiness: (isReady: boolean) => void;
  readonly admin: Admin;
  /** Null if clients connect without TLS. */
  readonly tls: Tls | null;
}
