import { decodeUtf8 } from '../../base/byte-strings.ts';
import { limits } from '../../common/limits.ts';
import type { StateKey } from '../../storage/store/store.ts';
import { isUint } from '../../api/fields.ts';
import { namespaces } from '../format/namespaces.ts';
import {
  hasFields,
  isAccessName,
  isBase64,
  isGrants,
  isList,
  isOptional,
  isPasswordHash,
  isTokenId,
  isTokenLabel,
} from '../../api/access-change.ts';
import { SETTINGS_KEY, type User } from './access.ts';

const isToken = hasFields({
  hash: isBase64,
  endsAtMs: isUint,
  isLogin: isOptional((value) => value === true),
  label: isOptional(isTokenLabel),
  createdAtMs: isOptional(isUint),
  usedAtMs: isOptional(isUint),
});

const isSettings = hasFields({
  on: (value) => typeof value === 'boolean',
  version: isUint,
  lastUser: isUint,
});

const isUser = hasFields({
  id: isUint,
  roles: isList(isAccessName, limits.userRolesMax),
  password: (value) => value === null || isPasswordHash(value),
  isOff: isOptional((value) => value === true),
  tokens: (value) =>
    typeof value === 'object' &&
    value !== null &&
    Object.entries(value).every(([id, token]) => isTokenId(id) && isToken(token)),
});

/**
 * Checks that the bytes are a user, a role or the settings as `Access` stores them. A restored backup is
 * untrusted input.
 */
export function isSavedAccess(key: StateKey, bytes: Uint8Array): boolean {
  let value: unknown;
  try {
    value = JSON.parse(Buffer.from(bytes).toString('utf8'));
  } catch {
    return false;
  }
  if (key === SETTINGS_KEY) return isSettings(value);
  if (!isAccessName(decodeUtf8(key.slice(1)))) return false;
  return key.startsWith(namespaces.role) ? isGrants(value) : key.startsWith(namespaces.user) && isUser(value);
}

/** The ids of the tokens in an entry that `isSavedAccess` has accepted. */
export const tokenIdsIn = (key: StateKey, bytes: Uint8Array): string[] =>
  key.startsWith(namespaces.user)
    ? Object.keys((JSON.parse(Buffer.from(bytes).toString('utf8')) as User).tokens)
    : [];
