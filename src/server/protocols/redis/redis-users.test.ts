/** The passwords and the renamed commands that a `redis.conf` can give its users. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { useCheapPasswords } from '#test/support/common/cheap-passwords.js';
import { redisStage } from '#test/support/server/protocols/redis/redis.js';
import type { Grants } from '../../../api/access-change.ts';
import { encodeUtf8 } from '../../../base/byte-strings.ts';
import { AccessManager } from '../../../client/access-manager.ts';
import {
  hashPassword,
  isHashOf,
  passwordSetOf,
  SALT_BYTES,
  sha256Of,
  type PasswordHash,
} from '../../../common/password-hash.ts';

type Passwords = string | readonly string[] | { readonly input: 'none' };

const digestsOf = (...passwords: string[]): Passwords => passwords.map(sha256Of);

async function hashOf(passwords: Passwords): Promise<PasswordHash> {
  if (typeof passwords === 'string') return hashPassword(passwords);
  const salt = Buffer.alloc(SALT_BYTES);
  if ('input' in passwords) return passwordSetOf(salt.toString('base64'), 'any');
  const all = await Promise.all(passwords.map((digest) => hashPassword(digest, salt)));
  return passwordSetOf(
    all[0]?.salt ?? '',
    all.map(({ hash }) => hash),
  );
}

/** The user `app` can write all Redis keys. */
async function withUser(t: TestContext, passwords: Passwords, more: Partial<Grants> = {}) {
  useCheapPasswords(t);
  const stage = await redisStage(t);
  const db = await stage.cluster.client();
  await db.access.setUser('ada', { password: 'secret', roles: ['admin'] });
  const { access } = await stage.cluster.client({ user: 'ada', password: 'secret' });
  assert.ok(access instanceof AccessManager);
  await access.change({
    action: 'set-role',
    role: 'app',
    grants: { read: [], write: ['redis/'], manage: [], ...more },
  });
  await access.change({
    action: 'set-user',
    user: 'app',
    roles: ['app'],
    password: await hashOf(passwords),
  });
  await access.enable();
  return { stage, access, app: await stage.open() };
}

test('each of several passwords works on the Redis port only, and neither a digest nor another spelling does', async (t) => {
  const { stage, app } = await withUser(t, digestsOf('old', 'n\u00e9w'));
  await app.expect(
    ['AUTH app old', '+OK'],
    [['AUTH', 'app', encodeUtf8('n\u00e9w')], '+OK'],
    [['AUTH', 'app', encodeUtf8('ne\u0301w')], /^-WRONGPASS/],
    [`AUTH app ${sha256Of('old')}`, /^-WRONGPASS/],
  );
  for (const [password, message] of [
    ['old', /only on a Redis port: use a token/],
    ['other', /wrong user or password/],
  ] as const)
    await assert.rejects(stage.cluster.client({ user: 'app', password }), {
      code: 'UNAUTHENTICATED',
      message,
    });
});

test('a user with nopass accepts any password, and is listed so', async (t) => {
  const { access, app } = await withUser(t, { input: 'none' });
  await app.expect(
    ['GET a', /^-NOAUTH/],
    ['AUTH app anything', '+OK'],
    [['AUTH', 'app', ''], '+OK'],
    ['AUTH ada anything', /^-WRONGPASS/],
    ['ACL LIST', /user app on nopass /],
  );
  assert.deepEqual(
    (await access.list()).users.map((user) => user.acceptsAnyPassword),
    [undefined, true],
  );
});

test('a stored hash is that of exactly its passwords', async (t) => {
  useCheapPasswords(t);
  const all: Passwords[] = [
    'a',
    '',
    sha256Of('a'),
    digestsOf('a'),
    digestsOf('a', 'b'),
    digestsOf('a', 'c'),
    { input: 'none' },
  ];
  for (const stored of all)
    for (const wanted of all.filter((each) => typeof each === 'string'))
      assert.equal(await isHashOf(wanted, await hashOf(stored)), wanted === stored);
});

test('a renamed command has only its new name, also in blocks and scripts, and no listing shows that', async (t) => {
  const hidden = 'hidden'.repeat(11);
  const rename = [
    ['flushall', hidden],
    ['config', 'cfg'],
    ['get', 'strlen'],
    ['strlen', 'get'],
    ['keys', 'k'],
    ['flushdb', ''],
  ] as const;
  const { access, app } = await withUser(t, 'own', { rename, deny: ['keys'] });
  const script = (name: string, ...args: string[]): string[] => [
    'EVAL',
    `return redis.${name}(unpack(ARGV))`,
    '0',
    ...args,
  ];
  await app.expect(
    ['AUTH app own', '+OK'],
    ['SET a abc', '+OK'],
    ['FLUSHALL', /^-ERR unknown command 'FLUSHALL'/],
    ['config get timeout', /^-ERR unknown command 'config'/],
    [script('call', 'flushall'), /Unknown Redis command/],
    [script('acl_check_cmd', 'flushall'), /Invalid command/],
    ['ACL DRYRUN app flushall', /^-ERR Command 'flushall' not found/],
    ['k *', /^-NOPERM/],
    ['FLUSHDB', /^-ERR unknown command 'FLUSHDB'/],
    [[''], /^-ERR unknown command ''/],
    ['CFG get timeout', /timeout/],
    ['GET a', ':3'],
    ['MULTI', '+OK'],
    ['STRLEN a', '+QUEUED'],
    ['EXEC', '*1 $3 abc'],
    [`ACL DRYRUN app ${hidden}`, '+OK'],
    [script('acl_check_cmd', hidden), ':1'],
    [script('call', hidden.toUpperCase()), '+OK'],
    ['EXISTS a', ':0'],
  );
  assert.doesNotMatch(JSON.stringify(await access.list()), /hidden/);
});
