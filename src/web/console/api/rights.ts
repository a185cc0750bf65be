import { rawOf } from '../keys/key-text.ts';
import { account, type Grant, type Right } from './account.ts';

/** Who may do one of these may do those before it, too. */
const rights: readonly Right[] = ['read', 'write', 'manage'];

function covers({ prefix, start = '', end = null }: Grant, keys: string): boolean {
  if (prefix !== undefined) return keys.startsWith(rawOf(prefix));
  const endRaw = end === null ? null : rawOf(end);
  return keys >= rawOf(start) && (endRaw === null || (keys < endRaw && !endRaw.startsWith(keys)));
}

const grantsFor = (right: Right): readonly Grant[] =>
  (account.value?.rights ?? []).filter((grant) => rights.indexOf(grant.right) >= rights.indexOf(right));

/**
 * Whether the reader may do that to all keys that begin so, and so to the key of this name. The page goes by it in what it offers; the
 * server decides.
 */
export function may(right: Right, prefix: string): boolean {
  const keys = rawOf(prefix);
  return grantsFor(right).some((grant) => covers(grant, keys));
}

/** To some key at least. */
export const maySome = (right: Right): boolean => grantsFor(right).length > 0;
