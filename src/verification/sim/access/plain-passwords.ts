import type { Clock } from '../../../base/clock.ts';
import type { PasswordHasher } from '../../../common/password-hash.ts';

/** Stores passwords as plain text: scrypt is too slow for a simulation, and its thread is not deterministic. */
export const plainPasswords = (clock: Clock): PasswordHasher => ({
  hash: (hash, done) => clock.defer(() => done({ salt: 'c2FsdA==', hash, cost: [2, 1, 1] })),
  check: (password, { hash }, done) => clock.defer(() => done(password === hash)),
});
