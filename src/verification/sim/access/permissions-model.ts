import type { AccessChange, Grants, PermissionLevel } from '../../../api/access-change.ts';

/** How a client authenticates. */
export type Login =
  | { readonly by: 'certificate'; readonly user: string }
  | { readonly by: 'password'; readonly user: string; readonly password: string }
  | { readonly by: 'token'; readonly user: string; readonly token: string };

interface ModelUser {
  readonly roles: readonly string[];
  readonly password: string | null;
  readonly tokens: ReadonlySet<string>;
}

const NEW_USER: ModelUser = { roles: [], password: null, tokens: new Set() };
const ADMIN: Grants = { read: [], write: [], manage: [''] };
const holding = {
  read: ['read', 'write', 'manage'],
  write: ['write', 'manage'],
  manage: ['manage'],
} as const;

/**
 * A minimal, immutable reference model of users and permissions that servers are checked against. A password
 * is equal to its hash, and the last administrator never loses the admin role.
 */
export class PermissionsModel {
  readonly #isOn: boolean;
  readonly #users: ReadonlyMap<string, ModelUser>;
  readonly #roles: ReadonlyMap<string, Grants>;

  constructor(
    isOn = false,
    users: ReadonlyMap<string, ModelUser> = new Map(),
    roles: ReadonlyMap<string, Grants> = new Map([['admin', ADMIN]]),
  ) {
    this.#isOn = isOn;
    this.#users = users;
    this.#roles = roles;
  }

  /** Whether authentication is enabled. */
  get isOn(): boolean {
    return this.#isOn;
  }

  knows(identity: Login): boolean {
    const user = this.#users.get(identity.user);
    if (user === undefined) return false;
    if (identity.by === 'certificate') return true;
    return identity.by === 'token' ? user.tokens.has(identity.token) : user.password === identity.password;
  }

  may(identity: Login, right: PermissionLevel, key: string): boolean {
    return !this.#isOn || this.#has(identity, right, key);
  }

  /** Only a user who could disable authentication again is allowed to enable it. */
  mayChange(identity: Login, change: AccessChange): boolean {
    const begins = change.action === 'switch' && change.on;
    return begins ? this.#has(identity, 'manage', '') : this.may(identity, 'manage', '');
  }

  #has(identity: Login, right: PermissionLevel, key: string): boolean {
    if (!this.knows(identity)) return false;
    const grants = this.#users.get(identity.user)?.roles.map((role) => this.#roles.get(role)) ?? [];
    return holding[right].some((kind) =>
      grants.some((of) => of?.[kind].some((prefix) => key.startsWith(prefix))),
    );
  }

  after(change: AccessChange): PermissionsModel {
    const users = new Map(this.#users);
    const roles = new Map(this.#roles);
    let isOn = this.#isOn;
    switch (change.action) {
      case 'set-user': {
        const user = users.get(change.user) ?? NEW_USER;
        if (change.roles?.some((role) => !roles.has(role)) === true) break;
        const password = change.password === undefined ? user.password : (change.password?.hash ?? null);
        users.set(change.user, { ...user, roles: change.roles ?? user.roles, password });
        break;
      }
      case 'remove-user':
        users.delete(change.user);
        break;
      case 'set-role':
        roles.set(change.role, change.grants);
        break;
      case 'remove-role':
        roles.delete(change.role);
        for (const [name, user] of users)
          users.set(name, { ...user, roles: user.roles.filter((role) => role !== change.role) });
        break;
      case 'add-token': {
        const user = users.get(change.user);
        const isTaken = [...users.values()].some(({ tokens }) => tokens.has(change.token));
        if (user !== undefined && !isTaken)
          users.set(change.user, { ...user, tokens: new Set([...user.tokens, change.token]) });
        break;
      }
      case 'remove-token':
        for (const [name, user] of users)
          users.set(name, { ...user, tokens: new Set([...user.tokens].filter((id) => id !== change.token)) });
        break;
      case 'switch':
        isOn = change.on;
        break;
      case 'set-quota':
      case 'remove-quota':
      case 'set-settings':
      case 'set-alarm':
        return this;
    }
    return new PermissionsModel(isOn, users, roles);
  }
}
