import { KvraftError } from '../base/errors.ts';
import { limits } from '../base/limits.ts';
import { hashPassword } from '../base/password-hash.ts';
import { makeToken } from '../base/token.ts';
import type { AccessPage } from '../protocols/rpc/wire/rpc-replies.ts';
import { isAccessName, type UserChange } from '../protocols/rpc/wire/rpc-requests.ts';
import type { RangeGrant } from '../wire/access-page.ts';
import { accessPages, changeAccess, type Reasons } from './access-requests.ts';
import type {
  Access,
  AccessInfo,
  Grants,
  NewToken,
  RangeInfo,
  RoleInfo,
  RoleOptions,
  TokenOptions,
  UserInfo,
  UserOptions,
} from './access.ts';
import { bytesText, checkOptions, invalid, shownBytes, ttlMs } from './input.ts';
import { optionNames } from './option-names.ts';
import type { Bytes, CallOptions } from './options.ts';
import type { Sender } from './sender.ts';

/** Implements `client.access`: manages users, roles and tokens. */
export class AccessManager implements Access {
  readonly #sender: Sender;

  constructor(sender: Sender) {
    this.#sender = sender;
  }

  async list(options: CallOptions = {}): Promise<AccessInfo> {
    checkOptions(options, optionNames.call);
    const pages: AccessPage[] = [];
    for await (const page of accessPages(this.#sender, options)) pages.push(page);
    const [{ on, user, unnamed }] = pages as [AccessPage];
    return {
      isOn: on,
      user,
      users: pages.flatMap(({ users }) => users.map(userOf)),
      roles: pages.flatMap(({ roles }) => roles.map(roleOf)),
      unnamed: unnamed.map(([address, connections]) => ({ address, connections })),
    };
  }

  async setUser(name: string, options: UserOptions = {}): Promise<void> {
    checkOptions(options, optionNames.user);
    const { password, roles, ifAbsent, ifPresent } = options;
    if (ifAbsent === true && ifPresent === true)
      throw invalid('ifAbsent and ifPresent cannot be used together');
    const change = {
      action: 'set-user',
      user: checkedName(name, 'user'),
      ...((ifAbsent ?? ifPresent) === true && ({ when: ifAbsent === true ? 'absent' : 'present' } as const)),
      ...(roles !== undefined && { roles: listOf(roles, 'roles').map((role) => checkedName(role, 'role')) }),
      ...(password !== undefined && {
        password: password === null ? null : await hashPassword(checkedPassword(password)),
      }),
    } as const;
    const missing = [
      ...(ifPresent === true ? [`unknown user: ${quoted(name)}`] : []),
      ...(roles === undefined
        ? []
        : [`${roles.length === 1 ? 'unknown role' : 'at least one unknown role'}: ${roles.join(', ')}`]),
    ];
    await this.#change(change, options, {
      exists: new KvraftError('EXISTS', `user ${quoted(name)} already exists`),
      'not-found': new KvraftError('NOT_FOUND', missing.join(', or ')),
      'not-applied': lockedOut(),
    });
  }

