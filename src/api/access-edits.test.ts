import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../common/errors.ts';
import { editAccess, type AccessState } from './access-edits.ts';

const stateAt = (version: number, read = ['a/', 'b/']): AccessState => ({
  version,
  roles: [{ name: 'app', ...{ read } }],
  users: [],
});

/** The cluster is in the next state when a write arrives. Returns the versions with which the edit was sent. */
async function edit(...states: AccessState[]): Promise<(number | undefined)[]> {
  const sent: (number | undefined)[] = [];
  await editAccess(
    { role: 'app' },
    {
      read: async () => states[sent.length]!,
      async write(version) {
        if (sent.push(version) < states.length) throw new KvraftError('VERSION_MISMATCH', 'changed');
      },
    },
  );
  return sent;
}

test('an edit is repeated after a change of something else, such as a login', async () => {
  assert.deepEqual(await edit(stateAt(1), stateAt(2)), [1, 2]);
});

test('a change of the role between the check and the write is a conflict', async () => {
  await assert.rejects(edit(stateAt(1), stateAt(2, [])), {
    code: 'VERSION_MISMATCH',
    message: /the role "app"/,
  });
});
