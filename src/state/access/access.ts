import { decodeUtf8 } from '../../base/byte-strings.ts';
import { KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import type { PasswordHash } from '../../common/password-hash.ts';
import type { SavedState, StateKey, StateStorage } from '../../storage/store/store.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import type { OpStatus } from '../../api/replies.ts';
import type { StateHash } from '../format/state-hash.ts';
import { isAccessName, ruleRoleOf, type UserChange, type Grants } from '../../api/access-change.ts';
import { NO_PERMISSIONS, Permissions, type RedisFacts } from './permissions.ts';

export interface Token {
  /** The SHA-256 hash of the token's secret, in base64. */
  readonly hash: string;
  /** The log time at which the token expires, or 0 for never. */
  readonly endsAtMs: number;
  /** Marks a login token, which is revoked when the user's password changes. */
  readonly isLogin?: true;
  readonly label?: string;
  /** The cluster's wall-clock time. Absent if the token was created before release 5, so that its earlier uses are unknown. */
  readonly createdAtMs?: number;
  /** The cluster's wall-clock time at the last use that a server has reported. */
  readonly usedAtMs?: number;
}

export interface User {
  /** Never reused: a user recreated under the same name gets a new id. */
  readonly id: number;
  readonly roles: readonly string[];
  readonly password: PasswordHash | null;
  readonly tokens: Readonly<Record<string, Token>>;
  /** A disabled user cannot log in. */
  readonly isOff?: true;
}

export interface AccessSettings {
  readonly on: boolean;
  /** Incremented by every change to users, roles or settings. */
  readonly version: number;
  readonly lastUser: number;
}

/** The built-in role. It has all permissions and cannot be changed. */
export const ADMIN = 'admin';
export const ADMIN_GRANTS: Grants = { read: [], write: [], manage: [''] };

/** While this role exists, a secure cluster serves only its administrators, and they cannot write keys. A full restore removes it. */
export const AWAITING_RESTORE = 'awaiting-restore';

export const SETTINGS_KEY: StateKey = `${namespaces.machine}access`;
/** The first user id. Lower ids are reserved for the servers. */
const FIRST_ID = 16;
const initial: AccessSettings = { on: false, version: 0, lastUser: FIRST_ID - 1 };

/** Users, roles and tokens. All are kept in memory, and each user and role is written through to one storage entry. */
export class Access {
  readonly #storage: StateStorage;
  readonly #hash: StateHash;
  readonly #tokenTimeMs: (stampMs: number) => number | null;
  readonly #redis: RedisFacts;
  #onChange = (): void => undefined;
  readonly #users = new Map<string, User>();
  readonly #roles = new Map<string, Grants>();
  /** Maps each token id to its user's name. */
  readonly #tokens = new Map<string, string>();
  /** Whether authentication is required. */
  isOn = initial.on;
  /** Incremented by every change. Permissions stay the same for as long as the version does. */
  version = initial.version;
  #lastUser = initial.lastUser;
  /** Caches the permissions of each user until the next change. */
  readonly #permissions = new Map<string, Permissions>();
  /** The log time of the next token expiry, Infinity if there is none, or undefined if it must be recomputed. */
  #nextMs: number | undefined = undefined;

  /** `tokenTimeMs` converts a log time to the wall-clock time that tokens store, or returns null if they store none. */
  constructor(
    storage: StateStorage,
    hash: StateHash,
    redis: RedisFacts,
    tokenTimeMs: (stampMs: number) => number | null,
  ) {
    this.#redis = redis;
    this.#tokenTimeMs = tokenTimeMs;
    this.#storage = storage;
    this.#hash = hash;
  }

  get users(): ReadonlyMap<string, User> {
    return this.#users;
  }

  /** All roles except the built-in `admin`. */
  get roles(): ReadonlyMap<string, Grants> {
    return this.#roles;
  }

  /** Returns the name of the user who owns the token. */
  ownerOf(token: string): string | undefined {
    return this.#tokens.get(token);
  }

  permissionsOf(user: string): Permissions {
    const known = this.#permissions.get(user);
    if (known !== undefined) return known;
    const entry = this.#users.get(user);
    if (entry === undefined) return NO_PERMISSIONS;
    const permissions = new Permissions(
      entry.roles.flatMap((role) => this.#grantsOf(role) ?? []),
      this.#redis,
    );
    this.#permissions.set(user, permissions);
    return permissions;
  }

  /** Sets the function that is called when permissions may have changed, in the middle of applying an entry. */
  observe(onChange: () => void): void {
    this.#onChange = onChange;
  }

  load(): void {
    this.#users.clear();
    this.#roles.clear();
    this.#tokens.clear();
    this.#permissions.clear();
    this.#nextMs = undefined;
    const settings = this.#storage.get(SETTINGS_KEY);
    const { on, version, lastUser } = settings === undefined ? initial : (parse(settings) as AccessSettings);
    this.isOn = on;
    this.version = version;
    this.#lastUser = lastUser;
    for (const [key, bytes] of this.#storage.range(prefixRange(namespaces.user))) {
      const user = parse(bytes) as User;
      this.#users.set(nameOf(key), user);
      for (const token of Object.keys(user.tokens)) this.#tokens.set(token, nameOf(key));
    }
    for (const [key, bytes] of this.#storage.range(prefixRange(namespaces.role))) {
      this.#roles.set(nameOf(key), parse(bytes) as Grants);
    }
    this.#onChange();
  }

  /** True if the cluster has no users and no custom roles. */
  get isEmpty(): boolean {
    return this.#users.size + this.#roles.size === 0;
  }

  /**
   * Restores a user or a role from its stored form in a backup. Settings take effect only at the end: see
   * `restored`. `shiftMs` converts the backup's log times to this cluster's.
   */
  restore(key: StateKey, bytes: Uint8Array, shiftMs: number): void {
    if (key.startsWith(namespaces.role)) return this.#putRole(nameOf(key), parse(bytes) as Grants);
    const user = parse(bytes) as User;
    const tokens = Object.entries(user.tokens).map(([id, token]) => {
      const { endsAtMs } = token;
      return [id, endsAtMs === 0 ? token : { ...token, endsAtMs: Math.max(1, endsAtMs + shiftMs) }];
    });
    this.#putUser(nameOf(key), { ...user, tokens: Object.fromEntries(tokens) as User['tokens'] });
  }

  /** Applies the backup's settings, once all its users and roles have been restored. */
  restored({ on, lastUser }: AccessSettings): void {
    this.isOn = on && this.#hasManager({});
    this.#lastUser = Math.max(lastUser, this.#lastUser);
    this.#changed();
  }

  /** Removes all users and roles. */
  clear(): void {
    for (const name of [...this.#users.keys()]) this.#putUser(name, undefined);
    for (const name of [...this.#roles.keys()]) this.#putRole(name, undefined);
    this.#changed();
  }

  /**
   * Returns `not-applied` if the change would leave no user who can manage users, or would modify the
   * built-in role. Returns `version-mismatch` if the change was made for another version of users and roles.
   */
  change(change: UserChange, stampMs: number): OpStatus {
    if (change.version !== undefined && change.version !== this.version) return 'version-mismatch';
    const status = this.#change(change, stampMs);
    if (status === 'ok') this.#changed();
    return status;
  }

  /** Records the use of tokens, and ignores those that no longer exist. No permission changes, so the version stays. */
  noteUse(ids: readonly string[], stampMs: number): void {
    const usedAtMs = this.#tokenTimeMs(stampMs);
    if (usedAtMs === null) return;
    for (const id of ids) {
      const name = this.#tokens.get(id);
      if (name === undefined) continue;
      const user = this.#users.get(name) as User;
      const token = { ...(user.tokens[id] as Token), usedAtMs };
      this.#putUser(name, { ...user, tokens: { ...user.tokens, [id]: token } });
    }
  }

  /** The log time at which the next token expires, or null. */
  nextMs(): number | null {
    this.#nextMs ??= Math.min(...[...this.#users.values()].map(nextEndMs));
    return this.#nextMs === Infinity ? null : this.#nextMs;
  }

  /** Removes the tokens that have expired. */
  expireDue(stampMs: number): void {
    if ((this.nextMs() ?? Infinity) > stampMs) return;
    for (const [name, user] of this.#users) {
      if (nextEndMs(user) > stampMs) continue;
      const left = Object.entries(user.tokens).filter(
        ([, { endsAtMs }]) => endsAtMs === 0 || endsAtMs > stampMs,
      );
      this.#putUser(name, { ...user, tokens: Object.fromEntries(left) });
    }
    this.#changed();
  }

  #change(change: UserChange, stampMs: number): OpStatus {
    switch (change.action) {
      case 'set-user':
        return this.#setUser(change);
      case 'remove-user':
        if (!this.#users.has(change.user)) return 'not-found';
        if (this.#locksOut({ user: change.user, roles: [] })) return 'not-applied';
        this.#putUser(change.user, undefined);
        return 'ok';
      case 'set-role':
        return this.#setRole(change);
      case 'remove-role':
        if (change.role === ADMIN) return 'not-applied';
        if (!this.#roles.has(change.role)) return 'not-found';
        if (this.#locksOut({ role: change.role })) return 'not-applied';
        this.#removeRole(change.role);
        return 'ok';
      case 'add-token':
        return this.#addToken(change, stampMs);
      case 'remove-token':
        return this.#removeToken(change.token);
      case 'switch':
        if (change.on && !this.#hasManager({})) return 'not-applied';
        this.isOn = change.on;
        return 'ok';
    }
  }

  #setUser(change: Extract<UserChange, { action: 'set-user' }>): OpStatus {
    const { user: name, when, roles, password, rules } = change;
    const old = this.#users.get(name);
    if (when === 'absent' && old !== undefined) return 'exists';
    if (when === 'present' && old === undefined) return 'not-found';
    const own = rules && { role: ruleRoleOf(name), grants: { read: [], write: [], manage: [], rules } };
    if (own !== undefined && !isAccessName(own.role)) return 'not-applied';
    if (roles?.some((role) => role !== own?.role && this.#grantsOf(role) === undefined) === true)
      return 'not-found';
    if (old === undefined && this.#users.size >= limits.usersMax) return 'too-large';
    if (own !== undefined && !this.#hasCapacityFor(own.role)) return 'too-large';
    const isOff = change.isOff ?? old?.isOff ?? false;
    const user: User = {
      id: old?.id ?? this.#lastUser + 1,
      roles: roles ?? old?.roles ?? [],
      password: password === undefined ? (old?.password ?? null) : password,
      tokens: password === undefined ? (old?.tokens ?? {}) : withoutLogins(old),
      ...(isOff && { isOff }),
    };
    if (this.#locksOut({ user: name, roles: isOff ? [] : user.roles, ...own })) return 'not-applied';
    if (own !== undefined) this.#putRole(own.role, own.grants);
    this.#putUser(name, user);
    if (old === undefined) this.#lastUser = user.id;
    return 'ok';
  }

  #setRole({ role, grants }: Extract<UserChange, { action: 'set-role' }>): OpStatus {
    if (role === ADMIN) return 'not-applied';
    if (!this.#hasCapacityFor(role)) return 'too-large';
    if (this.#locksOut({ role, grants })) return 'not-applied';
    const rename = grants.rename ?? this.#roles.get(role)?.rename;
    this.#putRole(role, rename === undefined ? grants : { ...grants, rename });
    return 'ok';
  }

  #hasCapacityFor(role: string): boolean {
    return this.#roles.has(role) || this.#roles.size < limits.rolesMax;
  }

  #addToken(
    { user: name, token, hash, ttlMs, isLogin, label }: Extract<UserChange, { action: 'add-token' }>,
    stampMs: number,
  ): OpStatus {
    const user = this.#users.get(name);
    if (user === undefined) return 'not-found';
    if (this.#tokens.has(token)) return 'exists';
    if (Object.keys(user.tokens).length >= limits.userTokensMax) return 'too-large';
    const endsAtMs = ttlMs === 0 ? 0 : Math.min(stampMs + ttlMs, Number.MAX_SAFE_INTEGER);
    const createdAtMs = this.#tokenTimeMs(stampMs);
    const added: Token = {
      hash,
      endsAtMs,
      ...(isLogin === true && { isLogin }),
      ...(label !== undefined && { label }),
      ...(createdAtMs !== null && { createdAtMs }),
      // The login that creates a token is its first use.
      ...(createdAtMs !== null && isLogin === true && { usedAtMs: createdAtMs }),
    };
    this.#putUser(name, { ...user, tokens: { ...user.tokens, [token]: added } });
    return 'ok';
  }

  #removeToken(token: string): OpStatus {
    const name = this.#tokens.get(token) ?? '';
    const user = this.#users.get(name);
    if (user === undefined) return 'not-found';
    const { [token]: _gone, ...tokens } = user.tokens;
    this.#putUser(name, { ...user, tokens });
    return 'ok';
  }

  #removeRole(role: string): void {
    this.#putRole(role, undefined);
    for (const [name, user] of this.#users) {
      if (!user.roles.includes(role)) continue;
      this.#putUser(name, { ...user, roles: user.roles.filter((other) => other !== role) });
    }
  }

  /** True if authentication is required and this change would leave no user who can manage users. */
  #locksOut(change: Changed): boolean {
    return this.isOn && !this.#hasManager(change);
  }

  /** True if some user who is not disabled has full management permission after this change. */
  #hasManager(change: Changed): boolean {
    const grantsOf = (role: string): Grants | undefined =>
      role === change.role ? change.grants : this.#grantsOf(role);
    const manages = (roles: readonly string[]): boolean =>
      roles.some((role) => grantsOf(role)?.manage.includes('') === true);
    if (change.roles !== undefined && manages(change.roles)) return true;
    for (const [name, { roles, isOff }] of this.#users)
      if (name !== change.user && isOff !== true && manages(roles)) return true;
    return false;
  }

  #grantsOf(role: string): Grants | undefined {
    return role === ADMIN ? ADMIN_GRANTS : this.#roles.get(role);
  }

  #changed(): void {
    this.#permissions.clear();
    this.#nextMs = undefined;
    this.version++;
    const settings: AccessSettings = { on: this.isOn, version: this.version, lastUser: this.#lastUser };
    this.#put(SETTINGS_KEY, settings);
    this.#onChange();
  }

  #putUser(name: string, user: User | undefined): void {
    for (const token of Object.keys(this.#users.get(name)?.tokens ?? {})) this.#tokens.delete(token);
    for (const token of Object.keys(user?.tokens ?? {})) this.#tokens.set(token, name);
    if (user === undefined) this.#users.delete(name);
    else this.#users.set(name, user);
    this.#put(keyOf(namespaces.user, name), user);
  }

  #putRole(name: string, grants: Grants | undefined): void {
    if (grants === undefined) this.#roles.delete(name);
    else this.#roles.set(name, grants);
    this.#put(keyOf(namespaces.role, name), grants);
  }

  #put(key: StateKey, value: object | undefined): void {
    this.#hash.replaceEntry(this.#storage, key, value && Buffer.from(JSON.stringify(value), 'utf8'));
  }
}

/** The read-only view of `Access` for code outside the state machine. */
export type AccessView = Readonly<
  Pick<Access, 'isOn' | 'version' | 'users' | 'roles' | 'ownerOf' | 'permissionsOf' | 'observe'>
>;

/** A proposed change: new roles for a user, or new grants for a role (none if the role is removed). */
interface Changed {
  readonly user?: string;
  readonly roles?: readonly string[];
  readonly role?: string;
  readonly grants?: Grants;
}

/** Returns the user's tokens except the login tokens. */
const withoutLogins = (user: User | undefined): User['tokens'] =>
  Object.fromEntries(Object.entries(user?.tokens ?? {}).filter(([, { isLogin }]) => isLogin !== true));

/** The log time at which the user's first token expires, or Infinity. */
const nextEndMs = ({ tokens }: User): number =>
  Math.min(...Object.values(tokens).map(({ endsAtMs }) => (endsAtMs === 0 ? Infinity : endsAtMs)));

/** Yields all storage entries for users, roles and access settings. */
export function* accessEntries(storage: SavedState): IterableIterator<[StateKey, Uint8Array]> {
  yield* storage.range(prefixRange(namespaces.user));
  yield* storage.range(prefixRange(namespaces.role));
  const settings = storage.get(SETTINGS_KEY);
  if (settings !== undefined) yield [SETTINGS_KEY, settings];
}

const keyOf = (namespace: StateKey, name: string): StateKey =>
  namespace + Buffer.from(name, 'utf8').toString('latin1');

const nameOf = (key: StateKey): string => decodeUtf8(key.slice(1));

function parse(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(bytes).toString('utf8'));
  } catch (cause) {
    const message = 'the stored users and roles are damaged: rebuild this server from the others';
    throw new KvraftError('STORE_DAMAGED', message, { cause });
  }
}