  async removeUser(name: string, options: CallOptions = {}): Promise<void> {
    checkOptions(options, optionNames.call);
    await this.#change({ action: 'remove-user', user: checkedName(name, 'user') }, options, {
      'not-found': new KvraftError('NOT_FOUND', `unknown user: ${quoted(name)}`),
      'not-applied': lockedOut(),
    });
  }

  async setRole(name: string, options: RoleOptions): Promise<void> {
    checkOptions(options, optionNames.role);
    await this.#change({ action: 'set-role', role: checkedRole(name), grants: grantsOf(options) }, options, {
      'not-applied': lockedOut(),
    });
  }

  async removeRole(name: string, options: CallOptions = {}): Promise<void> {
    checkOptions(options, optionNames.call);
    await this.#change({ action: 'remove-role', role: checkedRole(name) }, options, {
      'not-found': new KvraftError('NOT_FOUND', `unknown role: ${quoted(name)}`),
      'not-applied': lockedOut(),
    });
  }

  async createToken(user: string, options: TokenOptions = {}): Promise<NewToken> {
    checkOptions(options, optionNames.token);
    const { id, hash, text } = makeToken();
    const change = { user: checkedName(user, 'user'), token: id, hash, ttlMs: ttlMs(options.ttl) };
    await this.#change({ action: 'add-token', ...change }, options, {
      'not-found': new KvraftError('NOT_FOUND', `unknown user: ${quoted(user)}`),
    });
    return { id, token: text };
  }

  async removeToken(id: string, options: CallOptions = {}): Promise<void> {
    checkOptions(options, optionNames.call);
    if (typeof id !== 'string' || !/^[0-9a-z]{1,32}$/.test(id))
      throw invalid('invalid token ID: expected the digits and lowercase letters that `list` returns');
    await this.#change({ action: 'remove-token', token: id }, options, {
      'not-found': new KvraftError('NOT_FOUND', `unknown token: ${quoted(id)}`),
    });
  }

  async enable(options: CallOptions = {}): Promise<void> {
    checkOptions(options, optionNames.call);
    await this.#change({ action: 'switch', on: true }, options, { 'not-applied': lockedOut() });
  }

  async disable(options: CallOptions = {}): Promise<void> {
    checkOptions(options, optionNames.call);
    await this.#change({ action: 'switch', on: false }, options, {});
  }

  #change(change: UserChange, options: CallOptions, reasons: Reasons): Promise<void> {
    return changeAccess(this.#sender, change, options, reasons);
  }
}

const quoted = (name: unknown): string => JSON.stringify(name);

const lockedOut = (): KvraftError =>
  invalid(
    'this change would leave no administrator: first give a user the admin role, or another role that can manage all keys',
  );

function checkedName(name: unknown, what: string): string {
  if (isAccessName(name)) return name;
  throw invalid(
    `invalid ${what} name ${quoted(name)}: use up to ${limits.nameCharsMax} characters, with no colons, control characters, or leading or trailing spaces`,
  );
}

function checkedRole(name: unknown): string {
  if (name === 'admin') throw invalid('the admin role is built in and cannot be changed or removed');
  return checkedName(name, 'role');
}

function checkedPassword(password: unknown): string {
  if (typeof password === 'string' && /^[^\p{Cc}]+$/u.test(password)) return password;
  throw invalid('a password must be a non-empty string without control characters, or null for no password');
}

function listOf<T>(list: readonly T[], what: string): readonly T[] {
  if (Array.isArray(list)) return list as readonly T[];
  throw invalid(`${what} must be an array`);
}

function grantsOf({ read = [], write = [], manage = [] }: Grants) {
  const prefixes = (given: readonly Bytes[], what: string): string[] =>
    listOf(given, what).map((prefix) => bytesText(prefix, 'a prefix'));
  return {
    read: prefixes(read, 'read'),
    write: prefixes(write, 'write'),
    manage: prefixes(manage, 'manage'),
  };
}

const userOf = ({ tokens, ...user }: AccessPage['users'][number]): UserInfo => ({
  ...user,
  tokens: tokens.map(({ id, ttlMs }) => ({ id, ttl: ttlMs === 0 ? null : ttlMs })),
});

const roleOf = ({ name, read, write, manage, ranges }: AccessPage['roles'][number]): RoleInfo => ({
  name,
  read: read.map(shownBytes),
  write: write.map(shownBytes),
  manage: manage.map(shownBytes),
  ...(ranges !== undefined && { ranges: ranges.map(rangeOf) }),
});

const rangeOf = ({ right, start, end }: RangeGrant): RangeInfo => ({
  right,
  start: shownBytes(start),
  end: end === null ? null : shownBytes(end),
});
