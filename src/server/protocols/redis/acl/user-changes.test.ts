import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { useCheapPasswords } from '#test/support/common/cheap-passwords.js';
import { CLOSED, redisStage } from '#test/support/server/protocols/redis/redis.js';
import { AccessManager } from '../../../../client/access-manager.ts';
import { hashPassword, passwordSetOf } from '../../../../common/password-hash.ts';

const DENIED = /^-NOPERM/;

/** The administrator `ada` has given `app` these rules. Both have logged in. */
async function withRules(t: TestContext, rules: string) {
  useCheapPasswords(t);
  const stage = await redisStage(t);
  const anonymous = await stage.cluster.client();
  await anonymous.access.setUser('ada', { password: 'secret', roles: ['admin'] });
  const db = await stage.cluster.client({ user: 'ada', password: 'secret' });
  await db.access.enable();
  const [ada, app] = [await stage.open(), await stage.open()];
  await ada.expect(['AUTH ada secret', '+OK'], [`ACL SETUSER app on >pw ${rules}`, '+OK']);
  await app.expect(['AUTH app pw', '+OK']);
  const withToken = async (user = 'app') =>
    stage.cluster.client({ token: (await db.access.createToken(user)).token });
  return { stage, db, ada, app, withToken };
}

test('key patterns apply in every database, in blocks, scripts and listings', async (t) => {
  const { db, ada, app } = await withRules(t, '~*:own %R~r? %W~w[0-9] +@all');
  await db.settings.set('redisDatabases', 2_000);
  await ada.expect(['SELECT 1999', '+OK'], ['MSET other 1 r1 2', '+OK']);
  await app.expect(
    ['SELECT 1999', '+OK'],
    ['SET w1 1', '+OK'],
    ['GET r1', /2/],
    ['KEYS *', /^(?![^]*other)[^]*r1/],
    ['SCAN 0', /^(?![^]*other)[^]*r1/],
    ['SET a:own 1', '+OK'],
  );
  for (const command of [
    'GET w1',
    'SET w1 2 GET',
    'DEL r1',
    'GET other',
    'RENAME other a:own',
    'WATCH other',
  ])
    await app.expect([command, DENIED]);
  await app.expect(['SORT b:own BY oth*', /denied/]);
  assert.match(await app.call(['EVAL', "return redis.call('get', 'other')", '0']), /^-.*permissions/);
});

test('on other protocols, patterns grant only the Redis keys that they match', async (t) => {
  const { withToken, db, ada } = await withRules(t, '~*:own %W~w* +@all');
  await ada.expect(['MSET a:own 1 other 2 w 3', '+OK']);
  await db.put('b:own', '4');
  const app = await withToken();
  await app.get('redis/0/a:own');
  for (const key of ['redis/0/other', 'redis/0/w', 'b:own']) {
    await assert.rejects(app.get(key), { code: 'PERMISSION_DENIED' });
    await assert.rejects(app.put('b:own', ''), { code: 'PERMISSION_DENIED' });
  }
  for await (const { key } of app.keys({ prefix: 'redis/0/' })) assert.equal(key, 'redis/0/a:own');
  await assert.rejects(app.access.setUser('c', { roles: ['admin'] }), { code: 'PERMISSION_DENIED' });
});

test('ACL SETUSER neither creates nor changes an administrator', async (t) => {
  const { withToken, app } = await withRules(t, '~* &* +@all');
  await app.expect(
    ['ACL SETUSER ada >mine', /^-/],
    ['ACL DELUSER ada', /^-/],
    ['ACL SETUSER b on >pw ~* &* +@all', '+OK'],
  );
  const b = await withToken('b');
  await assert.rejects(b.access.setUser('c', { roles: ['admin'] }), { code: 'PERMISSION_DENIED' });
  await assert.rejects(b.put('outside', ''), { code: 'PERMISSION_DENIED' });
});

test('a refused rule changes nothing, and a removed password stops working at once', async (t) => {
  const { stage, ada, app } = await withRules(t, '~a +get');
  await ada.expect(
    ['ACL SETUSER app +set +nothing', /^-ERR Error in ACL SETUSER modifier/],
    ['ACL SETUSER app (~b +get)', /selector/i],
  );
  await app.expect(['SET a 1', DENIED], ['ACL SETUSER app +@all', DENIED]);
  await ada.expect(['ACL SETUSER app >new <pw +set', '+OK']);
  await app.expect(['SET a 1', '+OK']);
  await (await stage.open()).expect(['AUTH app pw', /^-WRONGPASS/], ['AUTH app new', '+OK']);
  await ada.expect(['ACL SETUSER app off', '+OK']);
  await (await stage.open()).expect(['AUTH app new', /^-WRONGPASS/]);
});

