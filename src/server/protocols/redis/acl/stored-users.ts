/**
 * Converts between Redis's users and kvraft's. Such a user has one role with its rules (`ruleRoleOf`). Its passwords are the scrypt
 * hashes of their digests, with one salt.
 */
import { randomBytes } from 'node:crypto';
import {
  excessOf,
  isAccessName,
  isCommandRule,
  ruleRoleOf,
  type UserChange,
} from '../../../../api/access-change.ts';
import { checkedName } from '../../../../api/wire/access-changes.ts';
import { invalid } from '../../../../common/errors.ts';
import { limits } from '../../../../common/limits.ts';
import {
  COST,
  hashesOf,
  identityOf,
  isRedisPassword,
  passwordSetOf,
  SALT_BYTES,
  type PasswordHash,
} from '../../../../common/password-hash.ts';
import { ADMIN, type AccessView } from '../../../../state/access/access.ts';
import { Permissions } from '../../../../state/access/permissions.ts';
import { allDescriptions } from '../../../../state/redis/descriptions.ts';
import { DEFAULT_DATABASES } from '../../../../api/redis/request.ts';
import type { AclUser } from './acl-user.ts';
import { applyRules } from './rules.ts';

/** Marks the other roles that a `redis.conf` defines, and through them its users. */
export const CONFIGURED_ROLE_PREFIX = 'redis.conf/';

/** All of Redis's users have this role if the configuration renames or removes commands. */
export const RENAMING_ROLE = `${CONFIGURED_ROLE_PREFIX}rename-command`;

/** What some rules grant by themselves. */
export const permissionsOf = (rules: readonly string[]): Permissions =>
  new Permissions([{ read: [], write: [], manage: [], rules }], {
    databases: () => DEFAULT_DATABASES,
    describe: (command) => allDescriptions().get(command),
  });

/** Whether the user has all data, and could give itself any command in Redis. */
const isUnrestricted = ({ rules }: AclUser): boolean =>
  rules.includes('~*') && rules.includes('&*') && permissionsOf(rules).grants('acl|setuser');

/** Throws unless kvraft can store the user. */
export function checkUser(name: string, { passwords, rules }: AclUser): void {
  if (!isAccessName(ruleRoleOf(checkedName(name, 'user'))))
    throw invalid(
      `the name of a user can have at most ${limits.nameCharsMax - ruleRoleOf('').length} characters`,
    );
  if (passwords.length > limits.userPasswordsMax)
    throw invalid(`a user can have at most ${limits.userPasswordsMax} passwords`);
  const excess = excessOf({ action: 'set-user', user: name, rules });
  if (excess !== null) throw excess;
}

/** Whether ACL SETUSER or a `redis.conf` has created the user. */
export const isDeclared = (access: AccessView, name: string): boolean =>
  access.users
    .get(name)
    ?.roles.some(
      (role) =>
        role.startsWith(CONFIGURED_ROLE_PREFIX) ||
        (role === ruleRoleOf(name) && access.roles.get(role)?.rules !== undefined),
    ) === true;

/** Returns the rules of a role, or null unless they are all that it has and cover the commands. */
export function onlyRulesOf(access: AccessView, role: string): readonly string[] | null {
  const { read = [], write = [], manage = [], rules = [], ...others } = access.roles.get(role) ?? {};
  const hasOthers = read.length + write.length + manage.length + Object.keys(others).length > 0;
  return hasOthers || !rules.some(isCommandRule) ? null : rules;
}

/** Returns a user with the hashes of its passwords, or null if it does not exist or rules cannot describe its roles. */
export function storedUser(access: AccessView, name: string): AclUser | null {
  const user = access.users.get(name);
  const own = ruleRoleOf(name);
  const rules = onlyRulesOf(access, own);
  if (user === undefined || rules === null || !user.roles.includes(own)) return null;
  if (user.roles.some((role) => role !== own && role !== ADMIN && role !== RENAMING_ROLE)) return null;
  const { isOff = false, password } = user;
  const stored = {
    isOn: !isOff,
    acceptsAnyPassword: password?.input === 'none',
    passwords: hashesOf(password),
    rules,
  };
  // The role can have been edited into another order.
  return applyRules(stored, [], { grantsChannels: false });
}

/** Whether rules can add passwords to a stored one. They cannot after `kvraft user password`. */
export const isPasswordSet = (password: PasswordHash): boolean =>
  isRedisPassword(password) && String(password.cost) === String(COST);

/** Returns the scrypt hash of a digest, in base64. */
export type Derive = (digest: string, salt: Buffer) => Promise<string>;

