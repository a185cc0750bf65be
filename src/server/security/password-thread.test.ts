import assert from 'node:assert/strict';
import { createHook } from 'node:async_hooks';
import { test, type TestContext } from 'node:test';
import { silentLogger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { hashPassword, type PasswordHash } from '../../common/password-hash.ts';
import { PasswordThread } from './password-thread.ts';

function start(t: TestContext) {
  const thread = new PasswordThread(nodeClock, silentLogger);
  t.after(() => thread.stop());
  const hash = (password: string): Promise<PasswordHash> =>
    new Promise((resolve) => thread.hash(password, (hash) => resolve(hash ?? assert.fail('no hash'))));
  const check = (password: string, of: PasswordHash): Promise<boolean | null> =>
    new Promise((resolve) => thread.check(password, of, resolve));
  return { hash, check };
}

test('the hashes of a server and of a client match only their password', async (t) => {
  const { hash, check } = start(t);
  const [own, ofClient] = await Promise.all([hash('pässword'), hashPassword('pässword')]);
  assert.notEqual(own.hash, ofClient.hash);
  assert.deepEqual(
    await Promise.all([check('pässword', ofClient), check('password', own), check('pa\u0308ssword', own)]),
    [true, false, true],
  );
});

test('a hash with an invalid or excessive cost matches nothing', async (t) => {
  const { check } = start(t);
  const costs = [
    [2 ** 23, 1, 1],
    [3, 1, 1],
    [2 ** 14, 8, 30_000],
    [0, 0, 30_000],
  ] as const;
  for (const cost of costs) assert.equal(await check('a', { salt: 'AA==', hash: '=', cost }), false);
});

test('the server submits no scrypt job to the libuv thread pool', async (t) => {
  const { hash, check } = start(t);
  let jobs = 0;
  const hook = createHook({ init: (_id, type) => void (type === 'SCRYPTREQUEST' && jobs++) }).enable();
  t.after(() => hook.disable());
  await check('a', await hash('a'));
  assert.equal(jobs, 0);
  await hashPassword('a');
  assert.equal(jobs, 1, 'the hook sees such jobs');
});
