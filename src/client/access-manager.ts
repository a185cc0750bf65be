import { hasCode, invalid } from '../common/errors.ts';
import { hashPassword } from '../common/password-hash.ts';
import { makeToken } from '../common/token.ts';
import { parseReply, type AccessPage } from '../api/rpc/rpc-replies.ts';
import type { OpStatus } from '../api/replies.ts';
import { excessOf, type UserChange, type AccessChange } from '../api/rpc/rpc-requests.ts';
import {
  accessFailure,
  checkedCommand,
  checkedLabel,
  checkedName,
  checkedPassword,
  checkedRole,
  checkedRule,
  checkedTokenId,
  checkedQuota,
} from '../api/wire/access-changes.ts';
import { settingFault, settingNamed, SETTINGS } from '../api/settings.ts';
import type { SettingInfo, Settings } from './settings.ts';
import { convertRole, evictionOf, tokenDetails, type Grants } from '../api/wire/access-page.ts';
import type {
  Access,
  AccessInfo,
  NewToken,
  RoleChangeOptions,
  RoleInfo,
  RoleOptions,
  TokenOptions,
  UserInfo,
  UserOptions,
} from './access.ts';
import { bytesText, checkOptions, shownBytes, ttlMs } from './input.ts';
import { optionNames } from './option-names.ts';
import type { Bytes, CallOptions } from './options.ts';
import type { QuotaInfo, QuotaOptions, Quotas } from './quotas.ts';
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
    await this.change(change, options);
  }

  async removeUser(name: string, options: CallOptions = {}): Promise<void> {
    checkOptions(options, optionNames.call);
    await this.change({ action: 'remove-user', user: checkedName(name, 'user') }, options);
  }

  async setRole(name: string, options: RoleOptions): Promise<void> {
    checkOptions(options, optionNames.role);
    const change = { action: 'set-role', role: checkedRole(name), grants: grantsOf(options) } as const;
    await this.change(change, options);
  }

  async removeRole(name: string, options: RoleChangeOptions = {}): Promise<void> {
    checkOptions(options, optionNames.roleChange);
    await this.change({ action: 'remove-role', role: checkedRole(name) }, options);
  }

  async createToken(user: string, options: TokenOptions = {}): Promise<NewToken> {
    checkOptions(options, optionNames.token);
    const { id, hash, text } = makeToken();
    await this.addToken(user, { id, hash }, options);
    return { id, token: text };
  }

  /** Adds a token of which only the hash is known. This is not part of the public interface. */
  async addToken(
    user: string,
    { id, hash }: { readonly id: string; readonly hash: string },
    options: TokenOptions = {},
  ): Promise<void> {
    const change = { user: checkedName(user, 'user'), token: id, hash, ttlMs: ttlMs(options.ttl) };
    const label = options.label === undefined ? {} : { label: checkedLabel(options.label) };
    await this.change({ action: 'add-token', ...change, ...label }, options);
  }

  async removeToken(id: string, options: CallOptions = {}): Promise<void> {
    checkOptions(options, optionNames.call);
    await this.change({ action: 'remove-token', token: checkedTokenId(id) }, options);
  }

  async enable(options: CallOptions = {}): Promise<void> {
    checkOptions(options, optionNames.call);
    await this.change({ action: 'switch', on: true }, options);
  }

  async disable(options: CallOptions = {}): Promise<void> {
    checkOptions(options, optionNames.call);
    await this.change({ action: 'switch', on: false }, options);
  }

  /** Sends a change in its stored form. This is not part of the public interface. */
  async change(change: UserChange, options: RoleChangeOptions = {}): Promise<void> {
    const { liftRestrictions = false } = options;
    if (typeof liftRestrictions !== 'boolean') throw invalid('liftRestrictions must be true or false');
    if (!liftRestrictions) return changeAccess(this.#sender, change, options);
    const status = await statusOf(this.#sender, { ...change, liftRestrictions }, options);
    const failure = accessFailure(change, status);
    if (failure === null) return;
    if (status !== 'not-applied') throw failure;
    // A server before release 7 cannot decode the option, and does not need it. A newer one refuses the change again.
    await changeAccess(this.#sender, change, options).catch((error: unknown) => {
      throw hasCode(error, 'INVALID_ARGUMENT') ? failure : error;
    });
  }
}

function listOf<T>(list: readonly T[], what: string): readonly T[] {
  if (Array.isArray(list)) return list as readonly T[];
  throw invalid(`${what} must be an array`);
}

function grantsOf({
  read = [],
  write = [],
  manage = [],
  backup = false,
  deny = [],
  allow = [],
  rules = [],
}: RoleOptions): Grants {
  if (typeof backup !== 'boolean') throw invalid('backup must be true or false');
  const prefixes = (given: readonly Bytes[], what: string): string[] =>
    listOf(given, what).map((prefix) => bytesText(prefix, 'a prefix'));
  const denied = new Set(listOf(deny, 'deny').map(checkedCommand));
  const allowed = new Set(listOf(allow, 'allow').map(checkedCommand));
  return {
    read: prefixes(read, 'read'),
    write: prefixes(write, 'write'),
    manage: prefixes(manage, 'manage'),
    ...(backup && { backup }),
    ...(denied.size > 0 && { deny: [...denied] }),
    ...(allowed.size > 0 && { allow: [...allowed] }),
    ...(listOf(rules, 'rules').length > 0 && {
      rules: rules.map((rule) => checkedRule(bytesText(rule, 'a rule'))),
    }),
  };
}

