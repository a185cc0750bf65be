import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { useCheapPasswords } from '#test/support/common/cheap-passwords.js';
import { redisStage } from '#test/support/server/protocols/redis/redis.js';
import { undeniable } from '../../../state/redis/command-names.ts';
import { portCommands } from './dispatch.ts';

const DENY = ['FLUSHALL', 'keys', 'set', 'CONFIG GET', 'client', 'script|flush'];

const refusal = (command: string, code = 'NOPERM'): RegExp =>
  new RegExp(`^-${code} User app has no permissions to run the '${command.replace('|', '\\|')}' command`);

/** The user `app` can write all keys by one role, and is denied commands by another. */
async function withDenials(t: TestContext) {
  useCheapPasswords(t);
  const stage = await redisStage(t);
  const db = await stage.cluster.client();
  await db.access.setRole('writer', { write: [''] });
  await db.access.setRole('careful', { deny: DENY });
  await db.access.setUser('ada', { password: 'secret', roles: ['admin'] });
  await db.access.setUser('app', { roles: ['writer', 'careful'] });
  const { token } = await db.access.createToken('app');
  const { access } = await stage.cluster.client({ user: 'ada', password: 'secret' });
  await access.enable();
  const [ada, app] = [await stage.open(), await stage.open()];
  await ada.expect(['AUTH ada secret', '+OK'], ['SET kept 1', '+OK']);
  await app.expect([`AUTH ${token}`, '+OK']);
  return { access, ada, app, token };
}

test('a denied command is refused alone, in a block and in a script, and changes nothing', async (t) => {
  const { app } = await withDenials(t);
  const inScript = (command: string): RegExp => refusal(command, 'ERR ACL failure in script:');
  await app.expect(
    ['FLUSHALL', refusal('flushall')],
    ['kEyS *', refusal('keys')],
    ['SET kept 2', refusal('set')],
    ['SCRIPT FLUSH', refusal('script|flush')],
    ['CONFIG GET maxmemory', refusal('config|get')],
    ['CLIENT LIST', refusal('client|list')],
    ['MULTI', '+OK'],
    ['INCR kept', '+QUEUED'],
    ['FLUSHALL', refusal('flushall')],
    ['EXEC', /^-EXECABORT/],
    [['EVAL', 'return redis.call("flushall")', '0'], inScript('flushall')],
    [['EVAL', 'return redis.call("SET", "kept", "3")', '0'], inScript('set')],
    [['EVAL_RO', 'return redis.pcall("keys", "*")', '0'], inScript('keys')],
    ['GET kept', '$1 1'],
    ['FLUSHDB', '+OK'],
  );
});

test('a queued command of the port is refused if it is denied by the time it runs', async (t) => {
  const { access, ada, app, token } = await withDenials(t);
  await app.expect(['MULTI', '+OK'], ['ACL WHOAMI', '+QUEUED']);
  await access.setRole('careful', { deny: [...DENY, 'acl'] });
  await app.expect(['EXEC', /^\*1 -NOPERM User app .* 'acl\|whoami' command/]);
  await ada.expect(
    ['MULTI', '+OK'],
    [`AUTH ${token}`, '+QUEUED'],
    ['CLIENT ID', '+QUEUED'],
    ['EXEC', /^\*2 \+OK -NOPERM User app .* 'client\|id' command/],
  );
});

test('the ACL commands and scripts report denials', async (t) => {
  const { ada, app } = await withDenials(t);
  const check = (...args: string[]): string[] => [
    'EVAL',
    'return redis.acl_check_cmd(unpack(ARGV))',
    '0',
    ...args,
  ];
  await app.expect(
    [check('flushall'), '$-1'],
    [check('client', 'list'), '$-1'],
    [check('flushdb'), ':1'],
    [['EVAL', 'return redis.call("keys", "*")', '0'], /^-ERR ACL failure/],
    ['CONFIG GET maxmemory', /^-NOPERM/],
  );
  await ada.expect(
    ['ACL GETUSER app', / -flushall -keys -set -config\|get -client -script\|flush /],
    ['ACL LIST', /user app .* -flushall /],
    ['ACL DRYRUN app FLUSHALL', /User app has no permissions to run the 'flushall' command$/],
    ['ACL DRYRUN app CLIENT LIST', /run the 'client\|list' command$/],
    ['ACL DRYRUN app FLUSHDB', '+OK'],
    ['ACL LOG', /command .* toplevel .* config\|get .* command .* lua .* keys /s],
  );
});

test('a denial overrides the admin role, and ends when the role is replaced', async (t) => {
  const { access, app } = await withDenials(t);
  const { roles } = await access.list();
  assert.deepEqual(
    roles.map(({ deny }) => deny),
    [undefined, ['flushall', 'keys', 'set', 'config|get', 'client', 'script|flush'], undefined],
  );
  await access.setUser('app', { roles: ['admin', 'careful'] });
  await app.expect(['FLUSHALL', refusal('flushall')]);
  await access.setRole('careful', { deny: [], liftRestrictions: true });
  await app.expect(['FLUSHALL', '+OK'], ['CLIENT ID', /^:/]);
});

test('a name that would deny nothing is rejected', async (t) => {
  const { access } = await withDenials(t);
  for (const [name, message] of [
    ['flushal', /cannot deny flushal: kvraft has no such Redis command/],
    ['config|sett', /no such Redis command/],
    ['auth', /it needs no login/],
    ['@dangerous', /ACL CAT/],
    ['flushall,keys', /name one Redis command/],
    [5 as never, /invalid command name 5/],
  ] as const)
    await assert.rejects(access.setRole('other', { deny: [name] }), { code: 'INVALID_ARGUMENT', message });
});

test('every command of the port that needs a login can be denied', () => {
  for (const { name, flags } of portCommands)
    if (!name.endsWith('|help')) assert.equal(undeniable([name]) === null, !flags.has('no_auth'), name);
});
