import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from '#dist/client/index.js';
import { kvraftIn } from '../../support/command.ts';
import { redisCluster } from '../../support/redis-data.ts';

test('the command line guards changes of roles, quotas and data', async (t) => {
  const { cluster, ports, redis, run, ok } = await redisCluster(t);
  const file = join(cluster.folder, 'keys.jsonl');
  const writeLines = (lines: readonly object[]): void =>
    writeFileSync(file, lines.map((line) => `${JSON.stringify(line)}\n`).join(''));

  await t.test('a removal that would add permissions needs --lift-restrictions', async () => {
    await ok('role', 'set', 'reader', '--rule', '~app:*', '--rule', '+@read');
    await ok('role', 'set', 'writer', '--write', 'redis/');
    await ok('user', 'add', 'ada', '--role', 'reader', '--role', 'writer', '--no-password');
    const before = await ok('role', 'list');
    const removals = [
      ['role', 'set', 'reader', '--rule', '~app:*'],
      ['user', 'roles', 'ada', 'writer'],
      ['role', 'remove', 'reader'],
    ];
    for (const args of [...removals, [...removals[0]!, '--dry-run']]) {
      const { code, stderr } = await run(...args);
      assert.equal(code, 2, args.join(' '));
      assert.match(stderr, /would add permissions.*"reader".*--lift-restrictions/);
    }
    assert.equal(await ok('role', 'list'), before);
    await ok('role', 'set', 'reader', '--rule', '~app:*', '--rule=-@all');
    await ok('user', 'roles', 'ada', 'writer', '--lift-restrictions');
    await ok('user', 'roles', 'ada', 'writer', 'reader');
    await ok('role', 'remove', 'reader', '--lift-restrictions');
    assert.match((await run('role', 'add', 'writer')).stderr, /already exists/);
  });

  await t.test('a quota and a load say how many keys they evict', async () => {
    writeLines(Array.from({ length: 300 }, (_, at) => ({ key: `cache/${at}`, value: 'v' })));
    await ok('load', file);
    const quota = ['quota', 'set', 'cache/', '--keys', '100', '--evict'];
    assert.match((await run(...quota, '--dry-run')).stderr, /evicts about 200 of the existing keys/);
    await ok('delete', '--prefix', 'cache/');
    await ok(...quota);
    assert.match(
      (await run('load', file)).stderr,
      /can evict about 200 keys[^]*it loses (about )?2\d\d keys/,
    );
  });

  await t.test('the fields of a hash get the time that they had left, as keys do', async () => {
    await redis.hset('session', 'code', '1');
    await redis.call('HEXPIRE', 'session', 600, 'FIELDS', 1, 'code');
    await ok('export', file, '--db', '0');
    // The same export, a day old.
    const line = JSON.parse(readFileSync(file, 'utf8')) as { exportedAt: number; elements: [string[]] };
    const elements = [['code', '1', String(Number(line.elements[0][2]) - 86_400_000)]];
    writeLines([{ ...line, exportedAt: line.exportedAt - 86_400_000, elements }]);
    await redis.del('session');
    await ok('load', file, '--db', '0');
    const [ttl] = (await redis.call('HTTL', 'session', 'FIELDS', 1, 'code')) as [number];
    assert.ok(ttl > 500 && ttl <= 600, String(ttl));
    writeLines([{ ...line, exportedAt: undefined, elements: [...elements, ['name', 'Ada']] }]);
    await ok('load', file, '--db', '0');
    assert.deepEqual(await redis.hkeys('session'), ['name'], 'the times in an older file are absolute');
  });

  await t.test('a key that exceeds the limits for new ones can be edited', async () => {
    const key = 'k'.repeat(400);
    await redis.set(key, 'old');
    const env = { VISUAL: 'sed -i s/old/new/' };
    const { stderr } = await kvraftIn({ env }, 'edit', key, '--db', '0', '--config', cluster.configFile);
    assert.equal(await redis.get(key), 'new', stderr);
  });

  await t.test('an edit obeys the limit on values, unless the value already exceeds it', async () => {
    const edit = async (bytes: number, ...args: string[]): Promise<string> => {
      writeFileSync(file, 'x'.repeat(bytes));
      const env = { VISUAL: `cp ${file}`, TMPDIR: cluster.folder };
      const { code, stderr } = await kvraftIn({ env }, 'edit', ...args, '--config', cluster.configFile);
      return code === 0 ? 'saved' : stderr;
    };
    await ok('put', 'plain', 'v');
    assert.match(await edit(1_200_000, 'plain'), /valueBytesMax is 1048576/);
    await redis.set('grown', 'v', 'EX', 600);
    for (const name of ['grown', 'created']) {
      assert.equal(await edit(1_200_000, name, '--db', '0'), 'saved');
      assert.equal(await redis.strlen(name), 1_200_000);
    }
    assert.ok((await redis.ttl('grown')) > 0);
    await ok('settings', 'set', 'valueBytesMax', '10000');
    await redis.set('small', 'v');
    for (const name of ['small', 'k'.repeat(400)])
      assert.match(await edit(10_001, name, '--db', '0'), /limit of 10000/);
    assert.equal(await edit(10_001, 'grown', '--db', '0'), 'saved');
    await ok('settings', 'reset', 'valueBytesMax');
  });

  await t.test(
    'a user who cannot write the progress marker loads without one, but cannot append',
    async () => {
      const root = { user: 'root', password: 'secret' };
      const servers = `127.0.0.1:${ports.ClientPort}`;
      await using anonymous = await connect({ servers });
      await anonymous.access.setUser(root.user, { password: root.password, roles: ['admin'] });
      await using admin = await connect({ servers, ...root });
      await admin.access.enable();
      for (const read of ['app/', '']) {
        await admin.access.setRole('app', { read: [read], write: ['app/', 'redis/'] });
        await admin.access.setUser('app', { password: 'secret', roles: ['app'] });
        writeLines([{ key: 'app/key', value: read }]);
        const env = { KVRAFT_USER: 'app', KVRAFT_PASSWORD: 'secret' };
        const { stderr } = await kvraftIn({ env }, 'load', file, '--servers', servers);
        assert.equal((await admin.get('app/key'))?.string(), read, stderr);

        const list = { key: 'redis/0/list', collection: 'list', elements: [['a']] };
        for (const first of [{ key: 'app/first', value: 'v' }, list]) {
          writeLines([first, { op: 'append', key: 'app/key', value: '!' }]);
          const refused = await kvraftIn({ env }, 'load', file, '--servers', servers);
          assert.notEqual(refused.code, 0);
          assert.match(refused.stderr, /has append lines, which need permission.*append twice/);
          assert.deepEqual(
            [await admin.get(first.key), (await admin.get('app/key'))?.string()],
            [null, read],
          );
        }
      }
    },
  );
});
