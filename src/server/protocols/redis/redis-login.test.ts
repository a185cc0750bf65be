import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { useCheapPasswords } from '#test/support/common/cheap-passwords.js';
import { CLOSED, redisStage } from '#test/support/server/protocols/redis/redis.js';

/** The user `app` can write the keys and channels that start with `app:`, and read keyspace notifications. */
async function withUsers(t: TestContext) {
  useCheapPasswords(t);
  const stage = await redisStage(t);
  const db = await stage.cluster.client();
  await db.access.setRole('app', {
    write: ['redis/0/app:', 'redis/channels/app:'],
    read: ['redis/channels/__key'],
  });
  await db.access.setUser('ada', { password: 'secret', roles: ['admin'] });
  await db.access.setUser('app', { password: 'wörd', roles: ['app'] });
  const { access } = await stage.cluster.client({ user: 'ada', password: 'secret' });
  await access.enable();
  const [ada, app] = [await stage.open(), await stage.open()];
  await ada.expect(['AUTH ada secret', '+OK']);
  await app.expect([['AUTH', 'app', Buffer.from('wörd').toString('latin1')], '+OK']);
  return { ...stage, access, ada, app };
}

test('limits are small until a client has authenticated, which it can do in a pipeline', async (t) => {
  const { open, access } = await withUsers(t);
  const large = ['SET', 'app:a', 'v'.repeat(20_000)];
  await (
    await open()
  ).expect(['HELLO 3', /^-NOAUTH/], [large, /unauthenticated bulk length/], ['PING', CLOSED]);
  await (
    await open()
  ).expect(['DEL 1 2 3 4 5 6 7 8 9 10', /unauthenticated multibulk length/], ['PING', CLOSED]);
  const { token } = await access.createToken('app');
  await (
    await open()
  ).expect(
    [`AUTH ${token}`, '+OK'],
    [large, '+OK'],
    ['AUTH ada wrong', /^-WRONGPASS/],
    ['ACL WHOAMI', '$3 app'],
    ['SET app:b 1', '+OK'],
    ['SET other 1', /^-NOPERM/],
    ['INCR app:b', ':2'],
    ['RESET', '+RESET'],
    ['GET app:b', /^-NOAUTH/],
    [`HELLO 3 AUTH default ${token}`, /^%7/],
  );
});

test('a subscriber gets only readable channels and keys, and is closed when it loses its login', async (t) => {
  const { ada, app, access } = await withUsers(t);
  await app.expect(['PSUBSCRIBE *', /:1$/]);
  await ada.expect(
    ['CONFIG SET notify-keyspace-events E$', '+OK'],
    ['PUBLISH hidden m', ':1'],
    ['SET hidden 1', '+OK'],
    ['SET app:key 1', '+OK'],
    ['PUBLISH app:news m', ':1'],
  );
  assert.match(await app.next(), /__keyevent@0__:set \$7 app:key$/);
  assert.match(await app.next(), /app:news \$1 m$/);
  await access.setUser('app', { password: 'changed' });
  await ada.call('PUBLISH app:news m');
  assert.equal(await app.next(), CLOSED);
});

test('a broadcast names only readable keys, and a change of permissions clears the cache', async (t) => {
  const { ada, app, access } = await withUsers(t);
  await app.expect(
    ['HELLO 3', /^%/],
    [`CLIENT TRACKING ON REDIRECT ${(await ada.call('CLIENT ID')).slice(1)}`, /does not exist$/],
    ['CLIENT TRACKING ON BCAST', '+OK'],
  );
  await access.createToken('app');
  for (const command of ['SELECT 1', 'SET app:hidden 1', 'FLUSHDB', 'SELECT 0', 'MSET hidden 1 app:key 1'])
    await ada.call(command);
  assert.equal(await app.next(), '>2 $10 invalidate *1 $7 app:key');
  await access.setRole('app', { read: ['redis/0/other:'] });
  assert.equal(await app.next(), '>2 $10 invalidate _');
  await ada.call('MSET app:key 2 other:1 1 other:2 2');
  assert.equal(await app.next(), '>2 $10 invalidate *2 $7 other:1 $7 other:2');
  const [, , cursor] = (await app.call('SCAN 0 COUNT 1')).split(' ');
  await app.expect([`SCAN ${cursor}`, '*2 $1 0 *1 $7 other:2']);
});

test('a refused subscription in a pipeline affects no other command', async (t) => {
  const { app } = await withUsers(t);
  await app.expect(
    ['SUBSCRIBE hidden', /^-NOPERM/],
    ['PING', '+PONG'],
    ['SUBSCRIBE app:a', /:1$/],
    ['SUBSCRIBE hidden', /^-NOPERM/],
    ['SUBSCRIBE app:b', /:2$/],
  );
});

