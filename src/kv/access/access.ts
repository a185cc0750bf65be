import { KvraftError } from '../../base/errors.ts';
import { limits } from '../../base/limits.ts';
import type { PasswordHash } from '../../base/password-hash.ts';
import type { SavedState, StateKey, StateStorage } from '../../store/store.ts';
import { namespaces, prefixRange } from '../namespaces.ts';
import type { OpStatus } from '../replies.ts';
import type { StateHash } from '../state-hash.ts';
import { type UserChange, type Grants } from './access-change.ts';
import { NO_PERMISSIONS, Permissions } from './permissions.ts';

export interface Token {
  /** SHA-256 of its secret, as base64. */
  readonly hash: string;
  /** Log time; 0: it does not end. */
  readonly endsAtMs: number;
  /** It ends with the user's password. */
  readonly isLogin?: true;
}

export interface User {
  /** Never given to another user: one that is made anew under the same name is somebody else. */
  readonly id: number;
  readonly roles: readonly string[];
  readonly password: PasswordHash | null;
  readonly tokens: Readonly<Record<string, Token>>;
}

export interface AccessSettings {
  readonly on: boolean;
  /** Counts the changes. */
  readonly version: number;
  readonly lastUser: number;
}

/** It is there from the start, may do everything, and cannot be changed. */
export const ADMIN = 'admin';
export const ADMIN_GRANTS: Grants = { read: [], write: [], manage: [''] };

export const SETTINGS_KEY: StateKey = `${namespaces.machine}access`;
/** Of users; below it are those of the servers themselves. */
const FIRST_ID = 16;
const initial: AccessSettings = { on: false, version: 0, lastUser: FIRST_ID - 1 };

/** Users, roles and tokens: all of them in memory, and each user and each role as one entry of the storage, written at once. */
export class Access {
  readonly #storage: StateStorage;
  readonly #hash: StateHash;
  readonly #users = new Map<string, User>();
  readonly #roles = new Map<string, Grants>();
  /** Whose they are. */
  readonly #tokens = new Map<string, string>();
  /** Whether everybody is asked who he is. */
  isOn = initial.on;
  /** Counts the changes: what somebody may do stays the same as long as it does. */
  version = initial.version;
  #lastUser = initial.lastUser;
  /** Of users, as long as nothing changes. */
  readonly #rights = new Map<string, Permissions>();
  /** When the next token ends: log time, or Infinity; undefined where that is to be found out. */
  #nextMs: number | undefined = undefined;

  constructor(storage: StateStorage, hash: StateHash) {
    this.#storage = storage;
    this.#hash = hash;
  }

  get users(): ReadonlyMap<string, User> {
    return this.#users;
  }

  /** Without `admin`, which is always there. */
  get roles(): ReadonlyMap<string, Grants> {
    return this.#roles;
  }

  /** Whose token this is. */
  ownerOf(token: string): string | undefined {
    return this.#tokens.get(token);
  }

