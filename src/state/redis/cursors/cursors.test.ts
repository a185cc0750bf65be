import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../../base/prng.ts';
import type { AccessChange } from '../../../api/access-change.ts';
import { NO_ORIGIN } from '../../../api/redis/request.ts';
import { firstCursor, parseCursor } from './format.ts';
import { byTier, largeCase } from '#test/support/full.js';
import { checkSaved } from '#test/support/state/kv.js';
import { assertError, Redis } from '#test/support/state/redis/redis.js';

const keyAt = (at: number): string => `site:prices:${String(at).padStart(7, '0')}`;

function filled(count: number): Redis {
  const redis = new Redis();
  for (let from = 0; from < count; from += 10_000) {
    const length = Math.min(10_000, count - from);
    redis.call('mset', ...Array.from({ length }, (_, at) => [keyAt(from + at), 1]).flat());
  }
  return redis;
}

/** How public scripts carry a cursor to their next call. */
const CONVERSIONS = [
  'c',
  'tonumber(c)',
  'tostring(tonumber(c))',
  "'' .. (c + 0)",
  "string.format('%d', c)",
  'cjson.decode(cjson.encode({tonumber(c)}))[1]',
  'cmsgpack.unpack(cmsgpack.pack(tonumber(c)))',
];

/** Counts and removes the elements that a kind of scan finds. */
const loop = (scan: string, remove: string, conversion: string, step = 1): string => `
  local c, count = 0, 0
  repeat
    local page = redis.call(${scan}, c, 'match', 'site:*')
    for i = 1, #page[2], ${step} do count = count + 1 ${remove && `redis.call(${remove}, page[2][i])`} end
    c = page[1]
    c = ${conversion}
  until tonumber(c) == 0
  return count`;

/** Scripts got positions instead of cursors before release 5, and may have stored them. */
const positionOf = (key: string): string =>
  `1${Buffer.from(key)
    .values()
    .map((code) => String(code).padStart(3, '0'))
    .toArray()
    .join('')}`;

const ONE_PAGE = "return redis.call('scan', ARGV[1], 'match', ARGV[2], 'count', 1)";

const page = (redis: Redis, cursor: string, pattern = '*'): [string, string[]] =>
  redis.call('eval', ONE_PAGE, 0, cursor, pattern) as [string, string[]];

test('a loop visits each key and element once, however it converts its cursor', largeCase, () => {
  const names = Array.from({ length: 500 }, (_, at) => keyAt(at));
  for (const conversion of CONVERSIONS) {
    const redis = filled(names.length);
    redis.call('hset', 'h', ...names.flatMap((name) => [name, 1]));
    redis.call('sadd', 's', ...names);
    redis.call('zadd', 'z', ...names.flatMap((name) => [1, name]));
    for (const [scan, remove, step] of [
      ["'scan'", "'unlink'", 1],
      ["'hscan', 'h'", "'hdel', 'h'", 2],
      ["'sscan', 's'", "'srem', 's'", 1],
      ["'zscan', 'z'", "'zrem', 'z'", 2],
    ] as const)
      for (const action of ['', remove])
        assert.equal(redis.call('eval', loop(scan, action, conversion, step), 0), names.length, conversion);
    assert.equal(redis.call('dbsize'), 0);
    checkSaved(redis.opened);
  }
});

test('one script deletes a large database page by page', largeCase, () => {
  const count = byTier(20_000, 20_000, 1_000_000);
  const redis = filled(count);
  assert.equal(redis.call('eval', loop("'scan'", "'unlink'", 'tonumber(c)'), 0), count);
  assert.equal(redis.call('dbsize'), 0);
});

