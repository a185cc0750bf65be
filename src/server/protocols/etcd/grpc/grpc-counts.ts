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
  'etcdserverpb.KV/RangeStream',
  'etcdserverpb.Maintenance/Snapshot',
  'v3electionpb.Election/Observe',
  'grpc.health.v1.Health/Watch',
]);

/** The number of calls by the clients of one API version. */
interface VersionCounts {
  unary: number;
  stream: number;
}

const API_VERSION = /^\d{1,3}\.\d{1,3}$/;
const UNKNOWN_VERSION = 'unknown';
/** Clients choose the version, which becomes a metric label. Further versions count as unknown. */
const VERSIONS_MAX = 16;

/** The gRPC calls and traffic since this server started. */
export class GrpcCounts {
  readonly #methods: MethodCounts[] = [];
  readonly #unknown: VersionCounts = { unary: 0, stream: 0 };
  readonly #versions = new Map([[UNKNOWN_VERSION, this.#unknown]]);
  receivedBytes = 0;
  sentBytes = 0;

  get methods(): readonly MethodCounts[] {
    return this.#methods;
  }

  get versions(): ReadonlyMap<string, Readonly<VersionCounts>> {
    return this.#versions;
  }

  /** Counts a call under the API version in its metadata. */
  called(streams: boolean, version = UNKNOWN_VERSION): void {
    const counts = this.#versions.get(version) ?? this.#addVersion(version);
    if (streams) counts.stream++;
    else counts.unary++;
  }

  #addVersion(version: string): VersionCounts {
    if (this.#versions.size >= VERSIONS_MAX || !API_VERSION.test(version)) return this.#unknown;
    const counts = { unary: 0, stream: 0 };
    this.#versions.set(version, counts);
    return counts;
  }

  add(service: string, method: string, streams: boolean): MethodCounts {
    const type = !streams ? 'unary' : askedOnce.has(`${service}/${method}`) ? 'server_stream' : 'bidi_stream';
    const ended = new Float64Array(grpcCode.unauthenticated + 1);
    const counts = { service, method, type, started: 0, ended } as const;
    this.#methods.push(counts);
    return counts;
  }
}