/** Hashes digests with the salt of each user's stored passwords, so that equal passwords get equal hashes. */
export class PasswordSets {
  readonly #access: AccessView;
  readonly #derive: Derive;
  readonly #digests: Map<string, string>;
  readonly #newSalts = new Map<string, string>();
  readonly #derived = new Map<string, string>();

  /** It keeps `digests` up to date (`ConfiguredAcl.digests`), so only one instance can use them at a time. */
  constructor(access: AccessView, derive: Derive, digests = new Map<string, string>()) {
    this.#access = access;
    this.#derive = derive;
    this.#digests = digests;
    if (digests.size === 0) return;
    const stored = new Set([...access.users.values()].flatMap(({ password }) => hashesOf(password)));
    for (const hash of digests.keys()) if (!stored.has(hash)) digests.delete(hash);
  }

  saltOf(name: string): string {
    const password = this.#access.users.get(name)?.password ?? null;
    if (password !== null && isPasswordSet(password)) return password.salt;
    const salt = this.#newSalts.get(name) ?? randomBytes(SALT_BYTES).toString('base64');
    this.#newSalts.set(name, salt);
    return salt;
  }

  /** Maps the digests to their hashes. */
  async hashesFor(name: string, salt: string, digests: Iterable<string>): Promise<Map<string, string>> {
    const password = this.#access.users.get(name)?.password ?? null;
    const stored = password?.salt === salt ? hashesOf(password) : [];
    const hashes = new Map<string, string>();
    for (const digest of digests) {
      const hash =
        stored.find((each) => this.#digests.get(each) === digest) ??
        this.#derived.get(salt + digest) ??
        (await this.#derive(digest, Buffer.from(salt, 'base64')));
      this.#derived.set(salt + digest, hash);
      this.#digests.set(hash, digest);
      hashes.set(digest, hash);
    }
    return hashes;
  }
}

/** Says whether an unrestricted user is an administrator afterwards, given whether it is one now. */
export type Promotion = (isAdministrator: boolean) => boolean;

/** The change that stores a user, or null if there is nothing to change. Without a `salt`, the stored password stays. */
export function changeOf(
  access: AccessView,
  name: string,
  wanted: AclUser,
  salt: string | null,
  promotion: Promotion,
): UserChange | null {
  const { isOn, acceptsAnyPassword, passwords, rules } = wanted;
  const old = access.users.get(name);
  const roles = [
    ...(isUnrestricted(wanted) && promotion(old?.roles.includes(ADMIN) === true) ? [ADMIN] : []),
    ...(access.roles.has(RENAMING_ROLE) ? [RENAMING_ROLE] : []),
    ruleRoleOf(name),
  ];
  const password = salt === null ? null : passwordSetOf(salt, acceptsAnyPassword ? 'any' : passwords);
  // Setting the same passwords again would end the user's logins to the console.
  const keepsPassword = password === null || identityOf(password) === identityOf(old?.password ?? null);
  const isCurrent =
    keepsPassword &&
    JSON.stringify([old?.roles, old?.isOff !== true, onlyRulesOf(access, ruleRoleOf(name))]) ===
      JSON.stringify([roles, isOn, rules]);
  if (isCurrent) return null;
  return { action: 'set-user', user: name, roles, isOff: !isOn, rules, ...(!keepsPassword && { password }) };
}

/** The changes that remove these users. A user's role stays if another user has it, because its rules can restrict that one. */
export function removalsOf(access: AccessView, names: ReadonlySet<string>): UserChange[] {
  const kept = new Set([...access.users].flatMap(([name, { roles }]) => (names.has(name) ? [] : roles)));
  const roles = Array.from(names, ruleRoleOf).filter((role) => access.roles.has(role) && !kept.has(role));
  return [
    ...Array.from(names, (user) => ({ action: 'remove-user', user }) as const),
    ...roles.map((role) => ({ action: 'remove-role', role }) as const),
  ];
}

/** The changes that replace all declared users by these, whose passwords are digests. */
export async function replacementsOf(
  access: AccessView,
  users: ReadonlyMap<string, AclUser>,
  sets: PasswordSets,
  promotion: Promotion,
): Promise<UserChange[]> {
  const hashed: (readonly [name: string, user: AclUser, salt: string])[] = [];
  for (const [name, user] of users) {
    const salt = sets.saltOf(name);
    const hashes = await sets.hashesFor(name, salt, user.passwords);
    hashed.push([name, { ...user, passwords: [...hashes.values()] }, salt]);
  }
  const removed = [...access.users.keys()].filter((name) => isDeclared(access, name) && !users.has(name));
  return [
    ...removalsOf(access, new Set(removed)),
    ...hashed.flatMap((each) => changeOf(access, ...each, promotion) ?? []),
  ];
}
