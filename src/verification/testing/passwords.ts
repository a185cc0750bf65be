import { scryptSync } from 'node:crypto';
import type { Clock } from '../../base/clock.ts';
import { HASH_BYTES, hashPassword, scryptOptions, type PasswordHasher } from '../../common/password-hash.ts';

/** Checks the scrypt hashes that the typed client stores. A test cluster starts no threads, so the check is synchronous. */
export const scryptPasswords = (clock: Clock): PasswordHasher => ({
  hash: (password, done) => void hashPassword(password).then(done, () => done(null)),
  check(password, { salt, hash, cost }, done) {
    const key = scryptSync(
      password.normalize('NFC'),
      Buffer.from(salt, 'base64'),
      HASH_BYTES,
      scryptOptions(cost),
    );
    clock.defer(() => done(key.toString('base64') === hash));
  },
});
