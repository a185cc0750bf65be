import { createHash } from 'node:crypto';
import type { Prng } from '../../../base/prng.ts';
import type { AccessChange, Grants } from '../../../api/access-change.ts';
import type { Credentials } from '../../../api/wire/credentials.ts';
import type { Login } from './permissions-model.ts';

/** The key prefixes that permissions are granted on. */
export const teams = ['team-a/', 'team-b/', 'team-c/'] as const;
const roles = ['role-1', 'role-2', 'role-3'] as const;

/** The secret of all tokens, and its hash. */
const SECRET = 'x'.repeat(43);
const SECRET_HASH = createHash('sha256').update(SECRET).digest('base64');
/** The maximum TTL of the tokens that no client uses. Their expiry is a permission change too. */
const TOKEN_MS_MAX = 500;

/** Returns the credentials that a client presents, or null if it uses a certificate. */
export function credentialsOf(identity: Login): Credentials | null {
  if (identity.by === 'certificate') return null;
  if (identity.by === 'token') return { token: `kvraft_${identity.token}_${SECRET}` };
  return { user: identity.user, password: identity.password };
}

/** Simulated servers compare the password directly with the `hash` field. */
const hashOf = (password: string) => ({ salt: 'c2FsdA==', hash: password, cost: [2, 1, 1] }) as const;

/** Returns the changes that create all users and then enable authentication. `admins` get the admin role. */
export function founding(admins: readonly string[], members: readonly Login[]): AccessChange[] {
  return [
    ...roles.map((role) => ({ action: 'set-role', role, grants: grantsOn(teams) }) as const),
    ...admins.map((user) => ({ action: 'set-user', user, roles: ['admin'] }) as const),
    ...members.flatMap((member) => entry(member, roles)),
    { action: 'switch', on: true },
  ];
}

/** Draws a random change that leaves the first administrator untouched. */
export function drawChange(prng: Prng, members: readonly Login[]): AccessChange {
  const pick = <T>(choices: readonly T[]): T => choices[prng.below(choices.length)] as T;
  const some = <T>(choices: readonly T[]): T[] => choices.filter(() => prng.chance(0.4));
  const member = pick(members);
  const { user } = member;
  switch (prng.below(11)) {
    case 10: {
      // The quota is never reached. The state hashes verify that all servers count the same usage.
      const prefix = pick(['', ...teams]);
      return prng.chance(0.3)
        ? { action: 'remove-quota', prefix }
        : { action: 'set-quota', prefix, keys: 1e6 };
    }
    case 0:
      return { action: 'switch', on: prng.chance(0.7) };
    case 1:
      return { action: 'remove-user', user };
    case 2:
      return { action: 'remove-role', role: pick(roles) };
    case 3:
      return {
        action: 'add-token',
        user,
        token: `e${prng.uint32()}`,
        hash: SECRET_HASH,
        ttlMs: 1 + prng.below(TOKEN_MS_MAX),
      };
    case 4:
      return member.by === 'token'
        ? { action: 'remove-token', token: member.token }
        : {
            action: 'set-user',
            user,
            password: prng.chance(0.5) ? null : hashOf('another'),
            roles: some(roles),
          };
    case 5:
    case 6:
      return pick(entry(member, some(roles)));
    default: {
      const on = prng.chance(0.1) ? [''] : teams;
      const grants = { read: some(on), write: some(on), manage: prng.chance(0.2) ? some(on) : [] };
      return { action: 'set-role', role: pick(roles), grants };
    }
  }
}

const grantsOn = (prefixes: readonly string[]): Grants => ({ read: [], write: prefixes, manage: [] });

/** Returns the changes that create a user and its credentials. */
function entry(member: Login, roles: readonly string[]): AccessChange[] {
  const { user } = member;
  const password = member.by === 'password' ? hashOf(member.password) : null;
  const made: AccessChange = { action: 'set-user', user, roles, password };
  if (member.by !== 'token') return [made];
  return [made, { action: 'add-token', user, token: member.token, hash: SECRET_HASH, ttlMs: 0 }];
}
