/** What the ports of `redis-server` need to know about `replicaof` and its relatives (docs/adr/0083-replicaof-joins-a-cluster.md). */
import type { AclUser } from './acl/acl-user.ts';

/** The option of REPLCONF with which one server contacts another. Its value and the reply are JSON. */
export const CONTACT_OPTION = 'kvraft';

/** In the place of the host in SLAVEOF, this marks a Sentinel's report as a witness. The port and the reply are JSON. */
export const WITNESS_HOST = 'kvraft:witness';

/** The errors for the commands of a server that does not have its data yet. */
export const LOADING_FILES = 'LOADING kvraft is loading the dataset';
export const LOADING_CLUSTER = 'LOADING kvraft is receiving the data of its cluster';

interface Address {
  readonly host: string;
  readonly port: number;
}

/** Names the users that are allowed to join although they are not administrators. */
export const REPLICA_USERS_VARIABLE = 'KVRAFT_REPLICA_USERS';

/** The connection on which another server has logged in. */
export interface Contact {
  /** The address at which it has reached this server. */
  readonly localHost: string;
  readonly isEncrypted: boolean;
}

/** The cluster secret and the token that a member has. */
export interface KeysReport {
  /** Later keys have greater ids. */
  readonly id: string;
  /** Whether another member has refused it newer ones. */
  readonly isRefused: boolean;
  /** Whether it has fetched them, but not yet the state in which they were created. */
  readonly isAhead: boolean;
  /** Whether a variable sets its secret, which then cannot be replaced. */
  readonly isFixed: boolean;
}

/** What a server's configuration asks of the whole cluster. */
export interface SettingsReport {
  /** Whether it has no `replicaof`, or REPLICAOF has removed that. */
  readonly isPrimary: boolean;
  /** The member at its `replicaof` address. Since release 7, like the next two. */
  readonly follows?: number | null;
  readonly isLeader?: boolean;
  readonly keys?: KeysReport;
  /** A digest of each replicated setting, by the name that messages use. */
  readonly digests: Readonly<Record<string, string>>;
}

/** A server that has loaded Redis's files at an operator's command, and so `replaces` its former cluster. */
export interface Successor {
  readonly replaces: string;
  readonly clusterId: string;
  readonly serverId: number;
  readonly host: string;
  readonly port: number;
}

export interface SettleRequest {
  /** Makes a member of the replaced cluster move its data aside, and join that server. */
  readonly successor?: Successor | undefined;
  /** The conflict that the operator has seen and wants to settle. Without it, nothing changes. */
  readonly conflict?: string | undefined;
  /** Replace the data of the cluster with Redis's files, instead of giving those up. */
  readonly loadsFiles?: boolean | undefined;
}

export interface Settlement {
  readonly conflict: string;
  /** Empty if there is no conflict. */
  readonly cause: string;
  readonly remedy: string;
  /** What the server would give up, or null if that would not help. */
  readonly gives: 'data' | 'files' | 'invitation' | null;
  readonly canLoadFiles: boolean;
  readonly changedFiles: readonly string[];
  /** The number of keys on this server, and on the one that it would join, if they are known. */
  readonly keys: {
    readonly own: number | null;
    readonly other: number | null;
    readonly hasPendingEntries: boolean;
  };
}

/** The users and the command names in the configuration of one server. */
export interface OwnRules {
  readonly users: ReadonlyMap<string, AclUser>;
  /** The new name of each command, or an empty one. */
  readonly renamed: ReadonlyMap<string, string>;
}

/** The SHA-256 digest of a user's password. */
export type UserDigest = readonly [user: string, digest: string];

/** What Redis would make of a server: a primary or a replica (docs/adr/0089-roles.md). The methods reject with a `KvraftError`. */
export interface Role {
  readonly isPrimary: boolean;
  /** Whether it refuses the writes of clients that have never known it as the leader. */
  readonly isReadOnly: boolean;
  /** From the start until there is a leader: the member that its configuration makes the master, if it has reached that one. */
  readonly expectedMaster: number | null;
  /** What CONFIG SET can change. */
  readonly settings: { isReadOnly: boolean; isAnnounced: boolean; user: string; password: string };
  /** REPLICAOF with an address. If a member is `known` to have it, nothing needs to be asked there. */
  follow(primary: Address, known: number | null, isBySentinel: boolean): Promise<void>;
  /** REPLICAOF NO ONE. */
  promote(isBySentinel: boolean): Promise<void>;
  /** FAILOVER to a member. */
  swapWith(server: number): Promise<void>;
  /** The successor's part of that. */
  succeed(): void;
  /** Begins to turn the server into a single one with a copy of the data. A dry run only checks whether it can. */
  detach(isDryRun: boolean): Promise<Detachment>;
}

export interface Detachment {
  readonly clusterId: string;
  readonly keys: number;
  /** Whether the cluster has a leader, which can remove the server. */
  readonly canLeave: boolean;
}

/** The getters can change at any time. */
export interface Replication {
  readonly role: Role;
  /** Null if the cluster has the same. Otherwise they apply at this server's ports, in addition to the cluster's. */
  readonly ownRules: OwnRules | null;
  /** Whether `ownRules` have differed from the cluster's ever since they were read, so that they are probably meant to. */
  readonly hasOwnFile: boolean;
  /** Those in this server's file and memory. */
  readonly digests: readonly UserDigest[];
  /** Those of all members that respond. Never rejects. */
  collectDigests(): Promise<UserDigest[]>;
  /** The server of `replicaof`, until this one has joined its cluster. */
  readonly awaitedPrimary: Address | null;
  /** The error for every command that uses keys or channels, with its code, or an empty string. */
  readonly refusal: string;
  /** Until it resolves, those commands wait. Null afterwards. */
  readonly delay: Promise<void> | null;
  /** Set while a restarted primary gives the cluster its users and settings. See `needsConfig` for the commands that wait. */
  readonly configDelay: Promise<void> | null;
  /** `min-replicas-to-write`. */
  readonly replicasMin: number;
  /** KVRAFT_REPLICAS. */
  readonly replicasExpected?: number | undefined;
  /** `replica-priority`. */
  readonly priority: number;
  /** The users who can contact this server, although they are not administrators. */
  readonly users: readonly string[];
  readonly settings: SettingsReport;
  /** For CONFIG GET. */
  readonly parameters: Readonly<Record<string, string | number>>;
  /** Reports that a server's user is not allowed to join. */
  noteRefusal(reason: string): void;
  /** Reports that a server has tried the peer protocol, although this one has no other members. */
  noteStranger(host: string): void;
  /** Rejects with a `KvraftError` if the conflict is no longer the one in the request. */
  settle(request: SettleRequest): Promise<Settlement>;
  /** Answers the request of another server. Rejects with a `KvraftError`. */
  answer(request: string, contact: Contact): Promise<string>;
  /** Answers the report of a Sentinel. Throws a `KvraftError`. */
  answerWitness(report: string): string;
}
