/**
 * Changes to users, roles, tokens, quotas, alarms and replicated settings, as carried by one log operation. They are encoded as plain ASCII JSON,
 * so that no two decoders can disagree. Keys have one byte per character.
 */
import { assert } from '../base/assert.ts';
import { invalid, KvraftError } from '../common/errors.ts';
import { limits } from '../common/limits.ts';
import type { PasswordHash } from '../common/password-hash.ts';
import { isEvictionPolicy, type EvictionPolicy } from './eviction-policies.ts';
import { isSettingChanges, type SettingChanges } from './settings.ts';
import type { KeyRange } from './transaction.ts';

export type { KeyRange };

/** The key prefixes on which a role grants each permission. An empty prefix matches all keys. */
export interface Grants {
  readonly read: readonly string[];
  /** Includes read permission. */
  readonly write: readonly string[];
  /** Includes read and write permission. On the empty prefix, it also covers users, members and settings. */
  readonly manage: readonly string[];
  /** Grants on key ranges that are not prefixes, as etcd clients can create them. */
  readonly ranges?: readonly RangeGrant[];
  /** Allows taking backups and recording their time. */
  readonly backup?: true;
  /** Redis commands that the role's users cannot run, whatever their other roles allow. See `isCommandName`. */
  readonly deny?: readonly string[];
  /** Administrative Redis commands that the role's users can run as an administrator would, unless a role denies them. */
  readonly allow?: readonly string[];
  /**
   * The role's users must call these Redis commands by other names, on a Redis port and in scripts. The names are lower-case byte strings,
   * and an empty one leaves the command without a name. They serve as secrets, so no listing has them, and a change that omits them
   * keeps them.
   */
  readonly rename?: readonly (readonly [command: string, name: string])[];
  /** Redis's ACL rules for keys, channels and commands, as byte strings. See `isRule`. */
  readonly rules?: readonly string[];
}

/** The user that a Redis client means if it sends only a password, and that a legacy client is without a login. */
export const DEFAULT_USER = 'default';

/** The role that holds the rules of a user of ACL SETUSER or of a `redis.conf`. */
export const ruleRoleOf = (user: string): string => `redis-acl/${user}`;

export interface RangeGrant extends KeyRange {
  /** Unlike a prefix grant, `write` here does not include read permission. */
  readonly right: 'read' | 'write' | 'both';
}

/** If `version` is set, the change applies only while users and roles are at that version. */
interface Versioned {
  readonly version?: number;
}

interface Consent {
  /** Accepts that users gain what a role has withheld from them. The server's policy reads it, and the log never has it. */
  readonly liftRestrictions?: true;
}

export type UserChange = Versioned & Consent & PlainChange;

/** A change that can alter the roles of users. */
export type RoleChange = Extract<
  UserChange,
  { action: 'set-user' | 'remove-user' | 'set-role' | 'remove-role' }
>;

export const isRoleChange = (change: AccessChange | null): change is RoleChange =>
  change !== null && ['set-user', 'remove-user', 'set-role', 'remove-role'].includes(change.action);

export function withoutConsent(change: UserChange): UserChange {
  const { liftRestrictions: _, ...rest } = change;
  return rest;
}

type PlainChange =
  /** Creates a user, or changes the roles or password of an existing one. Omitted fields keep their values. */
  | {
      readonly action: 'set-user';
      readonly user: string;
      /** Requires that the user exists or does not exist. If omitted, either is accepted. */
      readonly when?: 'absent' | 'present';
      readonly roles?: readonly string[];
      /** Null removes the password, which disables password login. */
      readonly password?: PasswordHash | null;
      /** A disabled user cannot log in. */
      readonly isOff?: boolean;
      /** Sets the role `ruleRoleOf(user)` to exactly these rules, in the same step. */
      readonly rules?: readonly string[];
    }
  | { readonly action: 'remove-user'; readonly user: string }
  | { readonly action: 'set-role'; readonly role: string; readonly grants: Grants }
  /** Also removes the role from all users. */
  | { readonly action: 'remove-role'; readonly role: string }
  /** Adds a token that authenticates as the user for `ttlMs` of log time, or forever if that is 0. */
  | {
      readonly action: 'add-token';
      readonly user: string;
      readonly token: string;
      /** The SHA-256 hash of the token's secret, in base64. */
      readonly hash: string;
      readonly ttlMs: number;
      /** Marks a token issued by a password login. It is revoked when the password changes. */
      readonly isLogin?: true;
      readonly label?: string;
    }
  | { readonly action: 'remove-token'; readonly token: string }
  /** Enables or disables authentication. */
  | { readonly action: 'switch'; readonly on: boolean };