const userOf = ({ tokens, ...user }: AccessPage['users'][number]): UserInfo => ({
  ...user,
  tokens: tokens.map((token) => ({
    id: token.id,
    ttl: token.ttlMs === 0 ? null : token.ttlMs,
    ...tokenDetails(token),
  })),
});

const roleOf = (role: AccessPage['roles'][number]): RoleInfo => convertRole(role, shownBytes);

/** Sends a change to users, roles or quotas, and throws if it is rejected. */
async function changeAccess(sender: Sender, change: AccessChange, options: CallOptions): Promise<void> {
  const failure = accessFailure(change, await statusOf(sender, change, options));
  if (failure !== null) throw failure;
}

async function statusOf(
  sender: Sender,
  change: AccessChange,
  { signal, timeout }: CallOptions,
): Promise<OpStatus> {
  const excess = excessOf(change);
  if (excess !== null) throw excess;
  // The operation is encoded later: copy the caller's arrays now.
  const op = { op: 'access', change: structuredClone(change) } as const;
  const { status } = await sender.perform(op, {
    ...(signal !== undefined && { signal }),
    ...(timeout !== undefined && { timeout }),
  });
  return status;
}

/** Lists users, roles and quotas, page by page. */
export async function* accessPages(sender: Sender, options: CallOptions): AsyncGenerator<AccessPage, void> {
  for (let after: string | null = ''; after !== null;) {
    const page = await pageFrom(sender, after, options);
    yield page;
    after = page.next;
  }
}

const pageFrom = (sender: Sender, after: string, options: CallOptions): Promise<AccessPage> =>
  sender.ask({ type: 'access', after }, parseReply.access, options);

const LIMITS = ['keys', 'bytes', 'requests'] as const;

/** Implements `client.quotas`. */
export class QuotaManager implements Quotas {
  readonly #sender: Sender;

  constructor(sender: Sender) {
    this.#sender = sender;
  }

  async list(options: CallOptions = {}): Promise<QuotaInfo[]> {
    checkOptions(options, optionNames.call);
    const quotas: QuotaInfo[] = [];
    for await (const page of accessPages(this.#sender, options)) quotas.push(...page.quotas.map(infoOf));
    return quotas;
  }

  async set(prefix: Bytes, options: QuotaOptions): Promise<void> {
    checkOptions(options, optionNames.quota);
    for (const what of LIMITS) {
      const limit = options[what];
      if (limit !== undefined && (!Number.isSafeInteger(limit) || limit < 0))
        throw invalid(`${what} must be a non-negative integer`);
    }
    const limits = checkedQuota(options);
    const change = { action: 'set-quota', prefix: prefixOf(prefix), ...limits } as const;
    await changeAccess(this.#sender, change, options);
  }

  async remove(prefix: Bytes, options: CallOptions = {}): Promise<void> {
    checkOptions(options, optionNames.call);
    await changeAccess(this.#sender, { action: 'remove-quota', prefix: prefixOf(prefix) }, options);
  }
}

/** Implements `client.settings`. */
export class SettingsManager implements Settings {
  readonly #sender: Sender;

  constructor(sender: Sender) {
    this.#sender = sender;
  }

  async list(options: CallOptions = {}): Promise<SettingInfo[]> {
    checkOptions(options, optionNames.call);
    const {
      settings,
      settingSources,
      requestMemoryBytes: safeMax,
    } = await pageFrom(this.#sender, '', options);
    return Object.entries(SETTINGS).flatMap(([name, { default: byDefault, unit, description }]) => {
      const value = settings[name];
      if (value === undefined) return [];
      const source = settingSources[name] ?? 'default';
      const info = { name, value, source, default: byDefault, unit, description };
      return name === 'redisRequestMemoryBytesMax' && safeMax !== undefined ? { ...info, safeMax } : info;
    });
  }

  set(name: string, value: number, options: CallOptions = {}): Promise<void> {
    return this.#change(name, typeof value === 'number' ? value : NaN, options);
  }

  reset(name: string, options: CallOptions = {}): Promise<void> {
    return this.#change(name, null, options);
  }

  async #change(given: string, value: number | null, options: CallOptions): Promise<void> {
    checkOptions(options, optionNames.call);
    if (typeof given !== 'string') throw invalid('the name of a setting must be a string');
    const name = settingNamed(given) ?? given;
    const fault = settingFault(name, value);
    if (fault !== null) throw invalid(fault);
    await changeAccess(this.#sender, { action: 'set-settings', settings: { [name]: value } }, options);
  }
}

const prefixOf = (prefix: Bytes): string => bytesText(prefix, 'a prefix');

function infoOf(quota: AccessPage['quotas'][number]): QuotaInfo {
  const { prefix, limits, used, isCounted } = quota;
  const eviction = evictionOf(quota);
  return {
    prefix: shownBytes(prefix),
    keys: { used: used.keys, max: limits.keys ?? null },
    bytes: { used: used.bytes, max: limits.bytes ?? null },
    requests: limits.requests ?? null,
    isCounted,
    ...(eviction && { eviction }),
    ...(limits.history === false && { history: false }),
  };
}
