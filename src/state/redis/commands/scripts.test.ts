import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DEFAULT_SETTINGS } from '../../../api/settings.ts';
import { checkSaved } from '#test/support/state/kv.js';
import { namespaces, prefixRange } from '../../format/namespaces.ts';
import { sha1Of } from '../lua/script-store.ts';
import { assertError, Redis, replyOf, type Parsed } from '#test/support/state/redis/redis.js';
import { largeCase } from '#test/support/full.js';

const exists = (redis: Redis, ...sources: string[]): Parsed =>
  redis.call('script', 'exists', ...sources.map(sha1Of));

test('an error keeps the writes of a script, and an exceeded limit discards them', () => {
  const redis = new Redis();
  assertError(redis.call('eval', `redis.call('incr', 'n') error('stop')`, 0), /stop/);
  for (const [source, pattern] of [
    [`while true do pcall(redis.pcall, 'get', 'n') end`, /work limit/],
    [`pcall(string.find, ('a'):rep(1e4), ('a?'):rep(1e4))`, /stack limit/],
    [
      `local s = ('x'):rep(1e6) s = s${' .. s'.repeat(9)} pcall(function() return s${' .. s'.repeat(30)} end)`,
      /memory limit/,
    ],
  ] as const) {
    assertError(redis.call('eval', `redis.call('incr', 'n') ${source}`, 0), pattern);
  }
  assert.equal(redis.call('get', 'n'), '1');
});

test('a block pays for compiling each of its scripts once, whether or not it is cached', largeCase, () => {
  const redis = new Redis();
  const source = (i: number): string => `if false then ${'x = y + 1 '.repeat(10_000)} end return ${i}`;
  const before = redis.opened.machine.replayMs;
  const shas = [redis.call('script', 'load', source(0)) as string];
  const compileMs = redis.opened.machine.replayMs - before;
  // Together, these take twice the limit to compile.
  while (shas.length * compileMs < 2 * DEFAULT_SETTINGS.redisWorkMsBase)
    shas.push(redis.call('script', 'load', source(shas.length)) as string);
  assertError(redis.block(shas.map((sha) => `evalsha ${sha} 0`)), /work limit/);
  const alternating = shas.flatMap(() => [0, 1]);
  const loadedMs = redis.opened.machine.replayMs;
  assert.deepEqual(redis.block(alternating.map((i) => `evalsha ${shas[i]} 0`)), alternating);
  assert.ok(redis.opened.machine.replayMs - loadedMs < compileMs, 'cached scripts take no time to replay');
});

test('a script leaves the database and the protocol of its block unchanged', () => {
  const redis = new Redis();
  const script = `redis.setresp(3) redis.call('select', 2) redis.call('set', 'a', 1)`;
  const commands = [
    ['zadd', 'z', '1', 'm'],
    ['eval', script, '0'],
    ['exists', 'a'],
    ['zpopmin', 'z', '1'],
  ];
  const { value } = redis.send({ commands, watched: [] });
  assert.equal(Buffer.from(value!).toString(), '*4\r\n:1\r\n$-1\r\n:0\r\n*2\r\n$1\r\nm\r\n$1\r\n1\r\n');
  for (const line of ['blpop l 0', 'xread block 0 streams x $']) {
    const commands = [['eval', 'return redis.call(unpack(ARGV))', '0', ...line.split(' ')]];
    assert.equal(redis.send({ commands }).status, 'ok');
  }
});

test('scripts and their random numbers are replicated state', () => {
  const source = `redis.call('rpush', 'l', math.random(1e9)) return redis.call('lrange', 'l', 0, -1)`;
  const [first, second] = [new Redis(), new Redis()];
  const replies = [first, second].map((redis) => {
    const sha = redis.call('script', 'load', source) as string;
    redis.call('evalsha', sha, 0);
    if (redis === second) {
      checkSaved(redis.opened);
      redis.opened.machine.load();
    }
    return redis.call('evalsha', sha, 0) as string[];
  });
  assert.deepEqual(replies[0], replies[1]);
  assert.equal(new Set(replies[0]).size, 2);
  assert.equal(first.opened.machine.stateHash(), second.opened.machine.stateHash());
  // The engine has compiled the script, but this state does not have it.
  assertError(new Redis().call('evalsha', sha1Of(source), 0), /^NOSCRIPT/);
});

