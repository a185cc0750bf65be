/** The JSON of `/v1/cluster/top` and `/v1/cluster/slow`, which the server writes and the console and the command line read. */
import type { MissingServer } from './usage.ts';

/** The connections of one user that have the same protocol, host and name. */
export interface ClientIdentity {
  /** The name that the client has given itself, or empty. */
  readonly name: string;
  /** Empty if the client is not authenticated. */
  readonly user: string;
  /** The IP address, without a port. Empty for a client in the server's own process. */
  readonly address: string;
  /** `rpc` (the typed client), `text`, `memcached`, `http`, `etcd` or `redis`. */
  readonly protocol: string;
}

/** A key or a prefix, under the name that applications use. */
export interface NamedKey {
  /** Percent-encoded bytes. A Redis key has no `redis/<database>/` prefix. */
  readonly key: string;
  /** Present for a Redis key. */
  readonly database?: number;
}

/** Estimates from a sample of the requests, as averages over `Top.seconds`, summed over all servers. */
export interface Load {
  readonly perSecond: number;
  /** The part of `perSecond` that can change data. */
  readonly writesPerSecond: number;
  /** The time spent executing, without waiting. At 1,000, the requests keep one server busy. */
  readonly busyMsPerSecond: number;
  /** The size of the keys and values in requests and replies. */
  readonly bytesPerSecond: number;
}

export interface CommandLoad extends Load {
  readonly protocol: string;
  /** In lower case. */
  readonly command: string;
  /** The SHA-1 of a Lua script. */
  readonly script?: string;
}

export type KeyLoad = NamedKey & Load;

export type ClientLoad = ClientIdentity & Load;

/** The requests of one client that were refused for one reason. The command and the key are those of the last one. */
export interface ClientRefusals extends ClientIdentity, Partial<NamedKey> {
  /** `permission`, `authentication`, or a limit as in the label of `kvraft_limit_refusals_total`. */
  readonly reason: string;
  /** What an operator can do about it. */
  readonly remedy: string;
  /** Exact, not sampled. */
  readonly count: number;
  /** The time since the last refusal. */
  readonly ageMs: number;
  readonly command?: string;
}

/**
 * The response of `GET /v1/cluster/top?seconds=60&limit=20&sort=rate` (or `time`, or `bytes`). Each list is sorted, highest first. Users
 * other than administrators see only their own requests.
 */
export interface Top {
  /** The length of the period, which ends now. At most 60. */
  readonly seconds: number;
  readonly total: Load;
  readonly commands: readonly CommandLoad[];
  readonly keys: readonly KeyLoad[];
  /** A prefix ends with the first or second `:` or `/` of a key, so a request can count for two. */
  readonly prefixes: readonly KeyLoad[];
  readonly clients: readonly ClientLoad[];
  /** The clients that had a request refused in the last ten minutes, whatever the period. Sorted by count. */
  readonly refusals: readonly ClientRefusals[];
  /** The servers whose requests are missing. */
  readonly silent: readonly MissingServer[];
}

/** What a row of `/v1/cluster/slow` says about its request, apart from the timing. For a batch, this is its slowest operation. */
export interface SlowSubject extends Partial<NamedKey> {
  /** The operation or Redis command, in lower case. */
  readonly operation?: string;
  /** The SHA-1 of a Lua script. */
  readonly script?: string;
  /** How long the operation itself ran. The rest of `totalMs` is waiting. */
  readonly executionMs?: number;
  /** Absent if the user is not allowed to see it. The trace of a slow write or read has only `name` and `user`. */
  readonly client?: Pick<ClientIdentity, 'name' | 'user'> & Partial<ClientIdentity>;
}
