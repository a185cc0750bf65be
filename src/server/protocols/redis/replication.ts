/** What the ports of `redis-server` need to know about `replicaof` and its relatives (docs/adr/0083-replicaof-joins-a-cluster.md). */

/** The option of REPLCONF with which one server contacts another. Its value and the reply are JSON. */
export const CONTACT_OPTION = 'kvraft';

/** The errors for the commands of a server that does not have its data yet. */
export const LOADING_FILES = 'LOADING kvraft is loading the dataset';
export const LOADING_CLUSTER = 'LOADING kvraft is receiving the data of its cluster';

/** The connection on which another server has logged in. */
export interface Contact {
  /** The address at which it has reached this server. */
  readonly localHost: string;
  readonly isEncrypted: boolean;
}

/** What a server's configuration asks of the whole cluster. */
export interface SettingsReport {
  /** Whether it has no `replicaof`. */
  readonly isPrimary: boolean;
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

/** The getters can change at any time. */
export interface Replication {
  /** The server of `replicaof`, until this one has joined its cluster. */
  readonly awaitedPrimary: { readonly host: string; readonly port: number } | null;
  /** The error for every command that uses keys or channels, with its code, or an empty string. */
  readonly refusal: string;
  /** Until it resolves, those commands wait. Null afterwards. */
  readonly delay: Promise<void> | null;
  /** `min-replicas-to-write`. */
  readonly replicasMin: number;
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
}