/** The limits for a key prefix. An omitted limit means unlimited. */
export interface QuotaLimits {
  readonly keys?: number | undefined;
  /** The total size of keys and values. */
  readonly bytes?: number | undefined;
  /** Requests per second on each server. */
  readonly requests?: number | undefined;
  /** Deletes keys to stay within `keys` and `bytes`, instead of refusing writes. */
  readonly evict?: EvictionPolicy | undefined;
  /** False if no request may read the values that the keys had earlier. A change that omits it keeps it. */
  readonly history?: boolean | undefined;
}

interface QuotaCondition {
  /** The change applies only while the prefix has a quota with exactly these limits, or with null, none. From release 7. */
  readonly ifLimits?: QuotaLimits | null;
}

export type QuotaChange = QuotaCondition &
  /** Replaces any existing quota on the prefix. */
  (
    | ({ readonly action: 'set-quota'; readonly prefix: string } & QuotaLimits)
    | { readonly action: 'remove-quota'; readonly prefix: string }
  );

interface SettingsChange {
  readonly action: 'set-settings';
  readonly settings: SettingChanges;
}

/** An alarm of the etcd API. `member` is only a label, and need not exist: every alarm affects the whole cluster. */
export interface Alarm {
  readonly type: 'NOSPACE' | 'CORRUPT';
  readonly member: number;
}

export interface AlarmChange extends Alarm {
  readonly action: 'set-alarm';
  readonly on: boolean;
}

export type AccessChange = UserChange | QuotaChange | SettingsChange | AlarmChange;

export const isQuotaChange = (change: AccessChange): change is QuotaChange => 'prefix' in change;

/**
 * Returns the error for a change that exceeds a size limit regardless of the state, or null. The state machine would
 * reject such a change as malformed.
 */
export function excessOf(change: AccessChange): KvraftError | null {
  for (const [what, size, max] of sizesOf(change))
    if (size > max) return invalid(`too many ${what}: the limit is ${max}`);
  return null;
}

const rulesIn = (change: AccessChange): readonly string[] =>
  (change.action === 'set-role' ? change.grants.rules : change.action === 'set-user' ? change.rules : []) ??
  [];

/** A rule for a prefix of the greatest length has this many more bytes, as in `%R~prefix*`. */
const RULE_SIGN_BYTES_MAX = 4;

function* sizesOf(change: AccessChange): Generator<readonly [what: string, size: number, max: number]> {
  const bounds = isQuotaChange(change) ? [change.prefix] : [];
  if (change.action === 'set-user')
    yield ['roles for one user', change.roles?.length ?? 0, limits.userRolesMax];
  const rules = rulesIn(change);
  yield ['rules in one role', rules.length, limits.roleRulesMax];
  for (const rule of rules)
    yield ['bytes in a rule', rule.length, limits.prefixBytesMax + RULE_SIGN_BYTES_MAX];
  if (change.action === 'set-role') {
    const { grants } = change;
    for (const right of ['read', 'write', 'manage'] as const) {
      yield [`${right} prefixes in one role`, grants[right].length, limits.rolePrefixesMax];
      bounds.push(...grants[right]);
    }
    const { ranges = [] } = grants;
    yield ['ranges in one role', ranges.length, limits.roleRangesMax];
    yield ['denied commands in one role', grants.deny?.length ?? 0, limits.roleCommandsMax];
    yield ['allowed commands in one role', grants.allow?.length ?? 0, limits.roleCommandsMax];
    bounds.push(...ranges.flatMap(({ start, end }) => [start, end ?? '']));
  }
  for (const bound of bounds) yield ['bytes in a prefix', bound.length, limits.prefixBytesMax];
  yield ['bytes in one role', encodeAccessChange(change).length, limits.accessChangeBytesMax];
}

const capacities: { readonly [Action in AccessChange['action']]?: readonly [what: string, max: number] } = {
  'set-user': ['users', limits.usersMax],
  'set-role': ['roles', limits.rolesMax],
  'add-token': ['tokens for one user', limits.userTokensMax],
  'set-quota': ['quotas', limits.quotasMax],
  'set-alarm': ['alarms', limits.alarmsMax],
};