test('EVAL evicts the scripts that were not used recently, and never loaded ones', largeCase, () => {
  const redis = new Redis();
  redis.call('script', 'load', 'return "loaded"');
  for (const name of ['idle', 'busy', 'loaded later']) redis.call('eval', `return "${name}"`, 0);
  redis.call('script', 'load', 'return "loaded later"');
  for (let i = 0; i < 1_100; i++) {
    redis.call('eval', `return ${i}`, 0);
    if (i % 100 === 0) assert.equal(redis.call('evalsha', sha1Of('return "busy"'), 0), 'busy');
  }
  assert.deepEqual(exists(redis, 'return "loaded"', 'return "loaded later"', 'return "idle"'), [1, 1, 0]);
  assert.deepEqual(exists(redis, 'return 600', 'return 601', 'return 1099'), [0, 1, 1]);
  checkSaved(redis.opened);
});

test('the size of scripts is limited, and SCRIPT FLUSH leaves no row', () => {
  const redis = new Redis();
  const rowCount = (): number => [...redis.opened.storage.range(prefixRange(namespaces.redis))].length;
  const large = (i: number): string => `return ${i} --`.padEnd(2 * 1024 * 1024, 'x');
  assertError(redis.call('eval', `${large(0)}x`, 0), /exceeds the limit/);
  assertError(redis.call('eval', 'return (', 0), /Error compiling/);
  assert.equal(rowCount(), 0);
  for (let i = 0; i < 5; i++) assert.equal(redis.call('eval', large(i), 0), i);
  assert.deepEqual(exists(redis, large(0), large(1)), [0, 1]);
  redis.call('script', 'load', large(1));
  assert.equal(redis.call('script', 'flush'), 'OK');
  assert.equal(rowCount(), 0);
});

test('a script that has run is unknown after a flush, also within a block, and after loading a state without it', () => {
  const redis = new Redis();
  const sha = sha1Of('return 1');
  const runTwice = (): void => {
    redis.call('script', 'load', 'return 1');
    for (let i = 0; i < 2; i++) assert.equal(redis.call('evalsha', sha, 0), 1);
  };
  runTwice();
  assert.deepEqual(redis.block(['script flush', `script exists ${sha}`]), ['OK', [0]]);
  assertError(redis.call('evalsha', sha, 0), /^NOSCRIPT/);
  runTwice();
  const { machine, storage } = redis.opened;
  machine.save();
  storage.delete(`${namespaces.redis}script/${sha}`);
  machine.load();
  assertError(redis.call('evalsha', sha, 0), /^NOSCRIPT/);
});

test('a script has the permissions of its caller', () => {
  const redis = new Redis();
  const grants = { read: ['redis/0/shared'], write: ['redis/0/own:'], manage: [] };
  for (const change of [
    { action: 'set-role', role: 'r', grants },
    { action: 'set-user', user: 'u', roles: ['r'] },
    { action: 'set-user', user: 'root', roles: ['admin'] },
    { action: 'switch', on: true },
  ] as const)
    redis.client.do(1, { op: 'access', change });
  redis.user = 'u';
  for (const [line, isAllowed] of [
    ['set own:a 1', true],
    ['get shared', true],
    ['set shared 1', false],
    ['get secret', false],
  ] as const) {
    const run = (name: string): Parsed =>
      redis.call('eval', `return redis.${name}(unpack(ARGV))`, 0, ...line.split(' '));
    assert.equal(run('acl_check_cmd'), isAllowed ? 1 : null);
    if (isAllowed) assert(!(run('call') instanceof Error));
    else assertError(run('call'), /^ERR ACL failure in script: User u has no permissions/);
  }
  assertError(redis.call('eval', `redis.call('select', 1) redis.call('set', 'own:a', 1)`, 0), /ACL failure/);
  assertError(redis.call('eval', 'return 1', 1, 'secret'), /^NOPERM/);
  assertError(redis.call('script', 'flush'), /^NOPERM/);
});

test('tables without fields make a reply cheaper from cluster version 7, and give the same one', () => {
  const tables =
    "local t = {} for i = 1, 100 do t[i] = { i, {} } end return { t, { ok = 'fine' }, { 1, x = 2 } }";
  const [before, now] = [6, 7].map((release) => {
    const commands = [tables, 'return tostring(os.clock())'].map((source) => ['eval', source, '0']);
    return replyOf(new Redis({}, release).send({ commands, watched: [] })) as [unknown, string];
  });
  assert.deepEqual(now![0], before![0]);
  assert.ok(Number(now![1]) < Number(before![1]));
});