test('a cursor lasts between calls: in an integer reply, in a key, or that of an unfinished page', () => {
  const redis = filled(50);
  const asInteger = "local p = redis.call('scan', ARGV[1]) redis.call('del', unpack(p[2])) return p[1] + 0";
  const cursor = redis.call('eval', asInteger, 0, 0);
  assert.deepEqual(page(redis, String(cursor as number))[1], [keyAt(10)]);
  const inKey = `local p = redis.call('scan', redis.call('get', 'at') or 0, 'match', 'site:*', 'count', 1)
    redis.call('set', 'at', tonumber(p[1])) return p[2][1]`;
  for (let at = 10; at < 50; at++) assert.equal(redis.call('eval', inKey, 0), keyAt(at));
  const previous =
    "local c = redis.call('scan', 0, 'match', 'site:*', 'count', 7)[1] redis.call('scan', c) return c";
  assert.deepEqual(page(redis, redis.call('eval', previous, 0) as string)[1], [keyAt(17)]);
});

test('a lost cursor restarts its scan three times, and is then refused', () => {
  const redis = filled(5);
  let [cursor] = page(redis, '0');
  const lost = (): string => String(Number(cursor) + 1);
  for (let restarts = 0; restarts < 3; restarts++) {
    const [next, keys] = page(redis, lost());
    assert.deepEqual([keys, page(redis, next)[1]], [[keyAt(0)], [keyAt(1)]]);
    cursor = next;
  }
  assertError(page(redis, lost()), /invalid cursor/);
});

/** Turns authentication on. Each user can write the keys with one prefix. */
function addUsers(redis: Redis, prefixes: Record<string, string>): void {
  const apply = (change: AccessChange): unknown => redis.client.do(1, { op: 'access', change });
  for (const [user, prefix] of Object.entries(prefixes)) {
    apply({ action: 'set-role', role: user, grants: { read: [], write: [prefix], manage: [] } });
    apply({ action: 'set-user', user, roles: [user] });
  }
  apply({ action: 'set-user', user: 'root', roles: ['admin'] });
  apply({ action: 'switch', on: true });
}

test('users share a cursor through a key, also a position', () => {
  const redis = filled(12);
  addUsers(redis, { u0: 'redis/', u1: 'redis/0/', u2: 'redis/0/site:' });
  const script = `local p = redis.call('scan', redis.call('get', 'site:at') or 0, 'match', 'site:p*', 'count', 1)
    redis.call('set', 'site:at', p[1]) return p[2][1]`;
  for (let at = 0; at < 12; at++) {
    if (at === 2) redis.call('set', 'site:at', positionOf(keyAt(2)));
    checkSaved(redis.opened);
    redis.opened.machine.load();
    redis.user = `u${at % 3}`;
    assert.equal(redis.call('eval', script, 0), keyAt(at));
  }
});

test('a cursor at a key that the user cannot read looks like one that does not exist', () => {
  const redis = filled(5);
  addUsers(redis, { reader: 'redis/0/', neighbor: 'redis/0/t', stranger: 'redis/1/' });
  redis.user = 'root';
  const [cursor] = page(redis, '0');
  const { cursors } = redis.opened.machine.redis;
  assert.deepEqual(
    ['reader', 'neighbor', 'stranger'].map((user) => cursors.positionOf(user, cursor) !== undefined),
    [true, false, false],
  );
  redis.user = 'stranger';
  const script = `redis.call('select', 1) redis.call('mset', 'a', 1, 'z', 1) ${ONE_PAGE}[2]`;
  assert.deepEqual(redis.call('eval', script, 0, cursor, '*'), ['a']);
});

/** Fewer than 90 of these keys fill a pool of stored cursors. */
function withLongKeys(): Redis {
  const redis = new Redis();
  for (let at = 0; at < 300; at++) redis.call('set', keyAt(at).padEnd(8_000, '.'), 1);
  return redis;
}

test("a slow scan outlasts a fast one and another user's many scans", largeCase, () => {
  const redis = withLongKeys();
  const [slow] = page(redis, '0', 'site:prices:00002*');
  for (let [cursor] = page(redis, '0'), pages = 1; pages < 199; pages++) [cursor] = page(redis, cursor);
  redis.user = 'other';
  const starts = "for i = 1, 200 do redis.call('scan', 0, 'count', i) end";
  redis.call('eval', starts, 0);
  redis.user = '';
  assert.ok(page(redis, slow)[1][0]?.startsWith(keyAt(201)));
});

