/** The public types for access control: users, roles and tokens. */
import type { Bytes, CallOptions } from './options.ts';

/** A role's permissions, as lists of key prefixes. The empty prefix matches all keys. */
export interface Grants {
  readonly read?: readonly Bytes[];
  /** Prefixes that the role can write. Includes permission to read them. */
  readonly write?: readonly Bytes[];
  /**
   * Prefixes that the role can manage. The empty prefix grants everything, including user and role management. Any
   * other prefix is the same as in `write`.
   */
  readonly manage?: readonly Bytes[];
}

export interface RoleChangeOptions extends CallOptions {
  /**
   * Accepts that users gain Redis commands which a rule, `deny` or a removed role has withheld from them. Without it, such a change
   * fails with `INVALID_ARGUMENT`.
   */
  readonly liftRestrictions?: boolean;
}

export interface UserOptions extends RoleChangeOptions {
  /**
   * The new password, or `null` for a user who authenticates by token or certificate. Only a hash is sent to
   * the servers.
   */
  readonly password?: string | null;
  /** Replaces the user's roles. Each must be an existing role or the built-in `admin`, which has all permissions. */
  readonly roles?: readonly string[];
  /** Fail if the user already exists. */
  readonly ifAbsent?: true;
  /** Fail if the user does not exist. */
  readonly ifPresent?: true;
}

export interface RoleOptions extends RoleChangeOptions, Grants {
  /** Allows taking backups, which contain all keys. */
  readonly backup?: boolean;
  /**
   * Redis commands that the role's users cannot run, whatever their other roles allow, such as `flushall`, `config|get`
   * or all of `client`.
   */
  readonly deny?: readonly string[];
  /**
   * Administrative Redis commands that the role's users can run as an administrator would, such as `config|set` or all of `latency`.
   */
  readonly allow?: readonly string[];
  /**
   * Redis's ACL rules for keys, channels and commands, such as `~app:*`, `%R~config:?`, `&news:*`, `+@read` or `-keys`. A key pattern
   * applies in every Redis database.
   */
  readonly rules?: readonly Bytes[];
}

export interface TokenOptions extends CallOptions {
  /** The token's lifetime in milliseconds. By default, the token does not expire. */
  readonly ttl?: number;
  /** Describes the token in `list`, in up to 128 characters. */
  readonly label?: string;
}

export interface NewToken {
  /** Identifies the token in `list` and `removeToken`. */
  readonly id: string;
  /** The secret to pass to `connect`. It cannot be retrieved later, because the cluster stores only its hash. */
  readonly token: string;
}

export interface TokenInfo {
  readonly id: string;
  /** The remaining lifetime in milliseconds, or `null` if the token does not expire. */
  readonly ttl: number | null;
  /** The label that the token was created with, or `null`. */
  readonly label: string | null;
  /** The creation time as Unix time in milliseconds, or `null` if the token was created before cluster version 5. */
  readonly createdAt: number | null;
  /**
   * The last recorded use as Unix time in milliseconds, which can be ten minutes before the last use. `null` if none has been recorded;
   * if `createdAt` is `null` too, the token may have been used before cluster version 5.
   */
  readonly lastUsedAt: number | null;
}

export interface UserInfo {
  readonly name: string;
  readonly roles: readonly string[];
  readonly hasPassword: boolean;
  /** Present for a user with the ACL rule `nopass`. */
  readonly acceptsAnyPassword?: true;
  /** Present for a user with the ACL rule `off`, who cannot log in. */
  readonly isOff?: true;
  readonly tokens: readonly TokenInfo[];
}

export interface RoleInfo extends Required<Grants> {
  readonly name: string;
  /** Key ranges granted through the etcd API, if any. `setRole` removes them. */
  readonly ranges?: readonly RangeInfo[];
  /** Present if the role has the backup permission. Administrators do not need it. */
  readonly backup?: true;
  /** The Redis commands that the role denies, if any. */
  readonly deny?: readonly string[];
  /** The administrative Redis commands that the role allows, if any. */
  readonly allow?: readonly string[];
  /** The role's ACL rules, if any. */
  readonly rules?: readonly Bytes[];
  /** The Redis commands that the role renames, if any. `setRole` keeps their names. */
  readonly renamed?: readonly string[];
}

/** A permission on the keys from `start` (inclusive) to `end` (exclusive). An `end` of `null` means no upper bound. */
export interface RangeInfo {
  readonly right: 'read' | 'write' | 'both';
  readonly start: Bytes;
  readonly end: Bytes | null;
}

export interface UnnamedClients {
  readonly address: string;
  /** The number of connections since the server started. */
  readonly connections: number;
}

export interface AccessInfo {
  /** Whether authentication is required. */
  readonly isOn: boolean;
  /** The user that this client is authenticated as, or `null` if it is anonymous. */
  readonly user: string | null;
  readonly users: readonly UserInfo[];
  readonly roles: readonly RoleInfo[];
  /** The clients that connected to the responding server without credentials while authentication was disabled. */
  readonly unnamed: readonly UnnamedClients[];
}

/**
 * Manages users, roles and tokens. Until authentication is enabled, every client that protected mode admits has all permissions,
 * including these calls.
 */
export interface Access {
  /** Lists all users and roles for an administrator, and only their own for other users. */
  list(options?: CallOptions): Promise<AccessInfo>;
  /** Creates a user, or changes an existing user's password or roles. Omitted options stay unchanged. */
  setUser(name: string, options?: UserOptions): Promise<void>;
  /** Removes a user and revokes the user's tokens. */
  removeUser(name: string, options?: CallOptions): Promise<void>;
  /** Creates a role, or replaces all permissions of an existing role. */
  setRole(name: string, grants: RoleOptions): Promise<void>;
  /** Removes a role and revokes it from all users. */
  removeRole(name: string, options?: RoleChangeOptions): Promise<void>;
  /** Creates a token that authenticates as the user, in place of a password. */
  createToken(user: string, options?: TokenOptions): Promise<NewToken>;
  removeToken(id: string, options?: CallOptions): Promise<void>;
  /** Requires all clients to authenticate. The calling client must itself be authenticated as an administrator. */
  enable(options?: CallOptions): Promise<void>;
  /** Disables authentication, giving all permissions to every client that protected mode admits. */
  disable(options?: CallOptions): Promise<void>;
}
