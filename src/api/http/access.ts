/** The JSON of `/v1/access` and `/v1/me`, which the server writes and the console reads. */
import type { EvictionPolicy } from '../eviction-policies.ts';

export type Permission = 'read' | 'write' | 'manage';

/** A permission on a key prefix, or on the key range [`start`, `end`). Keys are percent-encoded. */
export interface Grant {
  readonly right: Permission;
  readonly prefix?: string;
  readonly start?: string;
  /** Null if the range has no upper bound. */
  readonly end?: string | null;
  /** True if a pattern restricts the permission to some of these keys. */
  readonly isPartial?: boolean;
}

/** The current user, as reported by the server. */
export interface Account {
  readonly user: string | null;
  /** True if the cluster requires authentication. */
  readonly asksForUsers: boolean;
  /** Present at the HTTP port of a `redis-server`. */
  readonly isRedis?: boolean | undefined;
  /** True if the user is allowed to manage the cluster and its users. */
  readonly manages: boolean;
  readonly rights: readonly Grant[];
}

export interface Token {
  readonly id: string;
  /** The remaining lifetime in seconds, or null if the token does not expire. */
  readonly ttl: number | null;
  /** True if a login to the console or through the etcd API has created the token. */
  readonly isLogin: boolean;
  /** The label that the token was created with, or null. */
  readonly label: string | null;
  /** The creation time as Unix time in milliseconds, or null if the token was created before cluster version 5. */
  readonly createdAt: number | null;
  /**
   * The last recorded use as Unix time in milliseconds, which can be ten minutes before the last use. Null if none has been recorded;
   * if `createdAt` is null too, the token may have been used before cluster version 5.
   */
  readonly lastUsedAt: number | null;
}

export interface User {
  readonly name: string;
  readonly roles: readonly string[];
  readonly hasPassword: boolean;
  /** True for a user with the ACL rule `nopass`. */
  readonly acceptsAnyPassword?: boolean | undefined;
  /** True for a user with the ACL rule `off`, who cannot log in. */
  readonly isOff?: boolean | undefined;
  readonly tokens: readonly Token[];
}

/** A permission on the keys from `start` to `end` (exclusive, or null for no bound). Only etcd clients create these. */
export interface KeyRange {
  readonly right: 'read' | 'write' | 'both';
  readonly start: string;
  readonly end: string | null;
}

/** The prefixes on which a role has each permission. All keys and prefixes are percent-encoded. */
export interface Grants {
  readonly read: readonly string[];
  readonly write: readonly string[];
  readonly manage: readonly string[];
  readonly ranges: readonly KeyRange[];
  /** True if the role allows taking backups. */
  readonly backup?: boolean | undefined;
  /** The Redis commands that the role's users cannot run. */
  readonly deny?: readonly string[] | undefined;
  /** The administrative Redis commands that the role's users can run. */
  readonly allow?: readonly string[] | undefined;
  /** Redis's ACL rules for keys, channels and commands. Their patterns are percent-encoded. */
  readonly rules?: readonly string[] | undefined;
}

export interface Role extends Grants {
  readonly name: string;
  /** The Redis commands that the role renames. A change of the role keeps their names. */
  readonly renamed?: readonly string[] | undefined;
}

export interface Usage {
  readonly used: number;
  readonly max: number | null;
}

export interface Quota {
  readonly prefix: string;
  readonly keys: Usage;
  readonly bytes: Usage;
  readonly requests: number | null;
  /** False while the keys that existed before the quota are still being counted. */
  readonly isCounted: boolean;
  /** Present if the quota evicts. */
  readonly eviction?:
    | {
        readonly policy: EvictionPolicy;
        /** The part of the usage that the policy covers. */
        readonly evictable: { readonly keys: number; readonly bytes: number };
        readonly evicted: number;
      }
    | undefined;
  /** Present, and false, if the quota turns the history off. */
  readonly history?: boolean | undefined;
}

/** The users, roles and quotas that the current user is allowed to see. */
export interface Access {
  /** True if authentication is enabled. */
  readonly isOn: boolean;
  readonly user: string | null;
  /** The ID of the token with which the caller is logged in. */
  readonly token: string | null;
  /** The version of users and roles. Only administrators get it. */
  readonly version?: number | undefined;
  readonly users: readonly User[];
  readonly roles: readonly Role[];
  readonly quotas: readonly Quota[];
  /** The clients that connected to this server without credentials. */
  readonly unnamed: readonly { readonly address: string; readonly connections: number }[];
}

export interface QuotaLimits {
  readonly keys?: number;
  readonly bytes?: number;
  readonly requests?: number;
  readonly evict?: EvictionPolicy;
  readonly history?: boolean;
}

export type AccessChange =
  | {
      readonly op: 'set-user';
      readonly user: string;
      readonly when: 'absent' | 'present';
      readonly roles?: readonly string[];
      readonly password?: string | null;
    }
  | { readonly op: 'remove-user'; readonly user: string }
  | ({ readonly op: 'set-role'; readonly role: string } & Grants)
  | { readonly op: 'remove-role'; readonly role: string }
  | { readonly op: 'create-token'; readonly user: string; readonly ttl?: string; readonly label?: string }
  | { readonly op: 'remove-token'; readonly id: string }
  | ({ readonly op: 'set-quota'; readonly prefix: string } & QuotaLimits)
  | { readonly op: 'remove-quota'; readonly prefix: string }
  | { readonly op: 'enable' | 'disable' };
