import assert from 'node:assert/strict';
import { test } from 'node:test';
import { credentialsOf, type Credentials } from './credentials.ts';
import type { ConnectOptions } from './options.ts';

const resolveCredentials = (options: Partial<ConnectOptions>): Promise<Credentials | Error> =>
  new Promise((resolve) => credentialsOf(options)?.(resolve));

test('credentials are passed on unchanged, except for a trailing newline', async () => {
  assert.equal(credentialsOf({}), null);
  const ada = { user: 'ada', password: ' a word ' };
  assert.deepEqual(await resolveCredentials(ada), ada);
  assert.deepEqual(await resolveCredentials({ ...ada, password: ' a word \n' }), ada);
  assert.deepEqual(await resolveCredentials({ credentials: async () => ({ token: 'kvraft_1_x\r\n' }) }), {
    token: 'kvraft_1_x',
  });
});

test('malformed credentials and a failing credentials function are reported as errors', async () => {
  const wrong: Partial<Record<keyof ConnectOptions, unknown>>[] = [
    { user: 'ada' },
    { password: 'x' },
    { user: 'ada', password: '' },
    { user: 'ada', password: 'x', token: 'y' },
    { token: 1 },
    { token: 'x', credentials: () => ({ token: 'x' }) },
    { credentials: { token: 'x' } },
  ];
  for (const options of wrong)
    assert.throws(() => credentialsOf(options as ConnectOptions), { code: 'INVALID_ARGUMENT' });
  const failing = () => Promise.reject(new Error('no such file'));
  for (const credentials of [failing, () => ({ user: 'ada' }) as never]) {
    const error = await resolveCredentials({ credentials });
    assert.ok(
      error instanceof Error && 'retryable' in error && error.retryable === true,
      'the error is retryable',
    );
    assert.match(error.message, /the credentials function failed: /);
  }
});
