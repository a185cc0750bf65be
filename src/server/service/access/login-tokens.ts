/**
 * A login token is issued in exchange for another credential, its parent: a password or a token. The console keeps one in a cookie,
 * and etcd clients get one from `Authenticate`.
 *
 * Its id ends with `of` and a fingerprint of the parent's stored hash, and it is valid only while the user still has that parent. So it
 * is also invalid if the parent was revoked while the token was on its way into the log.
 */
import { createHash } from 'node:crypto';
import { makeToken } from '../../../common/token.ts';
import type { UserChange } from '../../../api/access-change.ts';
import type { User } from '../../../state/access/access.ts';

const PARENT = /of([0-9a-f]{12})$/;

const fingerprintOf = (hash: string): string => createHash('sha256').update(hash).digest('hex').slice(0, 12);

export interface LoginToken {
  readonly text: string;
  /** The change that adds the token to the user. */
  readonly change: Extract<UserChange, { action: 'add-token' }>;
}

/** `kind` is the prefix of the id. */
export function makeLoginToken(user: string, parentHash: string, ttlMs: number, kind = ''): LoginToken {
  const { id: token, hash, text } = makeToken(kind, `of${fingerprintOf(parentHash)}`);
  return { text, change: { action: 'add-token', user, token, hash, ttlMs, isLogin: true } };
}

/** The fingerprint of a login token's parent, or undefined for any other token. */
const parentOf = ({ tokens }: User, id: string): string | undefined =>
  tokens[id]?.isLogin === true ? PARENT.exec(id)?.[1] : undefined;

/** Whether this is a login token that was issued for the user's current password. */
export const isOfPassword = (user: User, id: string): boolean =>
  user.password !== null && fingerprintOf(user.password.hash) === parentOf(user, id);

/** Whether this is a login token whose parent has been changed or removed, or has expired. */
export function isOrphan(user: User, id: string): boolean {
  const parent = parentOf(user, id);
  if (parent === undefined || isOfPassword(user, id)) return false;
  return !Object.values(user.tokens).some(
    ({ hash, isLogin }) => isLogin !== true && fingerprintOf(hash) === parent,
  );
}
