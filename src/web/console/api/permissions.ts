import type { Grant, Permission } from '../../../api/http/access.ts';
import { rawOf } from '../keys/key-text.ts';
import { account } from './account.ts';

/** Each permission includes the ones before it. */
const permissions: readonly Permission[] = ['read', 'write', 'manage'];

function covers({ prefix, start = '', end = null }: Grant, keys: string): boolean {
  if (prefix !== undefined) return keys.startsWith(rawOf(prefix));
  const endRaw = end === null ? null : rawOf(end);
  return keys >= rawOf(start) && (endRaw === null || (keys < endRaw && !endRaw.startsWith(keys)));
}

const grantsFor = (right: Permission): readonly Grant[] =>
  (account.value?.rights ?? []).filter(
    (grant) => permissions.indexOf(grant.right) >= permissions.indexOf(right),
  );

/**
 * True if the user has the permission on all keys with this prefix, including the key equal to it. The
 * console uses this only to enable controls; the server enforces permissions.
 */
export function can(right: Permission, prefix: string): boolean {
  const keys = rawOf(prefix);
  return grantsFor(right).some((grant) => covers(grant, keys));
}

/** True if the user has the permission on at least one key. */
export const canAny = (right: Permission): boolean => grantsFor(right).length > 0;
