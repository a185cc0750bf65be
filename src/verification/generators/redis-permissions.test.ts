/** Generated commands from the whole table, by users who must not be able to change what they name. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { AccessChange } from '../../api/access-change.ts';
import { databasePrefix } from '../../api/redis/request.ts';
import { createPrng } from '../../base/prng.ts';
import { RELEASE, releaseOf } from '../../common/releases.ts';
import { commands } from '../../state/redis/table.ts';
import { largeCase } from '#test/support/full.js';
import { drawRole, isNamed } from '#test/support/policy/generated-roles.js';
import { Redis } from '#test/support/state/redis/redis.js';
import { RedisCommands } from './redis-commands.ts';

const LIBRARY = "#!lua name=shop\nredis.register_function('charge', function() return 1 end)";
const ROLES = {
  root: { manage: [''] },
  reader: { read: ['redis/'] },
  neighbor: { write: ['redis/1/'] },
  everything: { write: ['redis/'] },
  // As in Redis, a rule that allows these needs no key.
  patterns: { rules: ['%R~*', '&*', '+@all', '-flushall', '-flushdb', '-swapdb', '-function'] },
};

function withUsers(release = RELEASE): Redis {
  const redis = new Redis({}, release);
  const changes = Object.entries(ROLES).flatMap(([name, grants]): AccessChange[] => [
    { action: 'set-role', role: name, grants: { read: [], write: [], manage: [], ...grants } },
    { action: 'set-user', user: name, roles: [name] },
  ]);
  for (const change of [...changes, { action: 'switch', on: true } as const])
    assert.equal(redis.client.do(redis.nowMs, { op: 'access', change }).status, 'ok');
  return redis;
}

function callAs(redis: Redis, user: keyof typeof ROLES, ...args: string[]) {
  redis.user = user;
  return redis.call(...args);
}

test('no command lets a user change a key or a function outside its permissions', largeCase, () => {
  for (let seed = 0; seed < 6; seed++) {
    const redis = withUsers();
    const { machine } = redis.opened;
    const generator = new RedisCommands(createPrng(seed), { mistakes: 0, members: 4 });
    const contents = () => [machine.version, callAs(redis, 'root', 'function', 'dump')];
    for (const { name } of commands) {
      callAs(redis, 'root', 'function', 'load', 'replace', LIBRARY);
      for (const fill of ['set', 'hset', 'rpush', 'sadd', 'zadd', 'xadd'])
        callAs(redis, 'root', ...generator.valid(fill));
      const args = generator.valid(name);
      const before = contents();
      for (const user of ['reader', 'neighbor', 'patterns'] as const) {
        callAs(redis, user, ...args);
        assert.deepEqual(contents(), before, `${user}: ${args.join(' ')}`);
      }
    }
  }
});

test(
  'no command lets a user with generated roles read or change a key that they do not name',
  largeCase,
  () => {
    const prefix = databasePrefix(0);
    for (let seed = 0; seed < 2; seed++) {
      const prng = createPrng(seed);
      const redis = withUsers();
      const generator = new RedisCommands(prng, { mistakes: 0, members: 4 });
      const change = (change: AccessChange) => {
        redis.user = 'root';
        assert.equal(redis.client.do(redis.nowMs, { op: 'access', change }).status, 'ok');
      };
      // As in Redis, a pattern for reading lets XREADGROUP move a consumer group.
      for (const { name } of commands.filter((row) => row.name !== 'xreadgroup')) {
        for (const fill of ['set', 'hset', 'rpush', 'sadd', 'zadd', 'xadd'])
          callAs(redis, 'root', ...generator.valid(fill));
        const keys = (callAs(redis, 'root', 'keys', '*') as string[]).filter((key) => /^\w+$/.test(key));
        const areas = { names: keys, prefixes: keys.map((key) => prefix + key) };
        const roles = Array.from({ length: 3 }, () => drawRole(prng, areas));
        for (const [at, grants] of roles.entries())
          change({ action: 'set-role', role: `drawn-${at}`, grants });
        change({ action: 'set-user', user: 'reader', roles: roles.map((_, at) => `drawn-${at}`) });
        const dumpsOf = (names: string[]) => names.map((key) => callAs(redis, 'root', 'dump', key));
        const unwritable = keys.filter((key) => !isNamed(roles, 'write', prefix + key));
        const [args, before] = [generator.valid(name), dumpsOf(unwritable)];
        const describe = `${JSON.stringify(roles)}: ${args.join(' ')}`;
        callAs(redis, 'reader', ...args);
        assert.deepEqual(dumpsOf(unwritable), before, describe);
        for (const key of keys.filter((each) => !isNamed(roles, 'read', prefix + each)))
          assert.match(String(callAs(redis, 'reader', 'dump', key)), /NOPERM/, describe);
      }
    }
  },
);

test('a script predicts the stricter rules, which begin with their cluster version', () => {
  const stricter = releaseOf('confinedWrites');
  for (const [user, args, isAllowed] of [
    ['neighbor', ['function', 'load', LIBRARY], false],
    ['everything', ['function', 'load', LIBRARY], true],
    ['patterns', 'hgetex h pxat 1 fields 1 a'.split(' '), false],
    ['patterns', 'hgetex h fields 1 a'.split(' '), true],
  ] as const)
    for (const release of [stricter - 1, stricter]) {
      const redis = withUsers(release);
      const predicted = callAs(redis, user, 'eval', 'return redis.acl_check_cmd(unpack(ARGV))', '0', ...args);
      const isDenied = String(callAs(redis, user, ...args)).includes('NOPERM');
      const expected = isAllowed || release < stricter;
      assert.deepEqual(
        [predicted === 1, !isDenied],
        [expected, expected],
        `${user} ${args[0]} at ${release}`,
      );
    }
});