  permissionsOf(user: string): Permissions {
    const known = this.#rights.get(user);
    if (known !== undefined) return known;
    const entry = this.#users.get(user);
    if (entry === undefined) return NO_PERMISSIONS;
    const rights = new Permissions(entry.roles.flatMap((role) => this.#grantsOf(role) ?? []));
    this.#rights.set(user, rights);
    return rights;
  }

  load(): void {
    this.#users.clear();
    this.#roles.clear();
    this.#tokens.clear();
    this.#rights.clear();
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
  }

  /** Whether there are users or roles of this cluster's own. */
  get isEmpty(): boolean {
    return this.#users.size + this.#roles.size === 0;
  }

  /**
   * Takes a user, a role or the settings from a backup, as they are stored. The settings count once all are there: see `restored`.
   * Times there are `shiftMs` behind those here.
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

  /** All users and roles of the backup are there, and go by its settings from now on. */
  restored({ on, lastUser }: AccessSettings): void {
    this.isOn = on && this.#hasManager({});
    this.#lastUser = Math.max(lastUser, this.#lastUser);
    this.#changed();
  }

  /** Forgets all users and roles. */
  clear(): void {
    for (const name of [...this.#users.keys()]) this.#putUser(name, undefined);
    for (const name of [...this.#roles.keys()]) this.#putRole(name, undefined);
    this.#changed();
  }

  /**
   * `not-applied`: it would leave nobody who may manage users, or touch the role that is always there. `version-mismatch`: it was made for
   * other users and roles.
   */
  change(change: UserChange, stampMs: number): OpStatus {
    if (change.version !== undefined && change.version !== this.version) return 'version-mismatch';
    const status = this.#change(change, stampMs);
    if (status === 'ok') this.#changed();
    return status;
  }

  /** The log time at which the next token ends, or null. */
  nextMs(): number | null {
    this.#nextMs ??= Math.min(...[...this.#users.values()].map(nextEndMs));
    return this.#nextMs === Infinity ? null : this.#nextMs;
  }

  /** Forgets the tokens that have ended. */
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
        if (change.role === ADMIN) return 'not-applied';
        if (!this.#roles.has(change.role) && this.#roles.size >= limits.rolesMax) return 'too-large';
        if (this.#locksOut({ role: change.role, grants: change.grants })) return 'not-applied';
        this.#putRole(change.role, change.grants);
        return 'ok';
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

  #setUser({ user: name, when, roles, password }: Extract<UserChange, { action: 'set-user' }>): OpStatus {
    const old = this.#users.get(name);
    if (when === 'absent' && old !== undefined) return 'exists';
    if (when === 'present' && old === undefined) return 'not-found';
    if (roles?.some((role) => this.#grantsOf(role) === undefined) === true) return 'not-found';
    if (old === undefined && this.#users.size >= limits.usersMax) return 'too-large';
    const user = {
      id: old?.id ?? this.#lastUser + 1,
      roles: roles ?? old?.roles ?? [],
      password: password === undefined ? (old?.password ?? null) : password,
      tokens: password === undefined ? (old?.tokens ?? {}) : withoutLogins(old),
    };
    if (this.#locksOut({ user: name, roles: user.roles })) return 'not-applied';
    this.#putUser(name, user);
    if (old === undefined) this.#lastUser = user.id;
    return 'ok';
  }

  #addToken(
    { user: name, token, hash, ttlMs, isLogin }: Extract<UserChange, { action: 'add-token' }>,
    stampMs: number,
  ): OpStatus {
    const user = this.#users.get(name);
    if (user === undefined) return 'not-found';
    if (this.#tokens.has(token)) return 'exists';
    if (Object.keys(user.tokens).length >= limits.userTokensMax) return 'too-large';
    const endsAtMs = ttlMs === 0 ? 0 : Math.min(stampMs + ttlMs, Number.MAX_SAFE_INTEGER);
    const added = { hash, endsAtMs, ...(isLogin === true && { isLogin }) };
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

  /** Whether everybody is asked who he is, and with this change nobody could manage users any more. */
  #locksOut(change: Changed): boolean {
    return this.isOn && !this.#hasManager(change);
  }

  /** Whether somebody may manage everything, once this is changed. */
  #hasManager(change: Changed): boolean {
    const grantsOf = (role: string): Grants | undefined =>
      role === change.role ? change.grants : this.#grantsOf(role);
    const manages = (roles: readonly string[]): boolean =>
      roles.some((role) => grantsOf(role)?.manage.includes('') === true);
    if (change.roles !== undefined && manages(change.roles)) return true;
    for (const [name, { roles }] of this.#users) if (name !== change.user && manages(roles)) return true;
    return false;
  }

  #grantsOf(role: string): Grants | undefined {
    return role === ADMIN ? ADMIN_GRANTS : this.#roles.get(role);
  }

  #changed(): void {
    this.#rights.clear();
    this.#nextMs = undefined;
    this.version++;
    const settings: AccessSettings = { on: this.isOn, version: this.version, lastUser: this.#lastUser };
    this.#put(SETTINGS_KEY, settings);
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
    const old = this.#storage.get(key);
    if (old !== undefined) this.#hash.removeEntry(key, old);
    if (value === undefined) {
      this.#storage.delete(key);
      return;
    }
    const bytes = Buffer.from(JSON.stringify(value), 'utf8');
    this.#storage.put(key, bytes);
    this.#hash.addEntry(key, bytes);
  }
}

/** What may be known of it outside of the state machine. */
export type AccessView = Readonly<
  Pick<Access, 'isOn' | 'version' | 'users' | 'roles' | 'ownerOf' | 'permissionsOf'>
>;

/** A user who gets other roles, or a role that gets other grants, or none. */
interface Changed {
  readonly user?: string;
  readonly roles?: readonly string[];
  readonly role?: string;
  readonly grants?: Grants;
}

/** The user's tokens but for those that were given for a password. */
const withoutLogins = (user: User | undefined): User['tokens'] =>
  Object.fromEntries(Object.entries(user?.tokens ?? {}).filter(([, { isLogin }]) => isLogin !== true));

/** When the first of the user's tokens ends: log time, or Infinity. */
const nextEndMs = ({ tokens }: User): number =>
  Math.min(...Object.values(tokens).map(({ endsAtMs }) => (endsAtMs === 0 ? Infinity : endsAtMs)));

/** Everything that is stored of users and roles. */
export function* accessEntries(storage: SavedState): IterableIterator<[StateKey, Uint8Array]> {
  yield* storage.range(prefixRange(namespaces.user));
  yield* storage.range(prefixRange(namespaces.role));
  const settings = storage.get(SETTINGS_KEY);
  if (settings !== undefined) yield [SETTINGS_KEY, settings];
}

const keyOf = (namespace: StateKey, name: string): StateKey =>
  namespace + Buffer.from(name, 'utf8').toString('latin1');

const nameOf = (key: StateKey): string => Buffer.from(key.slice(1), 'latin1').toString('utf8');

function parse(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(bytes).toString('utf8'));
  } catch (cause) {
    const message = 'what is stored of users and roles is damaged: restore this server from the others';
    throw new KvraftError('STORE_DAMAGED', message, { cause });
  }
}
