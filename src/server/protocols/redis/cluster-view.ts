/** The cluster as a Redis port sees it. */
import type { TlsFiles } from '../../../common/tls/tls-files.ts';
import type { ClientsRequest } from '../../service/redis/clients.ts';
import type { ConfiguredAcl } from './acl/configured.ts';
import type { Replication } from './replication.ts';
import type { Snapshots } from './snapshots.ts';

export type Fields = Readonly<Record<string, string | number>>;

/** A server with a Sentinel port has `data` and `sentinel` ports. Without one, its Redis ports are `combined`. */
export type PortMode = 'combined' | 'data' | 'sentinel';

export interface Endpoint {
  readonly host: string;
  readonly port: number;
  /** Set if the configuration gives this address for clients. */
  readonly isAnnounced?: true;
}

/** One port of a server. */
export interface RedisAddress extends Endpoint {
  readonly id: number;
}

/** A server with a Redis port, at the addresses for clients. */
export interface RedisServer {
  readonly id: number;
  readonly data: Endpoint;
  readonly sentinel: Endpoint | null;
}

export interface PeerProgress {
  readonly hasLeader: boolean;
  readonly appliedIndex: number;
}

/** A member that is connected to the leader. */
export interface Follower {
  readonly id: number;
  /** The last entry that it has on disk. */
  readonly index: number;
  readonly silentMs: number;
  readonly needsSnapshot: boolean;
}

/** The members of a cluster that `replicaof` has formed, or can form. */
export interface ReplicaSet {
  /** Whether the leader assigns the votes, and there is more than one member. */
  isFormed(): boolean;
  /** Whether the log has other members. Unlike `isFormed`, this is known before a restarted server has a leader. */
  hasOthers(): boolean;
  /** The highest `min-replicas-to-write` that a member has recorded. */
  replicasMin(): number;
  /** The number of other members to which this server is connected. It is 0 while one voter commits writes alone. */
  goodReplicas(): number;
  /** Whether a server votes, and wants to. */
  canLead(server: number): boolean;
  /** For the time without a leader: the last one that was reported, or else any other member. Never this server. */
  formerLeader(): number | null;
  /** How long this server has had no leader. */
  leaderSilentMs(): number;
  /** Empty unless this server is the leader. */
  followers(): readonly Follower[];
  isReceivingSnapshot(): boolean;
  /** It covers every write to which this server has replied, even while that is being applied. */
  commitIndex(): number;
  /** Resolves with the number of followers that have an entry on disk, once it is `count` or after about `waitMs`. Never rejects. */
  countCopies(index: number, count: number, waitMs: number): Promise<number>;
  /** Makes a voter the leader. Rejects with a `KvraftError`. */
  transfer(server: number): Promise<void>;
  /** The member at this address, under any name, or null. Never rejects. */
  memberAt(endpoint: Endpoint): Promise<number | null>;
}

/** What a Redis port needs to know about its server and the cluster. */
export interface RedisCluster {
  /** The version of Redis that HELLO and INFO report. */
  readonly version: string;
  readonly masterName: string;
  readonly mode: PortMode;
  /** True if Sentinel clients need no login. */
  readonly hasPublicSentinel?: boolean;
  /** True if this server's configuration gives it no host name. */
  readonly isUnnamed?: boolean | undefined;
  /** Present if the server has taken the place of a Redis, and can write its files. */
  readonly snapshots?: Snapshots;
  /** Present on such a server too. */
  readonly acl?: ConfiguredAcl;
  readonly replication?: Replication;
  readonly replicaSet?: ReplicaSet;
  /** Present on such a server if it has a `tls-port`. */
  readonly certificates?: Certificates;
  /** How long a leader can be silent before it is replaced. */
  readonly failureTimeoutMs: number;
  /** This server, with the port of this listener. */
  own(): RedisAddress;
  /** This server, and the others that are known to have a Redis port. */
  servers(): readonly RedisServer[];
  progress(): { readonly term: number; readonly appliedIndex: number };
  leader(): number | null;
  /** The least number of servers that have an acknowledged write on disk. */
  quorum(): number;
  /** Fields of INFO that only the process knows, by section. */
  info(section: string): Fields;
  /** Likewise for the parameters of CONFIG GET. */
  readonly parameters: Fields;
  /** Sends a request to all servers, and calls back with the results of those that respond. */
  askAll(request: ClientsRequest, done: (lines: readonly string[]) => void): void;
  /** Calls back later, with null if the server does not respond or cannot serve. */
  probe(server: number, done: (progress: PeerProgress | null) => void): void;
}

/** The TLS files of a `redis.conf`, with their paths as written. */
export interface Certificates {
  readonly files: Required<TlsFiles>;
  /** Loads the files with these changes. Returns false, and changes nothing, if they are invalid. */
  replace(changes: TlsFiles): boolean;
}

/** The members, if this is a port of `redis-server` and other servers have joined it with `replicaof`. */
export const formedSet = ({ replication, replicaSet }: RedisCluster): ReplicaSet | null =>
  replication !== undefined && replicaSet?.isFormed() === true ? replicaSet : null;

/** Whether this port belongs to a primary with replicas, or to a replica. */
export const isReplicated = (cluster: RedisCluster): boolean =>
  cluster.replication?.awaitedPrimary != null || formedSet(cluster) !== null;

/** Whether probes and other servers must reach this port while its server has no leader. */
export const staysOpen = ({ replication, replicaSet }: RedisCluster): boolean =>
  replication !== undefined && (replication.awaitedPrimary !== null || replicaSet?.hasOthers() === true);

/** A field with a size, and its twin for people. */
export function sizeFields(name: string, bytes: number): Fields {
  const power = Math.floor(Math.log2(Math.max(1, bytes)) / 10);
  const human = power === 0 ? `${bytes}B` : (bytes / 1_024 ** power).toFixed(2) + 'BKMGTP'.charAt(power);
  return { [name]: bytes, [`${name}_human`]: human };
}
