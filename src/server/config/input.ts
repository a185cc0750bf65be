import type { EngineName } from '../../replication/replica/members/identity.ts';
import type { TextDialectName } from '../protocols/text/wire/text-dialects.ts';

/** An object whose property names may be capitalized, as is common in `config.json`. */
type EitherCase<T> = T | { readonly [Name in keyof T as Capitalize<Name & string>]: T[Name] };

/** The configuration of one server. */
export interface ServerInput {
  readonly id: number;
  readonly hostname?: string;
  /** The local address to listen on, or `*` for all interfaces. Overrides the cluster-wide `bind`. */
  readonly bind?: string;
  readonly clientPort: number;
  readonly logPort: number;
  readonly rpcPort?: number;
  readonly memcachedPort?: number;
  readonly httpPort?: number;
  readonly etcdPort?: number;
  readonly redisPort?: number;
  /** A port that answers as a Redis Sentinel. The `redisPort` then does not. */
  readonly sentinelPort?: number;
  readonly dialect?: TextDialectName;
  /** Additional client ports, each as `<dialect or protocol>:<port>`. */
  readonly listen?: readonly string[];
}

/** One monitor of the view service. */
export interface MonitorInput {
  readonly id: number;
  readonly hostname?: string;
  /** The local address to listen on, or `*` for all interfaces. Overrides the cluster-wide `bind`. */
  readonly bind?: string;
  readonly port: number;
}

/** The settings of a cluster. Every optional setting has a default. */
export interface ConfigInput {
  /** The data directory. Each server uses its own subdirectory. */
  readonly path?: string;
  readonly servers: readonly EitherCase<ServerInput>[];
  /** The replication engine. Default: `raft`. */
  readonly engine?: EngineName;
  /** The monitors that the `primary-backup` engine requires: at least one, preferably three. */
  readonly monitors?: readonly EitherCase<MonitorInput>[];
  /** The interval at which a server sends heartbeats to the view service. */
  readonly pingIntervalMs?: number;
  /** The number of missed heartbeats after which the view service replaces a server. */
  readonly deadPings?: number;
  /**
   * The address that servers listen on: `localhost` for local clients only, or `*` for all interfaces. By
   * default, each server listens on its `hostname` if all configured hosts are loopback addresses, and on all
   * interfaces otherwise.
   */
  readonly bind?: string;
  /** Host names accepted at an `httpPort` in addition to each server's `hostname`. `*` accepts any name. */
  readonly httpHosts?: readonly string[];
  readonly publicMetrics?: boolean;
  /** The dialect of text ports that do not specify their own. */
  readonly dialect?: TextDialectName;
  readonly requestTimeoutMs?: number;
  readonly keyBytesMax?: number;
  readonly valueBytesMax?: number;
  readonly connectionsMax?: number;
  /**
   * The number of threads that handle client sockets, in addition to the serving thread. The default is `0`.
   */
  readonly clientThreads?: number;
  readonly heartbeatIntervalMs?: number;
  readonly electionTimeoutMs?: number;
  readonly diskStallMsMax?: number;
  /** Makes reads faster, but their linearizability then depends on the servers' clocks. Default: false. */
  readonly leaseReads?: boolean;
  /** The memory for which a server sizes its buffers and caches. Default: the limit of its container, or the machine's memory. */
  readonly memoryBytesMax?: number;
  readonly logBytesMax?: number;
  readonly unflushedBytesMax?: number;
  readonly uncommittedBytesMax?: number;
  /** How long earlier values of keys are retained, and how much disk space they may use on each server. */
  readonly historyMsMax?: number;
  readonly historyBytesMax?: number;
  /** If `false`, compaction requests from etcd clients discard no history. */
  readonly etcdCompacts?: boolean;
  /** etcd clients see each server under this name, followed by its id. Default: `server-`. */
  readonly etcdMemberPrefix?: string;
  /** The master name under which Redis Sentinel clients find the cluster. Default: `kvraft`. */
  readonly redisMasterName?: string;
  /** Whether Sentinel clients can find the servers without a login. Default: false. */
  readonly publicSentinel?: boolean;
  /** The version that Redis clients see in HELLO and INFO. It adds no commands. Default: `7.2.0`. */
  readonly redisVersion?: string;
  /** The addresses at which clients reach the Redis ports, each as `[id=]host[:port]`. `{id}` in a host is the server's id. */
  readonly redisAnnounce?: readonly string[];
  /** Likewise for the Sentinel ports. By default, they have the hosts of the Redis ports. */
  readonly sentinelAnnounce?: readonly string[];
  /** The longest pause between two checks of a server's files for damage; 0 disables them. Default: 6 hours. */
  readonly scrubIntervalMs?: number;
  /**
   * Which servers must be in contact to bootstrap a new cluster: `all`, or a `majority` after waiting five
   * seconds for the rest. With `all`, servers that have lost their data can never bootstrap a second cluster
   * next to the existing one. Default: `all`, unless all servers are on localhost.
   */
  readonly founding?: 'majority' | 'all';
  /** Whether the cluster finishes an upgrade automatically or waits for `kvraft upgrade --finish`. */
  readonly finishUpgrade?: 'automatic' | 'manual';
  /** Set to `false` to serve other machines without authentication, and other servers without a secret or TLS. */
  readonly protectedMode?: boolean;
  /** Enables TLS between servers and for clients. */
  readonly tls?: TlsInput;
  /**
   * The file with the secret that servers use to authenticate one another. During a rotation it holds several
   * secrets, separated by whitespace.
   */
  readonly clusterSecretFile?: string;
  /** The cluster secret itself, as an alternative to `clusterSecretFile`. */
  readonly clusterSecret?: string;
  /**
   * Set to `false` while the secret is being rolled out. By default, peers that do not know the secret are rejected.
   */
  readonly clusterSecretRequired?: boolean;
  /**
   * The file with the users and roles that `kvraft server` creates in a new cluster. With this setting, a server refuses
   * clients until authentication is enabled.
   */
  readonly initialUsersFile?: string;
  /** The files with which `redis-server` connects to the TLS ports of the other servers. */
  readonly replicationTls?: Pick<TlsInput, 'cert' | 'key' | 'ca'>;
  /** Where an adopted cluster admits its earlier clients. */
  readonly legacyAccess?: LegacyAccessInput;
  /** Enables the audit log. */
  readonly auditLog?: AuditInput;
}