/** The error for a change that the state machine answered with `too-large`. */
export function capacityError(change: AccessChange): KvraftError {
  // A user with rules needs a role, of which there can be fewer.
  const capacity = capacities[rulesIn(change).length > 0 ? 'set-role' : change.action];
  assert(capacity !== undefined, 'only a change that adds something can exceed a capacity');
  return new KvraftError('TOO_LARGE', `too many ${capacity[0]}: the limit is ${capacity[1]}`);
}

export function encodeAccessChange(change: AccessChange): Uint8Array {
  const ascii = JSON.stringify(change).replace(
    /[^ -~]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
  return Buffer.from(ascii, 'latin1');
}

/** Returns null if the bytes are not a valid change. */
export function decodeAccessChange(bytes: Uint8Array): AccessChange | null {
  if (bytes.length > limits.accessChangeBytesMax || bytes.some((byte) => byte > 0x7e)) return null;
  let value: unknown;
  try {
    value = JSON.parse(Buffer.from(bytes).toString('latin1'));
  } catch {
    return null;
  }
  const check = isRecord(value) && typeof value['action'] === 'string' ? checks.get(value['action']) : null;
  return check?.(value) === true ? (value as AccessChange) : null;
}

type Fields = Readonly<Record<string, unknown>>;
type Check = (value: unknown) => boolean;

const isRecord = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

// Names exclude characters that would break a header, a line or a table, and the colon, which ends the name
// in HTTP Basic credentials.
const NAME = /^(?! )[^\p{Cc}\p{Cs}\u2028\u2029:]+(?<! )$/u;

/** Whether the value is a valid user or role name. */
export const isAccessName = (value: unknown): value is string =>
  typeof value === 'string' && value.length <= limits.nameCharsMax && NAME.test(value);

/** Whether the value has the form of a Redis command's name: in lower case, and `container|name` for a subcommand. */
export const isCommandName: Check = (value) =>
  typeof value === 'string' && /^[a-z_]{1,32}(\|[a-z-]{1,32})?$/.test(value);

export const isBase64: Check = (value) =>
  typeof value === 'string' && value.length > 0 && value.length <= 256 && /^[\w+/=-]+$/.test(value);

export const isTokenId: Check = (value) => typeof value === 'string' && /^[0-9a-z]{1,32}$/.test(value);

export const isTokenLabel = (value: unknown): value is string =>
  typeof value === 'string' &&
  value.length <= limits.nameCharsMax &&
  /^[^\p{Cc}\p{Cs}\u2028\u2029]+$/u.test(value);

const isUintBelow =
  (max: number): Check =>
  (value) =>
    Number.isSafeInteger(value) && (value as number) >= 0 && (value as number) < max;

export const isList =
  (each: Check, lengthMax: number): Check =>
  (value) =>
    Array.isArray(value) && value.length <= lengthMax && value.every(each);

const isPrefix: Check = (value) =>
  typeof value === 'string' && value.length <= limits.prefixBytesMax && /^[\0-\xff]*$/.test(value);

export const isOptional =
  (check: Check): Check =>
  (value) =>
    value === undefined || check(value);

const isNullOr =
  (check: Check): Check =>
  (value) =>
    value === null || check(value);

/** Returns a check that a value has exactly these fields and that each passes its own check. */
export const hasFields =
  (fields: Readonly<Record<string, Check>>): Check =>
  (value) =>
    isRecord(value) &&
    Object.keys(value).every((name) => Object.hasOwn(fields, name)) &&
    Object.entries(fields).every(([name, check]) => check(value[name]));

const isLimit = isOptional(isUintBelow(Number.MAX_SAFE_INTEGER));

const isPrefixes = isList(isPrefix, limits.rolePrefixesMax);

const isRange = hasFields({
  start: isPrefix,
  end: isNullOr(isPrefix),
  right: (value) => value === 'read' || value === 'write' || value === 'both',
});

const isRenaming: Check = (value) =>
  Array.isArray(value) && value.length === 2 && isCommandName(value[0]) && isPrefix(value[1]);

/** The stored form of a rule: `~`, `%R~`, `%W~` or `&` with a pattern, or `+` or `-` with a command or an `@category` in lower case. */
export const isRule = (value: unknown): value is string =>
  typeof value === 'string' && /^(?:(?:~|%[RW]~|&)[\0-\xff]*|[+-][!-@[-~]+)$/.test(value);

export const isCommandRule = (rule: string): boolean => rule.startsWith('+') || rule.startsWith('-');

const isRules = isOptional(
  isList(
    (value) => isRule(value) && value.length <= limits.prefixBytesMax + RULE_SIGN_BYTES_MAX,
    limits.roleRulesMax,
  ),
);

export const isGrants: Check = hasFields({
  read: isPrefixes,
  write: isPrefixes,
  manage: isPrefixes,
  ranges: isOptional(isList(isRange, limits.roleRangesMax)),
  backup: isOptional((value) => value === true),
  deny: isOptional(isList(isCommandName, limits.roleCommandsMax)),
  allow: isOptional(isList(isCommandName, limits.roleCommandsMax)),
  rename: isOptional(isList(isRenaming, limits.roleCommandsMax)),
  rules: isRules,
});

const hasPasswordFields = hasFields({
  salt: isBase64,
  hash: isBase64,
  cost: (value) => isList(isUintBelow(2 ** 24), 3)(value) && (value as readonly number[]).length === 3,
  input: isOptional((value) => value === 'sha256' || value === 'none'),
  others: isOptional(isList(isBase64, limits.userPasswordsMax - 1)),
});

export const isPasswordHash: Check = (value) =>
  hasPasswordFields(value) &&
  ((value as PasswordHash).others === undefined || (value as PasswordHash).input === 'sha256');

const version = isOptional(isUintBelow(Number.MAX_SAFE_INTEGER));

const liftRestrictions = isOptional((value) => value === true);

const quotaLimits = {
  keys: isLimit,
  bytes: isLimit,
  requests: isLimit,
  evict: isOptional(isEvictionPolicy),
  history: isOptional((value) => typeof value === 'boolean'),
};

const ifLimits = isOptional(isNullOr(hasFields(quotaLimits)));

const fieldsOf: { readonly [Action in AccessChange['action']]: Readonly<Record<string, Check>> } = {
  'set-user': {
    user: isAccessName,
    when: isOptional((value) => value === 'absent' || value === 'present'),
    roles: isOptional(isList(isAccessName, limits.userRolesMax)),
    password: isOptional(isNullOr(isPasswordHash)),
    isOff: isOptional((value) => typeof value === 'boolean'),
    rules: isRules,
    version,
    liftRestrictions,
  },
  'remove-user': { user: isAccessName, version, liftRestrictions },
  'set-role': { role: isAccessName, grants: isGrants, version, liftRestrictions },
  'remove-role': { role: isAccessName, version, liftRestrictions },
  'add-token': {
    user: isAccessName,
    token: isTokenId,
    hash: isBase64,
    ttlMs: isUintBelow(Number.MAX_SAFE_INTEGER),
    isLogin: isOptional((value) => value === true),
    label: isOptional(isTokenLabel),
    version,
  },
  'remove-token': { token: isTokenId, version },
  switch: { on: (value) => typeof value === 'boolean', version },
  'set-quota': { prefix: isPrefix, ...quotaLimits, ifLimits },
  'remove-quota': { prefix: isPrefix, ifLimits },
  'set-settings': { settings: isSettingChanges },
  'set-alarm': {
    type: (value) => value === 'NOSPACE' || value === 'CORRUPT',
    member: isUintBelow(Number.MAX_SAFE_INTEGER),
    on: (value) => typeof value === 'boolean',
  },
};

const checks = new Map<string, Check>(
  Object.entries(fieldsOf).map(([action, fields]) => [action, hasFields({ action: () => true, ...fields })]),
);

/** A kind of permission. `manage` includes `write`, and `write` on a prefix includes `read`. */
export type PermissionLevel = 'read' | 'write' | 'manage';

/** The number of keys and the total size of keys and values. Expired keys count until they are removed. */
export interface Usage {
  readonly keys: number;
  readonly bytes: number;
}

export interface ShownQuota {
  readonly prefix: string;
  readonly limits: QuotaLimits;
  readonly used: Usage;
  /** True once all keys that existed before the quota have been counted. */
  readonly isCounted: boolean;
  /** Present if the quota evicts: the part of `used` that its policy covers, and the number of keys that it has evicted. */
  readonly eviction?: { readonly evictable: Usage; readonly evicted: number };
}
