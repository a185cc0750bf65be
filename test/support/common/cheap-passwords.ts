import type { TestContext } from 'node:test';
import { COST } from '#dist/common/password-hash.js';

/** Lowers the scrypt cost of the passwords that this thread hashes during a test, for tests that only need users. */
export function useCheapPasswords(t: TestContext): void {
  const original = [...COST];
  Object.assign(COST, [2, 1, 1]);
  t.after(() => void Object.assign(COST, original));
}
