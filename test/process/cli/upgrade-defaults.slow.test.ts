/** `kvraft upgrade --check` against a server of release 6 names the users whom the defaults of release 7 affect. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { connect } from '#dist/client/index.js';
import { kvraftIn } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { RELEASE_6, releasedBuild, whyNotBuildable } from '../../support/released.ts';

test(
  'upgrade --check names the users who lose something',
  { skip: whyNotBuildable(RELEASE_6) },
  async (t) => {
    const [RedisPort = 0] = await freePorts(1);
    await using cluster = await ProcessCluster.create(1, {}, () => ({ RedisPort }));
    cluster.builds.set(0, await releasedBuild(RELEASE_6));
    cluster.startAll();
    await cluster.leader();
    await until('the cluster version is 6', async () => (await cluster.status(0))?.release === 6);
    const servers = `127.0.0.1:${cluster.address(0).ClientPort}`;
    const warningsFor = async (token: string, ...where: string[]): Promise<string[]> => {
      const options = { env: { KVRAFT_TOKEN: token, KVRAFT_PROTECTED_MODE: 'false' } };
      const { code, stdout, stderr } = await kvraftIn(options, 'upgrade', '--check', '--json', ...where);
      assert.equal(code, 0, stderr);
      return (JSON.parse(stdout) as { readonly warnings: string[] }).warnings;
    };

    await using anonymous = await connect({ servers });
    await anonymous.access.setUser('root', { roles: ['admin'] });
    await anonymous.access.setRole('all', { write: ['redis/'] });
    await anonymous.access.setRole('reader', { read: ['redis/0/'] });
    await anonymous.access.setRole('careful', { write: ['redis/1/'], deny: ['function'] });
    for (const name of ['all', 'reader', 'careful']) await anonymous.access.setUser(name, { roles: [name] });
    const { token } = await anonymous.access.createToken('root');
    await using root = await connect({ servers, token });
    await root.access.enable();
    const redis = new Redis({ host: '127.0.0.1', port: RedisPort, username: 'root', password: token });
    t.after(() => redis.disconnect());
    await redis.call('ACL', 'SETUSER', 'open', 'on', 'nopass', '~a:*', '&*', '+@all');
    await redis.call('ACL', 'SETUSER', 'disabled', 'off', '>secret', '~a:*', '+@all');

    await t.test('it is silent if no user is affected', async () =>
      assert.deepEqual(await warningsFor(token, '--servers', servers), []),
    );

    await t.test('it names the users and the remedy for each default', async () => {
      await root.access.setRole('shop', { write: ['redis/1/'] });
      await root.access.setUser('shop', { roles: ['shop'] });
      await redis.call('ACL', 'SETUSER', 'cache', 'on', '>secret', '~a:*', '&+switch-master', '+@all');
      await redis.call('ACL', 'SETUSER', 'jobs', 'on', 'nopass', '~a:*', '&news', '+@all');
      for (const where of [
        ['--servers', servers],
        ['--config', cluster.configFile],
      ]) {
        const [libraries = '', passwords = '', events = '', ...others] = await warningsFor(token, ...where);
        assert.match(libraries, /the user "shop" can no longer change function libraries.*all Redis keys/);
        assert.match(passwords, /of the user "cache" works only on a Redis port.*kvraft token create/);
        assert.match(events, /the user "jobs" can no longer subscribe.*&\+switch-master/);
        assert.deepEqual(others, []);
      }
    });

    await t.test('it names the function libraries', async () => {
      await redis.call('FUNCTION', 'LOAD', "#!lua name=ids\nredis.register_function('f', function() end)");
      for (const where of [
        ['--servers', servers],
        ['--config', cluster.configFile],
      ])
        assert.match((await warningsFor(token, ...where)).at(-1) ?? '', /local variable.*the code of "ids" /);
      await redis.call('FUNCTION', 'FLUSH');
    });

    await t.test('it says so if it cannot see the users', async () => {
      const { token: own } = await root.access.createToken('reader');
      assert.match(
        (await warningsFor(own, '--servers', servers))[0] ?? '',
        /^cannot check which users .* as an administrator$/,
      );
      assert.match(
        (await warningsFor('', '--config', cluster.configFile))[0] ?? '',
        /^cannot check which users .* as an administrator$/,
      );
    });

    await t.test('it says so if it cannot see the libraries', async () =>
      assert.match(
        (await warningsFor('', '--config', cluster.configFile)).at(-1) ?? '',
        /^cannot check which function libraries .* as an administrator$/,
      ),
    );

    await t.test('a client can pass liftRestrictions to that server', async () => {
      await root.access.setRole('careful', { write: ['redis/1/'], liftRestrictions: true });
      assert.equal((await root.access.list()).roles.find(({ name }) => name === 'careful')?.deny, undefined);
    });
  },
);
