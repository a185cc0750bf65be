/** The checks and error messages for changes to users, roles, tokens and quotas, which the typed client and HTTP share. */
import { defined } from '../../base/defined.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { OLDEST_RELEASE, releaseOf, versionFor } from '../../common/releases.ts';
import {
  capacityError,
  isAccessName,
  isCommandName,
  isRule,
  isTokenLabel,
  type AccessChange,
  type QuotaLimits,
} from '../access-change.ts';
import { EVICTION_POLICIES, isEvictionPolicy } from '../eviction-policies.ts';
import type { OpStatus } from '../replies.ts';
import { releaseOfChanges } from '../settings.ts';

const quoted = (name: unknown): string => JSON.stringify(name);

/** Throws `INVALID_ARGUMENT`, as do the other checks. */
export function checkedName(name: unknown, what: 'user' | 'role'): string {
  if (isAccessName(name)) return name;
  throw invalid(
    `invalid ${what} name ${quoted(name)}: use up to ${limits.nameCharsMax} characters, with no colons, control characters, or leading or trailing spaces`,
  );
}

/** The name of a role that can be changed. */
export function checkedRole(name: unknown): string {
  if (name === 'admin') throw invalid('the admin role is built in and cannot be changed or removed');
  return checkedName(name, 'role');
}

/** Returns the stored form of a command that a role denies or allows: `config|set` for `CONFIG SET`. */
export function checkedCommand(name: unknown): string {
  const stored = typeof name === 'string' ? name.toLowerCase().replace(' ', '|') : '';
  if (isCommandName(stored)) return stored;
  throw invalid(
    stored.startsWith('@')
      ? `a role cannot name the category ${quoted(name)}: name its commands, which ACL CAT lists`
      : `invalid command name ${quoted(name)}: name one Redis command, such as flushall or config|set`,
  );
}

/** Returns the stored form of an ACL rule for keys, channels or commands. The error omits the rule, which could be a password. */
export function checkedRule(rule: string): string {
  const stored = /^[+-]/.test(rule)
    ? rule.toLowerCase()
    : rule.replace(/^%(rw|wr)~/i, '~').replace(/^%[rw]~/, (sign) => sign.toUpperCase());
  if (isRule(stored)) return stored;
  throw invalid(
    'invalid rule: use ~pattern, %R~pattern or %W~pattern for keys, &pattern for channels, and + or - with a command or an @category',
  );
}

export function checkedPassword(password: unknown): string {
  if (typeof password === 'string' && /^[^\p{Cc}]+$/u.test(password)) return password;
  throw invalid('a password must be a non-empty string without control characters, or null for no password');
}

export function checkedTokenId(id: unknown): string {
  if (typeof id === 'string' && /^[0-9a-z]{1,32}$/.test(id)) return id;
  throw invalid('invalid token ID: expected the digits and lowercase letters from the list of tokens');
}

export function checkedLabel(label: unknown): string {
  if (isTokenLabel(label)) return label;
  throw invalid(`a label must have 1 to ${limits.nameCharsMax} characters, and no control characters`);
}

/** Returns only the fields that are set. */
export function checkedQuota({ keys, bytes, requests, evict, history }: QuotaLimits): QuotaLimits {
  if (evict !== undefined && !isEvictionPolicy(evict))
    throw invalid(`invalid eviction policy ${quoted(evict)}: use one of ${EVICTION_POLICIES.join(', ')}`);
  if (history !== undefined && typeof history !== 'boolean') throw invalid('history must be a boolean');
  if (evict !== undefined && (keys ?? bytes) === undefined)
    throw invalid('a quota that evicts must set keys or bytes');
  if ((keys ?? bytes ?? requests) === undefined && history !== false) {
    const otherwise = history
      ? ': to turn the history on without a limit, remove the quota'
      : ', or turn the history off';
    throw invalid(`a quota must set at least one of keys, bytes and requests${otherwise}`);
  }
  return defined({ keys, bytes, requests, evict, history });
}

const serversTooOld = (name: string, release: number): KvraftError =>
  new KvraftError(
    'UNSUPPORTED_VERSION',
    `${name} requires version ${versionFor(release)} or newer on the servers`,
  );

/** Returns the error for a change that the state machine rejected, or null if it succeeded. */
export function accessFailure(change: AccessChange, status: OpStatus): KvraftError | null {
  if (status === 'ok') return null;
  if (status === 'too-large') return capacityError(change);
  if (status === 'not-found') return new KvraftError('NOT_FOUND', missingFor(change));
  if (status === 'exists' && change.action === 'set-user')
    return new KvraftError('EXISTS', `user ${quoted(change.user)} already exists`);
  if (status === 'exists' && change.action === 'set-settings') return databasesInUse();
  if (status === 'version-mismatch')
    return new KvraftError(
      'VERSION_MISMATCH',
      `another client has changed ${'prefix' in change ? 'this quota, so nothing was saved' : 'the users or roles'}`,
    );
  if (status === 'not-applied') return notApplied(change);
  return new KvraftError('INTERNAL', `the server rejected the change with status ${status}`);
}

const databasesInUse = (): KvraftError =>
  new KvraftError(
    'EXISTS',
    'cannot change redisDatabases: a database that this would remove has keys or is being imported, or one that it would add has the ' +
      'prefix of existing keys, such as redis/16/. Move or delete those keys, and try again once they have been removed',
  );

/** An older server does not apply a change that it cannot decode. */
function notApplied(change: AccessChange): KvraftError {
  const release = releaseOfChange(change);
  if (release > OLDEST_RELEASE) return serversTooOld(nameOfNewChange(change), release);
  return invalid(
    'this change would leave no administrator: first give a user the admin role, or another role that can manage all keys',
  );
}

function missingFor(change: AccessChange): string {
  switch (change.action) {
    case 'set-user': {
      const { user, when, roles = [] } = change;
      const which = roles.length === 1 ? 'unknown role' : 'at least one unknown role';
      return [
        ...(when === 'present' ? [`unknown user: ${quoted(user)}`] : []),
        ...(roles.length === 0 ? [] : [`${which}: ${roles.join(', ')}`]),
      ].join(', or ');
    }
    case 'remove-user':
    case 'add-token':
      return `unknown user: ${quoted(change.user)}`;
    case 'remove-role':
      return `unknown role: ${quoted(change.role)}`;
    case 'remove-token':
      return `unknown token: ${quoted(change.token)}`;
    default:
      return 'no quota is set for this prefix';
  }
}

/** The lowest cluster version that has this change. */
export function releaseOfChange(change: AccessChange): number {
  if ('ifLimits' in change) return releaseOf('conditionalQuotas');
  return change.action === 'set-settings' ? releaseOfChanges(change.settings) : OLDEST_RELEASE;
}

/** For messages about a change that needs a later cluster version. */
export const nameOfNewChange = (change: AccessChange): string =>
  'ifLimits' in change ? 'a condition on a quota' : 'changing this replicated setting';