export interface LegacyAccessInput {
  /** The protocols in which clients can be the user `default`, or have no password. */
  readonly protocols?: readonly string[];
  /** Whether those protocols also accept connections without TLS. Default: false. */
  readonly plaintext?: boolean;
  /** The addresses of the server that such clients can connect to. Default: all. */
  readonly addresses?: readonly string[];
  /** Whether the server's `hostname` counts among those addresses. Default: false. */
  readonly hostname?: boolean;
  /** A further Redis port for such clients, with its own certificate. With `ca`, they need a certificate from that CA. */
  readonly redisTls?: {
    readonly port: number;
    readonly cert: string;
    readonly key: string;
    readonly ca?: string;
  };
}

export interface AuditInput {
  /** The file to which JSON lines are appended. Each server needs its own file. */
  readonly file: string;
  /** Key prefixes for which every read is recorded. Changes to users and members are always recorded. */
  readonly reads?: readonly string[];
  /** Key prefixes for which every write is recorded. */
  readonly writes?: readonly string[];
}

/** The TLS settings. All files are in PEM format. */
export interface TlsInput {
  /** The server's certificate, which must be valid for its `hostname`. */
  readonly cert: string;
  readonly key: string;
  /** The certificate of the CA that signed all server certificates. */
  readonly ca: string;
  /** Whether clients must also present a certificate signed by the CA. */
  readonly clientCertAuth?: boolean;
  /**
   * For switching TLS on or off in a running cluster. With `allow` and `prefer`, all ports also accept plaintext.
   * With `allow`, the server also connects to its peers in plaintext. Default: `require`.
   */
  readonly mode?: 'allow' | 'prefer' | 'require';
}
