import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSaved } from '#test/support/state/kv.js';
import { assertError, Redis } from '#test/support/state/redis/redis.js';
import { encodeCommand } from '../commands.ts';
import type { KvOptions } from '../options.ts';
import { largeCase } from '#test/support/full.js';

const MIB = 2 ** 20;
const SETTING = 'redisRequestMemoryBytesMax';
const REFUSAL =
  /nothing was executed: request less at once; the replicated setting redisRequestMemoryBytesMax is 16777216$/;

const note = ({ opened, nowMs }: Redis, server: number, bytes: number): string =>
  opened.machine.apply(encodeCommand({ command: 'note-memory', server, bytes }), nowMs).status;

const change = (redis: Redis, value: number | null): unknown =>
  redis.client.do(redis.nowMs, {
    op: 'access',
    change: { action: 'set-settings', settings: { [SETTING]: value } },
  });

function small(options: Partial<KvOptions> = {}): Redis {
  const redis = new Redis({ valueBytesMax: 16 * MIB, ...options });
  note(redis, 0, 16 * MIB);
  return redis;
}

test('the limit follows the smallest member unless it is set, and survives a restart', () => {
  const redis = new Redis({ requestMemoryBytes: 64 * MIB });
  const { machine } = redis.opened;
  const limitMib = (): number => machine.settings[SETTING] / MIB;
  machine.apply(machine.memory.reportCommand(0) ?? assert.fail(), redis.nowMs);
  assert.deepEqual([limitMib(), machine.memory.reportCommand(0)], [64, null]);
  note(redis, 1, 32 * MIB);
  assert.equal(limitMib(), 32);
  change(redis, 100 * MIB);
  note(redis, 2, 20 * MIB);
  assert.equal(limitMib(), 100);
  change(redis, null);
  checkSaved(redis.opened);
  machine.load();
  assert.deepEqual([limitMib(), machine.memory.removalCommand([0, 1, 2])], [20, null]);
  machine.apply(machine.memory.removalCommand([0, 1]) ?? assert.fail(), redis.nowMs);
  assert.equal(limitMib(), 32);
});

test('every way to use much memory is refused, and changes nothing', largeCase, () => {
  const redis = small();
  for (let at = 0; at < 16; at++) {
    redis.call('set', `v${at}`, String(at).padEnd(MIB, '.'));
    redis.call('rpush', 'list', String(at).padEnd(MIB, '.'));
  }
  redis.call('sadd', 'set', '');
  redis.call('mset', 'a', 'a'.repeat(2_500), 'b', 'b'.repeat(2_500));
  const keys = Array.from({ length: 16 }, (_, at) => `v${at}`);
  const script = (text: string): string[] => ['eval', `redis.call('del', 'set') ${text}`, '0'];
  const copies = `local t, v = {}, redis.call('get', 'v0') for i = 1, 16 do t[i] = v end`;
  const { version } = redis.opened.machine;
  for (const args of [
    ['lpop', 'list', '16'],
    ['mget', ...keys],
    ['bitop', 'or', 'out', ...keys],
    ['srandmember', 'set', '-300000'],
    ['lcs', 'a', 'b'],
    ['dump', 'list'],
    ['set', 'v0', 'x'.repeat(5 * MIB)],
    script(`${copies} return t`),
    script(`${copies} return redis.call('exists', unpack(t))`),
    script(`${copies} return #table.concat(t)`),
    script('local t, u = {}, {} for i = 1, 600 do t[i] = i u[i] = t end return u'),
    script(`for i = 0, 15 do redis.call('memory', 'usage', 'v' .. i) end`),
    script(`for i = 1, 20000 do redis.call('hset', i, 'f', 1) end`),
  ])
    assertError(redis.call(...args), REFUSAL);
  assertError(redis.block(['del set', ...keys.map((key) => `get ${key}`)]), REFUSAL);
  // A script must not reset what the block has collected.
  const reads = keys.flatMap((key) => [['get', key], script(`redis.call('ping')`)]);
  assert.match(String(redis.send({ commands: reads, watched: [] }).value), /redisRequestMemoryBytesMax/);
  assert.equal(redis.opened.machine.version, version);
});

test('what a request no longer needs does not count', largeCase, () => {
  const redis = small();
  for (let at = 0; at < 32; at++) {
    redis.call('set', `v${at}`, String(at).padEnd(MIB, '.'));
    redis.call('rpush', 'list', String(at).padEnd(MIB, '.'));
  }
  const reader = `local n = 0 for i = 0, 31 do n = n + #redis.call('get', 'v' .. i) collectgarbage() end return n`;
  assert.equal(redis.call('eval', reader, 0), 32 * MIB);
  assert.equal(redis.call('copy', 'list', 'out'), 1);
  assert.equal(redis.call('ltrim', 'list', 0, 0), 'OK');
});

test('the audit log does not get every use of the same key', () => {
  const redis = small();
  redis.opened.machine.redis.reportAccesses();
  const script = `for i = 1, 10000 do redis.call('incr', 'count') end redis.call('get', 'last')`;
  const { accesses = [] } = redis.send({ commands: [['eval', script, '0']] });
  assert(accesses.length < 2_000, `${accesses.length} accesses`);
  assert.equal(accesses.at(-1)?.key, 'redis/0/last');
});

test('a collection that is missing or has been emptied is not charged again and again', () => {
  const redis = small();
  for (const calls of ["redis.call('sismember','s',i)", "redis.call('rpush','l',i) redis.call('lpop','l')"])
    assert.equal(redis.call('eval', `for i=1,30000 do ${calls} end return 1`, '0'), 1);
});