test('a replica that restarts evicts the same cursors, and no scan skips a key', largeCase, () => {
  const prng = createPrng(1);
  const [steady, restarting] = [withLongKeys(), withLongKeys()];
  const issued = [{ user: 'a', cursor: '0', next: 0 }];
  const script = "return redis.call('scan', ARGV[1], 'count', ARGV[2])";
  let restarts = 0;
  for (let step = 0; step < 300; step++) {
    const isNew = prng.chance(0.6);
    const from = isNew
      ? { user: `user${prng.below(3)}`, cursor: '0', next: 0 }
      : issued[prng.below(issued.length)]!;
    const count = 1 + prng.below(isNew ? 60 : 3);
    const [reply, other] = [steady, restarting].map((redis) => {
      redis.user = from.user;
      return redis.call('eval', script, 0, from.cursor, count) as [string, string[]];
    });
    assert.deepEqual(other, reply);
    const first = Number(reply![1][0]!.slice(12, 19));
    assert.ok(first === from.next || first === 0);
    restarts += Number(first !== from.next);
    issued.push({ user: from.user, cursor: reply![0], next: first + count });
    if (!prng.chance(0.05)) continue;
    checkSaved(restarting.opened);
    restarting.opened.machine.load();
  }
  assert.ok(restarts > 0, 'some cursors were evicted');
  assert.equal(restarting.opened.machine.stateHash(), steady.opened.machine.stateHash());
});

test('a read-only script asks the log for its cursors only once', () => {
  const redis = filled(50);
  const commands = [['eval_ro', ONE_PAGE, '0', '0', '*']];
  const read = () => redis.opened.machine.redis.read({ database: 0, resp: 2, commands }, NO_ORIGIN, 1, null);
  const { reply, scripts } = read();
  for (const command of scripts ?? []) redis.call(...command);
  assert.deepEqual(page(redis, (reply as string[])[0]!)[1], [keyAt(1)]);
  assert.equal(read().scripts, null);
});

test('a script that starts many scans stores only the newest cursors', () => {
  const script = `local c for i = 0, ARGV[1] - 1 do
    c = redis.call('scan', '1' .. string.format('site:prices:%07d', i):gsub('.', function(x) return ('%03d'):format(x:byte()) end), 'count', 1)[1]
    end return c`;
  for (const [redis, count] of [
    [filled(1_600), 1_500],
    [withLongKeys(), 100],
  ] as const) {
    const commands = [['eval_ro', script, '0', String(count)]];
    const { reply, scripts } = redis.opened.machine.redis.read(
      { database: 0, resp: 2, commands },
      NO_ORIGIN,
      1,
      null,
    );
    const kept = scripts?.at(-1) ?? [];
    assert.ok(kept.length <= 1 + 4 * 1_024 && kept.join('').length < 300_000);
    redis.call(...kept);
    assert.ok(page(redis, reply as string)[1][0]?.startsWith(keyAt(count)));
  }
});

test('a script can continue at a position', () => {
  assert.deepEqual(page(filled(5), positionOf(keyAt(1)))[1], [keyAt(1)]);
});

test('a cursor of release 4 is still recognized, with its restarts', () => {
  const cursor = { first: 3e15 + 64, name: '1 ada', restarts: 1, page: 5 };
  assert.deepEqual(parseCursor('ada', '3000000000000069'), cursor);
});

test('a cursor has 14 digits and its restarts, and avoids one that is taken', () => {
  const prng = createPrng(2);
  for (let round = 0; round < 2_000; round++) {
    const [restarts, seed] = [prng.below(4), String(prng.uint32())];
    const taken = firstCursor(seed, restarts, () => false);
    const first = firstCursor(seed, restarts, (each) => each === taken);
    const text = String(first + 63);
    assert.notEqual(first, taken);
    assert.equal(text.length, 14);
    assert.deepEqual({ ...parseCursor('ada', text), name: '' }, { first, restarts, page: 63, name: '' });
  }
});
