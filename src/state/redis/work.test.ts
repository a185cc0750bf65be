import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DEFAULT_SETTINGS } from '../../api/settings.ts';
import { assertError, lowerSettings, Redis } from '#test/support/state/redis/redis.js';
import { LimitExceeded } from './aborted.ts';
import { UNITS_PER_MS, Work } from './work.ts';

const BASE = DEFAULT_SETTINGS.redisWorkMsBase * UNITS_PER_MS;

const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i));

/** A database with a list, a hash, a large string and 1,000 small ones. */
function filled(): Redis {
  // The string does not fit into the working set.
  const redis = new Redis({ workingSetBytes: 384 * 1024 });
  redis.call('rpush', 'list', ...numbers(2_000));
  redis.call('hset', 'hash', ...numbers(2_000));
  redis.call('set', 'string', 'x'.repeat(100_000));
  redis.call('mset', ...numbers(2_000).map((i) => `key:${i}`));
  return redis;
}

test('saved work counts against the budget, but sends no pulse', (t) => {
  const pulse = t.mock.fn();
  const work = new Work(pulse);
  work.begin(DEFAULT_SETTINGS, []);
  work.chargeSaved(BASE);
  assert.equal(pulse.mock.callCount(), 0);
  assert.throws(() => work.chargeSaved(1), LimitExceeded);
});

test('stored data earns work when a request first uses it, and repetitions and new data earn nothing', (t) => {
  const redis = filled();
  const end = t.mock.method(Work.prototype, 'end');
  const earnedBy = (body: string, times: number): number => {
    redis.call('eval', `for i = 1, ARGV[1] do ${body} end`, 0, times);
    return (end.mock.calls.at(-1)!.this as Work).budget;
  };
  for (const [body, earns] of [
    [`redis.call('lrange', 'list', 0, -1)`, true],
    [`redis.call('hgetall', 'hash')`, true],
    [`redis.call('get', 'string')`, true],
    [`redis.call('getrange', 'string', 0, -1)`, true],
    [`redis.call('bitcount', 'string')`, true],
    [`redis.call('keys', 'key:*')`, true],
    [`redis.call('exists', 'key:0')`, true],
    [
      `redis.call('copy', 'list', 'c' .. i) redis.call('lrange', 'c' .. i, 0, -1) redis.call('del', 'c' .. i)`,
      true,
    ],
    [`redis.call('get', 'absent:' .. i)`, false],
    [`redis.call('set', 'n' .. i, i) redis.call('keys', 'n*') redis.call('del', 'n' .. i)`, false],
    [
      `for _ = 1, 200 do redis.call('rpush', 'n', i) end redis.call('lrange', 'n', 0, -1) redis.call('del', 'n')`,
      false,
    ],
  ] as const) {
    const [never, once, often] = [0, 1, 5].map((times) => earnedBy(body, times)) as [number, number, number];
    assert.equal(once > never, earns, body);
    assert.equal(often, once, body);
  }
});

test('a loop that only creates keys ends at the base budget', () => {
  const redis = filled();
  const before = redis.opened.machine.replayMs;
  const endless = `local v = ('x'):rep(1000) for i = 1, 1e9 do redis.call('set', 'new:' .. i, v) end`;
  assertError(redis.call('eval', endless, 0), /work limit.*redisWorkMsBase is 500$/);
  assert(redis.opened.machine.replayMs - before < 1.01 * DEFAULT_SETTINGS.redisWorkMsBase);
});

test('the budget grows with the request and its data up to the ceiling, and the refusal names the setting', () => {
  const settings = { ...DEFAULT_SETTINGS, redisWorkMsMax: 2 * DEFAULT_SETTINGS.redisWorkMsBase };
  const refusalOf = (work: Work): string => {
    work.charge(work.budget - work.used);
    try {
      work.charge(1);
    } catch (error) {
      if (error instanceof LimitExceeded) return error.setting;
    }
    return assert.fail('the charge was not refused');
  };
  const work = new Work(() => undefined);
  work.begin(settings, []);
  assert.deepEqual([work.budget, refusalOf(work)], [BASE, 'redisWorkMsBase']);
  work.begin(settings, [numbers(1_000)]);
  assert(work.budget > BASE);
  work.earnData(1e9, 0);
  assert.deepEqual([work.budget, refusalOf(work)], [2 * BASE, 'redisWorkMsMax']);
});

test('requests at different positions in the log have different seeds', () => {
  const work = new Work(() => undefined);
  const seeds = new Set<number>();
  for (let index = 0; index < 20; index++) {
    work.beginEntry(index);
    for (let request = 0; request < 20; request++) {
      work.begin(DEFAULT_SETTINGS, []);
      seeds.add(work.seed(1_000, 7));
    }
  }
  assert.equal(seeds.size, 400);
});

test('a script that scans, deletes and counts keys does work in proportion to their number', () => {
  const script = `local cursor, left = '0', redis.call('dbsize')
    repeat
      local page = redis.call('scan', cursor, 'count', 5)
      for _, key in ipairs(page[2]) do left = left - redis.call('del', key) end
      assert(redis.call('dbsize') == left)
      cursor = page[1]
    until cursor == '0'
    redis.call('set', 'new', 1)
    return {redis.call('dbsize'), redis.call('keys', '*')}`;
  const [small, large] = [500, 2_000].map((count) => {
    const redis = new Redis();
    redis.call('mset', ...numbers(2 * count));
    const before = redis.opened.machine.replayMs;
    assert.deepEqual(redis.call('eval', script, 0), [1, ['new']]);
    return redis.opened.machine.replayMs - before;
  }) as [number, number];
  assert(large < 4.1 * small, `${large} ms for four times the keys of ${small} ms`);
});

test('the ceiling refuses no removal for its size, but ends a loop of them', (t) => {
  const redis = new Redis();
  const members = numbers(4_000);
  for (const key of ['score', 'rank', 'lex'])
    redis.call('zadd', key, ...members.flatMap((each) => [0, each]));
  redis.call('zadd', 'score', 1, 'last');
  redis.call('rpush', 'list', ...members, ...members);
  redis.block(['xgroup create stream group 0 mkstream', ...members.map((i) => `xadd stream 1-${i} a b`)]);
  for (const consumer of ['a', 'b'])
    redis.call('xreadgroup', 'group', 'group', consumer, 'count', 2_000, 'streams', 'stream', '>');
  lowerSettings(t, { redisWorkMsMax: 0.5 });
  assertError(redis.call('lpos', 'list', 'absent'), /redisWorkMsMax/);
  assert.equal(redis.call('zremrangebyscore', 'score', 0, 0), 4_000);
  assert.deepEqual(redis.block(['zremrangebyrank rank 1 -1', 'zremrangebylex lex (0 +']), [3_999, 3_999]);
  assert.equal(redis.call('xgroup', 'delconsumer', 'stream', 'group', 'a'), 2_000);
  assert.equal(redis.call('lrem', 'list', 0, 7), 2);
  assertError(redis.block(members.map(() => 'lrem list 0 absent')), /redisWorkMsMax/);
});