test('the connections of a deleted user close, and so does a subscriber that loses its channel', async (t) => {
  const { stage, ada, app } = await withRules(t, '&n?ws +@all');
  const subscriber = await stage.open();
  await subscriber.expect(
    ['AUTH app pw', '+OK'],
    ['PSUBSCRIBE new?', DENIED],
    ['SUBSCRIBE news', /subscribe/],
  );
  await ada.expect(['ACL SETUSER app resetchannels', '+OK']);
  assert.equal(await subscriber.next(), CLOSED);
  await app.expect(['PING', '+PONG']);
  await ada.expect(['ACL DELUSER app absent', ':1']);
  assert.equal(await app.next(), CLOSED);
});

test('the channels of Sentinel events obey channel rules', async (t) => {
  const { ada, app } = await withRules(t, '~* &+sdown +@all');
  await app.expect(['SUBSCRIBE +switch-master', DENIED], ['SUBSCRIBE +sdown', /subscribe/]);
  await ada.expect(['ACL SETUSER app resetchannels', '+OK']);
  assert.equal(await app.next(), CLOSED);
});

test('a user with prefixes can subscribe to Sentinel events, but gets nothing that clients publish there', async (t) => {
  const { stage, db, ada } = await withRules(t, '+@all');
  await db.access.setRole('news', { read: ['redis/channels/news'] });
  await db.access.setUser('reader', { password: 'pw', roles: ['news'] });
  const reader = await stage.open();
  await reader.expect(
    ['AUTH reader pw', '+OK'],
    ['SSUBSCRIBE +switch-master', DENIED],
    ['SUBSCRIBE +switch-master', /subscribe/],
    ['SUBSCRIBE news', /subscribe/],
  );
  await ada.expect(['PUBLISH +switch-master secret', /^:/], ['PUBLISH news public', ':1']);
  assert.match(await reader.next(), /public$/);
});

test('a watch shows only the keys that a pattern lets the user read, and ends when those change', async (t) => {
  const { withToken, ada } = await withRules(t, '~*:own %W~w* +@all');
  const app = await withToken();
  const { version } = await app.put('redis/0/first:own', '');
  const changes = app.watch({ prefix: 'redis/', fromVersion: version + 1 })[Symbol.asyncIterator]();
  await ada.expect(['MSET other 1 w 2', '+OK'], ['SET z:own 3', '+OK']);
  assert.match(JSON.stringify(await changes.next()), /^(?!.*redis\/0\/(other|w)).*redis\/0\/z:own/);
  await ada.expect(['ACL SETUSER app -select', '+OK'], ['SET z:own 4', '+OK']);
  await assert.rejects(changes.next(), { code: 'COMPACTED' });
});

test('broadcast tracking follows the key patterns, and keyspace events the channel patterns', async (t) => {
  const { stage, ada, app } = await withRules(t, '~*:own &__keyspace@0__:a* +@all');
  const subscriber = await stage.open();
  await app.expect(['HELLO 3', /proto/], ['CLIENT TRACKING on BCAST', '+OK']);
  await subscriber.expect(
    ['AUTH app pw', '+OK'],
    ['PSUBSCRIBE __keyspace@0__:*', DENIED],
    ['SUBSCRIBE __keyevent@0__:set', DENIED],
    ['SUBSCRIBE __keyspace@0__:b:own', DENIED],
    ['PSUBSCRIBE __keyspace@0__:a*', /psubscribe/],
  );
  await ada.expect(
    ['CONFIG SET notify-keyspace-events KEA', '+OK'],
    ['SET other 1', '+OK'],
    ['SET b:own 1', '+OK'],
    ['SET another 1', '+OK'],
  );
  assert.match(await app.next(), /invalidate \*1 \$5 b:own$/);
  assert.match(await subscriber.next(), /__keyspace@0__:another \$3 set$/);
});

test('a user cannot give itself further passwords, or accept any', async (t) => {
  const { withToken } = await withRules(t, '+get');
  const { access } = await withToken();
  assert.ok(access instanceof AccessManager);
  const { salt, hash } = await hashPassword('other');
  for (const hashes of ['any', [hash, hash]] as const)
    await assert.rejects(
      access.change({ action: 'set-user', user: 'app', password: passwordSetOf(salt, hashes) }),
      { code: 'PERMISSION_DENIED' },
    );
  await access.setUser('app', { password: 'other' });
});

test('a rule alone allows loading a function, whose commands and keys are checked for each caller', async (t) => {
  const { app } = await withRules(t, '~*:own +function|load +fcall +get');
  const code =
    "#!lua name=l\nredis.register_function('f', function(_, args) return redis.call(unpack(args)) end)";
  await app.expect(
    [['FUNCTION', 'LOAD', code], '$1 l'],
    ['FUNCTION FLUSH', DENIED],
    ['FCALL f 0 get a:own', '$-1'],
    ['FCALL f 0 get other', /^-.*permissions to access/],
    ['FCALL f 0 del a:own', /^-.*permissions to run/],
  );
});
