import assert from 'node:assert/strict';
import { test } from 'node:test';
import { tooNew } from '../../api/operations.ts';
import { namespaces } from '../format/namespaces.ts';
import { isSavedAccess } from './saved-access.ts';

test('digests and nopass need release 6, in a change and in a backup', () => {
  const plain = { salt: 'c2FsdA==', hash: 'aGFzaA==', cost: [2, 1, 1] } as const;
  const isRestored = (password: object, release: number): boolean =>
    isSavedAccess(
      `${namespaces.user}a`,
      Buffer.from(JSON.stringify({ id: 16, roles: [], password, tokens: {} })),
      release,
    );
  for (const fields of [{}, { input: 'none' }, { input: 'sha256', others: [plain.hash] }] as const) {
    const password = { ...plain, ...fields };
    const ops = [{ op: 'access', change: { action: 'set-user', user: 'a', password } }] as const;
    for (const release of [5, 6]) {
      const isSupported = release === 6 || !('input' in fields);
      assert.deepEqual(
        [tooNew(ops, release) === null, isRestored(password, release)],
        [isSupported, isSupported],
      );
    }
  }
  assert.equal(isRestored({ ...plain, others: [plain.hash] }, 5), false);
});