test('a blocked client that loses its permission takes nothing', async (t) => {
  const { ada, app, access } = await withUsers(t);
  app.send('BLPOP app:q 0');
  await ada.until('INFO clients', /blocked_clients:1/);
  await access.setRole('app', {});
  await ada.call('RPUSH app:q x');
  assert.match(await app.next(), /^-NOPERM/);
  await ada.expect(['LLEN app:q', ':1']);
});

test("only an administrator sees and closes other users' connections", async (t) => {
  const { ada, app } = await withUsers(t);
  assert.doesNotMatch(await app.call('CLIENT LIST'), /user=ada/);
  await app.expect(['CLIENT KILL USER ada', ':0'], ['CLIENT KILL TYPE normal', ':0']);
  await ada.expect(['CLIENT LIST', /user=app/], ['CLIENT KILL USER app', ':1']);
});

test('a denial names the command that requires an administrator', async (t) => {
  const { app } = await withUsers(t);
  await app.expect(
    ['CONFIG SET notify-keyspace-events K', /^-NOPERM .* run config\|set, which requires an administrator$/],
    ['CONFIG RESETSTAT', /^-NOPERM .* run config\|resetstat, which requires an administrator$/],
  );
});

test('ACL shows permissions without credentials, predicts denials and logs them', async (t) => {
  const { ada, app } = await withUsers(t);
  await ada.expect(
    [
      'ACL LIST',
      /user ada on \S+ ~\* &\* \+@all \S+ user app on \S+ ~app:\* resetchannels &__key\* &app:\* \+@all -acl\|deluser -acl\|load -acl\|log/,
    ],
    ['ACL GETUSER app', / passwords \*0 /],
  );
  await app.expect(
    ['ACL USERS', '*1 $3 app'],
    ['ACL GETUSER ada', '$-1'],
    ['ACL DRYRUN ada ping', /not found$/],
  );
  const check = (command: string): string[] => [
    'EVAL',
    'return redis.acl_check_cmd(unpack(ARGV))',
    '0',
    ...command.split(' '),
  ];
  for (const command of ['SET app:a 1', 'PUBLISH app:c m', 'INFO', 'KEYS *', 'PUBSUB NUMPAT'])
    await app.expect([`ACL DRYRUN app ${command}`, '+OK'], [check(command), ':1'], [command, /^[^-]/]);
  for (const [command, reason, object] of [
    ['MGET app:a x', 'key', 'x'],
    ['WATCH w', 'key', 'w'],
    ['PUBLISH __key m', 'channel', '__key'],
    ['SUBSCRIBE c', 'channel', 'c'],
    ['FLUSHDB', 'command', 'flushdb'],
    ['DBSIZE', 'command', 'dbsize'],
    ['ACL LOG', 'command', 'acl.log'],
  ] as const) {
    await app.expect(
      [`ACL DRYRUN app ${command}`, new RegExp(`'${object}' ${reason}$`)],
      [check(command), '$-1'],
      [command, /^-NOPERM/],
    );
    await ada.expect([
      'ACL LOG 1',
      new RegExp(` ${reason} .* toplevel \\$6 object \\S+ ${object} \\$8 username \\$3 app `),
    ]);
  }
  await app.expect([['EVAL', "redis.call('get', 'y')", '0'], /ACL failure/], ['INFO keyspace', /Keyspace $/]);
  await ada.expect(
    ['ACL LOG 1', / lua \$6 object \$1 y /],
    ['INFO stats', /_cmd:3 \w+_key:3 \w+_channel:2 /],
  );
  await app.expect([`AUTH kvraft_ab_${'x'.repeat(43)} app`, /^-WRONGPASS/]);
  await ada.expect(['ACL LOG 1', / username \$13 kvraft_ab_\.\.\. /]);
});

test('PUBSUB in a script shows only the channels that its user can read', async (t) => {
  const { open, cluster } = await redisStage(t);
  await (await open()).expect(['SUBSCRIBE mine', /:1$/], ['SUBSCRIBE other', /:2$/]);
  const { access } = await cluster.client();
  await access.setRole('app', { read: ['redis/channels/mine'] });
  await access.setUser('app', { password: 'secret', roles: ['app'] });
  await access.setUser('ada', { password: 'secret', roles: ['admin'] });
  await (await cluster.client({ user: 'ada', password: 'secret' })).access.enable();
  const script = 'EVAL return(redis.call(unpack(ARGV))) 0 PUBSUB';
  await (
    await open()
  ).expect(
    ['AUTH app secret', '+OK'],
    [`${script} CHANNELS`, '*1 $4 mine'],
    [`${script} NUMSUB mine`, '*2 $4 mine :1'],
    [`${script} NUMSUB other`, /^-ERR ACL failure in script/],
  );
});
