import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { useCheapPasswords } from '#test/support/common/cheap-passwords.js';
import { redisStage } from '#test/support/server/protocols/redis/redis.js';
import { ADMIN_COMMANDS } from '../../../state/redis/command-names.ts';
import { portRows } from '../../../state/redis/port-commands.ts';

/** `ada` is an administrator, and `app` has the role `limited`, which starts without permissions. */
async function withUsers(t: TestContext) {
  useCheapPasswords(t);
  const stage = await redisStage(t);
  const db = await stage.cluster.client();
  await db.access.setRole('limited', {});
  await db.access.setUser('ada', { password: 'secret', roles: ['admin'] });
  await db.access.setUser('app', { password: 'other', roles: ['limited'] });
  const { access } = await stage.cluster.client({ user: 'ada', password: 'secret' });
  await access.enable();
  const logIn = async (login: string) => {
    const redis = await stage.open();
    await redis.expect([`AUTH ${login}`, '+OK']);
    return redis;
  };
  return { access, ada: await logIn('ada secret'), openApp: () => logIn('app other') };
}

/** Valid arguments, for the commands that check them before the permission. */
const ARGUMENTS: Readonly<Record<string, readonly string[]>> = { 'config|set': ['maxmemory', '0'] };

test('ACL DRYRUN and scripts predict whether an administrative command runs', async (t) => {
  const { access, ada, openApp } = await withUsers(t);
  for (const { name, arity, flags } of portRows.filter((row) => row.flags.has('admin'))) {
    if (name.startsWith('sentinel|')) continue;
    const args = [...name.split('|'), ...(ARGUMENTS[name] ?? [])];
    while (args.length < Math.abs(arity)) args.push('1');
    const others = ADMIN_COMMANDS.filter((each) => each !== name);
    for (const [role, isAllowed] of [
      [{ allow: others }, !flags.has('manage')],
      [{ allow: [name] }, true],
      [{ allow: [name], deny: [name] }, false],
    ] as const) {
      await access.setRole('limited', { read: ['redis/'], ...role, liftRestrictions: true });
      const app = await openApp();
      const outcomes = [
        (await ada.call(['ACL', 'DRYRUN', 'app', ...args])) === '+OK',
        (await app.call(['EVAL_RO', 'return redis.acl_check_cmd(unpack(ARGV))', '0', ...args])) === ':1',
        !(await app.call(args)).startsWith('-NOPERM'),
      ];
      assert.deepEqual(outcomes, [isAllowed, isAllowed, isAllowed], `${name} ${JSON.stringify(role)}`);
    }
  }
});

test('an allowed command does what it does for an administrator, and no other command does', async (t) => {
  const { access, ada, openApp } = await withUsers(t);
  const app = await openApp();
  await ada.expect(
    ['CONFIG SET maxmemory 1000000 maxmemory-policy allkeys-lru slowlog-log-slower-than 0', '+OK'],
    ['SET kept 1', '+OK'],
  );
  const views = [
    ['info', 'INFO keyspace', /db0:keys=1/],
    ['client|list', 'CLIENT LIST', /user=ada/],
    ['slowlog', 'SLOWLOG GET 100', /kept/],
    ['acl|users', 'ACL USERS', /ada/],
    ['acl|list', 'ACL LIST', /user ada/],
  ] as const;
  for (const [allowed] of views) {
    await access.setRole('limited', { allow: [allowed], deny: ['dbsize'] });
    for (const [name, line, shown] of views)
      assert.equal(shown.test(await app.call(line.split(' '))), name === allowed, `${allowed}: ${line}`);
  }
  await access.setRole('limited', { allow: ['CONFIG SET'], liftRestrictions: true });
  await app.expect(['CONFIG SET maxmemory 2000000 timeout 900', '+OK'], ['GET kept', /^-NOPERM/]);
  await ada.expect(['CONFIG GET maxmemory*', /2000000 .* allkeys-lru/], ['CONFIG GET timeout', /900/]);
  assert.deepEqual((await access.list()).roles.at(-1)?.allow, ['config|set']);
});

test('a name that would allow nothing is rejected', async (t) => {
  const { access } = await withUsers(t);
  for (const name of ['monitr', 'get', 'backup'])
    await assert.rejects(access.setRole('limited', { allow: [name] }), /not an administrative Redis command/);
});
