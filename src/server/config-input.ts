import type { EngineName } from '../replica/members/identity.ts';
import type { TextDialectName } from '../protocols/text/wire/text-dialects.ts';

/** An object whose names may begin with a capital, as they do in many a `config.json`. */
type EitherCase<T> = T | { readonly [Name in keyof T as Capitalize<Name & string>]: T[Name] };

/** One server of the cluster, as a configuration names it. */
export interface ServerInput {
  readonly id: number;
  readonly hostname?: string;
  /** The address of its machine that the server listens at, `*` for all; takes the place of the cluster's. */
  readonly bind?: string;
  readonly clientPort: number;
  readonly logPort: number;
  readonly rpcPort?: number;
  readonly memcachedPort?: number;
  readonly httpPort?: number;
  readonly etcdPort?: number;
  readonly dialect?: TextDialectName;
  /** Further ports, each as `<dialect or protocol>:<port>`. */
  readonly listen?: readonly string[];
}

/** One monitor of the view service. */
export interface MonitorInput {
  readonly id: number;
  readonly hostname?: string;
  /** As of a server. */
  readonly bind?: string;
  readonly port: number;
}

/** What a configuration may say; what is left out has a default. */
export interface ConfigInput {
  /** The data folder; every server has a folder of its own in it. */
  readonly path?: string;
  readonly servers: readonly EitherCase<ServerInput>[];
  /** What replicates: `raft` without it. */
  readonly engine?: EngineName;
  /** Of the view service that the engine `primary-backup` needs: one, or better three. */
  readonly monitors?: readonly EitherCase<MonitorInput>[];
  /** How often a server tells the view service that it lives. */
  readonly pingIntervalMs?: number;
  /** Silent intervals after which a server is replaced. */
  readonly deadPings?: number;
  /**
   * The address that servers listen at: `localhost` for programs of this machine alone, `*` for all. Without it they listen at the
   * `hostname` of their entry where all of those are this machine, else everywhere.
   */
  readonly bind?: string;
  /** Names that browsers may call an `httpPort` by, besides the `hostname` of each server; `*` for any. */
  readonly httpHosts?: readonly string[];
  readonly publicMetrics?: boolean;
  /** Of every text port that names none of its own. */
  readonly dialect?: TextDialectName;
  readonly requestTimeoutMs?: number;
  readonly keyBytesMax?: number;
  readonly valueBytesMax?: number;
  readonly connectionsMax?: number;
  /** How many threads hold the sockets of clients, beside the one that serves; `0`: none. Left out: as the cores of the machine allow. */
  readonly clientThreads?: number;
  readonly heartbeatIntervalMs?: number;
  readonly electionTimeoutMs?: number;
  readonly diskStallMsMax?: number;
  readonly logBytesMax?: number;
  readonly unflushedBytesMax?: number;
  readonly uncommittedBytesMax?: number;
  /** How long earlier values of keys are kept, and how much they may take on the disk of each server. */
  readonly historyMsMax?: number;
  readonly historyBytesMax?: number;
  /** `false`: a compaction by a client of etcd forgets nothing. */
  readonly etcdCompacts?: boolean;
  /**
   * Who must have met before a new cluster begins: `all` servers, or a `majority` if the others have not been met for
   * five seconds. With `all`, servers that lost their data never found a second cluster beside the one that stands.
   */
  readonly founding?: 'majority' | 'all';
  /** Whether the cluster finishes an upgrade by itself, or waits for `kvraft upgrade --finish`. */
  readonly finishUpgrade?: 'automatic' | 'manual';
  /** With it, servers speak TLS with one another and with clients. */
  readonly tls?: TlsInput;
  /** The file of the secret that servers know one another by; several, parted by blanks, while it is being changed. */
  readonly clusterSecretFile?: string;
  /** The secret itself, instead of a file. */
  readonly clusterSecret?: string;
  /** `false` while not all servers have the secret yet. Without it, who does not know the secret is turned away. */
  readonly clusterSecretRequired?: boolean;
  /** Has servers write down who does what. */
  readonly auditLog?: AuditInput;
}

export interface AuditInput {
  /** Where lines of JSON are added. Every server needs a file of its own. */
  readonly file: string;
  /** The beginnings of keys of which every read is written down, as every change of users and members is. */
  readonly reads?: readonly string[];
  /** The same of writes. */
  readonly writes?: readonly string[];
}

/** Files in PEM. */
export interface TlsInput {
  /** Of each server: names its `hostname`. */
  readonly cert: string;
  readonly key: string;
  /** Certificate of the CA that has signed those of all servers. */
  readonly ca: string;
  /** Whether clients must show a certificate of that CA, too. */
  readonly clientCertAuth?: boolean;
}
