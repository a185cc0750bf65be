import { grpcCode } from '../etcd-error.ts';

/** The number of calls to one method, and their results. */
export interface MethodCounts {
  readonly service: string;
  readonly method: string;
  /** The method type, as named in gRPC metrics. */
  readonly type: 'unary' | 'server_stream' | 'bidi_stream';
  started: number;
  /** The number of finished calls, indexed by gRPC code. */
  readonly ended: Float64Array;
}

/** The streaming methods that take a single request. */
const askedOnce: ReadonlySet<string> = new Set([
  'etcdserverpb.Maintenance/Snapshot',
  'v3electionpb.Election/Observe',
  'grpc.health.v1.Health/Watch',
]);

/** The gRPC calls and traffic since this server started. */
export class GrpcCounts {
  readonly #methods: MethodCounts[] = [];
  receivedBytes = 0;
  sentBytes = 0;

  get methods(): readonly MethodCounts[] {
    return this.#methods;
  }

  add(service: string, method: string, streams: boolean): MethodCounts {
    const type = !streams ? 'unary' : askedOnce.has(`${service}/${method}`) ? 'server_stream' : 'bidi_stream';
    const ended = new Float64Array(grpcCode.unauthenticated + 1);
    const counts = { service, method, type, started: 0, ended } as const;
    this.#methods.push(counts);
    return counts;
  }
}
