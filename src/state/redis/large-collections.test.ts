/** Commands on collections that are large in relation to a page and to the working set. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSaved } from '#test/support/state/kv.js';
import { assertError, lowerSettings, Redis } from '#test/support/state/redis/redis.js';
import { dropBranchSizes } from '#test/support/state/redis/unsized-branches.js';
import { checkState } from '../saved/check-state.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import { collectionOfPage, PageStore } from '../pages/pages.ts';
import { livePages } from './saved-pages.ts';
import { largeCase } from '#test/support/full.js';

const SIZE = 1_200;
/** A few of these fill a leaf, so the trees have three levels. */
const element = (at: number): string => String(at).padStart(900, '0');
const range = <T>(length: number, make: (at: number) => T): T[] =>
  Array.from({ length }, (_, at) => make(at));

function fill(redis: Redis): void {
  redis.call('RPUSH', 'list', ...range(SIZE, element));
  redis.block(range(SIZE, (at) => `XADD stream ${at + 1} f ${element(at)}`));
}

/** Returns the number of leaves that an action reads. */
function leavesRead({ opened: { storage } }: Redis, action: () => void): number {
  const get = storage.get.bind(storage);
  const read = new Set<string>();
  storage.get = (key, forUpdate?: boolean) => {
    const bytes = get(key);
    if (key.startsWith(namespaces.page) && bytes?.[4] === 0 && forUpdate !== true) read.add(key);
    return bytes;
  };
  action();
  storage.get = get;
  return read.size;
}

const TRIMS = [
  ['LTRIM list 600 609', 'list', 10],
  ['XTRIM stream MAXLEN 10', 'stream', 10],
  [`XADD stream MINID ${SIZE - 8} * f ${element(0)}`, 'stream', 10],
] as const;

for (const hasSizes of [false, true])
  test(`a trim of a collection ${hasSizes ? 'with' : 'without'} sizes in its branches reads few leaves, and its pages are freed later`, () => {
    for (const [command, key, kept] of TRIMS) {
      const redis = new Redis();
      fill(redis);
      if (!hasSizes) dropBranchSizes(redis);
      redis.call('DEL', key === 'list' ? 'stream' : 'list');
      redis.settle();
      const leaves = leavesRead(redis, () => redis.call(...command.split(' ')));
      // Without sizes, the smaller side of each cut is read.
      assert(leaves <= (!hasSizes && key === 'list' ? SIZE / 6 : 12), `${command}: ${leaves}`);
      const bytes = kept * (key === 'list' ? 900 : 921) + (key === 'list' ? 0 : 37);
      assert.equal(redis.call('MEMORY', 'USAGE', key), 56 + key.length + bytes, command);
      checkSaved(redis.opened);
      const { storage } = redis.opened;
      const [[, record]] = [...storage.range(prefixRange(namespaces.record))] as [[string, Uint8Array]];
      const backedUp = new Map(livePages(storage, record));
      assert(redis.pageCount > 100 && redis.settle() > 0);
      assert.deepEqual(backedUp, new Map(storage.range(prefixRange(namespaces.page))));
      assert(redis.pageCount < 12);
      checkSaved(redis.opened);
    }
  });

test('deleting a trimmed collection frees all its pages, and check-store finds a subtree that is not listed', () => {
  const redis = new Redis();
  redis.call('RPUSH', 'list', ...range(SIZE, element));
  redis.call('LTRIM', 'list', 0, 5);
  checkSaved(redis.opened);
  const damaged = redis.opened.storage.copy();
  const [[key]] = [...damaged.range(prefixRange(namespaces.discarded))] as [[string, Uint8Array]];
  damaged.delete(key);
  assert.throws(
    () => checkState(damaged),
    new RegExp(`collection ${collectionOfPage(key)} belongs to no tree`),
  );
  redis.call('DEL', 'list');
  redis.settle();
  assert.equal(redis.pageCount, 0);
  assert.deepEqual([...redis.opened.storage.range(prefixRange(namespaces.discarded))], []);
  checkSaved(redis.opened);
});

const member = (at: number): string => `m${(at * 7_919) % 1_009}`.padEnd(200, '.');

const repeated = (words: (at: number) => string): string => range(300, words).join(' ');

/** Each is followed by a command that shows its effect. */
const BULK_COMMANDS = [
  'COPY z out; ZRANGE out 0 -1 WITHSCORES',
  'ZUNIONSTORE out 2 z a WEIGHTS 2 3; ZRANGE out 0 -1 WITHSCORES',
  'ZINTERSTORE out 2 z b; ZRANGE out 0 -1 WITHSCORES',
  'ZDIFFSTORE out 2 a z; ZDIFF 2 a z WITHSCORES',
  `ZRANGESTORE out z 10 500 REV; ZMSCORE out ${member(0)} ${member(7)} ${member(300)}`,
  'SUNIONSTORE out a b small; SORT out ALPHA',
  'SINTERSTORE out a b; SORT_RO out ALPHA DESC LIMIT 5 50',
  'SDIFFSTORE out a b; SORT out ALPHA',
  'SORT l ALPHA DESC STORE out; LRANGE out 0 -1',
  'SORT l BY none:* ALPHA DESC LIMIT 3 400 STORE out; SORT out BY none DESC LIMIT 2 30',
  `LREM l -150 ${member(1)}; LREM l 0 ${member(2)}; LRANGE l 0 -1`,
  `HSET h ${repeated((at) => `${member(at % 250)} ${at}`)}; HDEL h ${repeated((at) => member(2 * at))}; HMGET h ${repeated(member)}`,
  `SADD out ${repeated((at) => member(at % 250))}; SREM out ${repeated((at) => member(3 * at))}; SMISMEMBER out ${repeated(member)}`,
  `ZADD z CH ${repeated((at) => `${at % 2} ${member(550 + (at % 99))}`)}; ZREM z ${repeated((at) => member(at % 50))}`,
  `ZADD z GT CH ${repeated((at) => `${at % 11} ${member(at % 200)}`)}; ZMSCORE z ${repeated(member)}; ZRANGE z 0 -1 WITHSCORES`,
  'ZREMRANGEBYRANK z 33 333; ZPOPMAX z 150; ZUNION 1 z WITHSCORES',
  'XGROUP DELCONSUMER s g c; XGROUP DELCONSUMER s g d; XPENDING s g - + 1000; XGROUP DESTROY s g',
];

test(
  'requests that outgrow their working set have the results of those that fit, and leave no pages behind',
  largeCase,
  () => {
    const [fitting, current] = [new Redis(), new Redis({ workingSetBytes: 64 * 1024 })];
    for (const redis of [fitting, current]) {
      redis.call('ZADD', 'z', ...range(600, (at) => [at % 7, member(at)]).flat());
      redis.call('SADD', 'a', ...range(600, (at) => member(at + 200)));
      redis.call('SADD', 'b', ...range(600, (at) => member(at + 400)));
      redis.call('SADD', 'small', 1, 2, 3);
      redis.call('RPUSH', 'l', ...range(900, (at) => member(at % 3)));
      redis.block([...range(600, (at) => `XADD s ${at + 1} f v`), 'XGROUP CREATE s g 0']);
      redis.block(
        range(6, (at) => `XREADGROUP GROUP g ${'cde'[at % 3]} COUNT ${at % 3 === 1 ? 2 : 140} STREAMS s >`),
      );
    }
    for (const command of BULK_COMMANDS.flatMap((line) => ['DEL out', ...line.split('; ')])) {
      const reply = current.call(...command.split(' '));
      assert(!(reply instanceof Error), command);
      assert.deepEqual(reply, fitting.call(...command.split(' ')), command);
    }
    current.settle();
    const { stored } = current;
    const aborted =
      "redis.call('lrem', 'l', 0, ARGV[1]) redis.call('copy', 'a', 'out') return {string.rep('x', 2^30)}";
    assert(current.call('EVAL', aborted, 0, member(0)) instanceof Error);
    assert.deepEqual(current.stored, stored);
    checkSaved(current.opened);
  },
);

test('a collection above the memory limit can be copied and sorted, but not without end', largeCase, (t) => {
  const redis = new Redis({ workingSetBytes: 64 * 1024 });
  fill(redis);
  redis.call('SADD', 'set', ...range(SIZE, element));
  // Each collection takes 1 MiB.
  lowerSettings(t, { redisChangesBytesMax: 768 * 1024 });
  for (const key of ['list', 'stream', 'set']) assert.equal(redis.call('COPY', key, 'out', 'REPLACE'), 1);
  for (const command of ['SORT list ALPHA STORE out', 'SUNIONSTORE out set', 'ZUNIONSTORE out 1 set'])
    assert.equal(redis.call(...command.split(' ')), SIZE, command);
  for (const script of [
    "for i = 1, 6 do redis.call('copy', 'list', 'new' .. i) end",
    "for i = 1, 1000 do redis.call('rpush', 'new', ARGV[1]) end",
    "redis.call('copy', 'list', 'new') for i = 1, 1000 do redis.call('set', i, ARGV[1]) end",
    "redis.call('copy', 'list', 'new') for i = 1, 1000 do redis.call('rpush', i, ARGV[1]) end",
  ])
    assertError(redis.call('EVAL', script, 0, element(0)), /redisChangesBytesMax/);
  redis.settle();
  checkSaved(redis.opened);
});

test(
  'a command on many entries of a collection that exceeds the working set reads each page only a few times',
  largeCase,
  (t) => {
    const redis = new Redis({ workingSetBytes: 128 * 1024 });
    const members = range(4_000, (at) => String((at * 7_919) % 4_001).padEnd(40, '.'));
    const pairs = members.flatMap((each) => [parseInt(each), each]);
    const read = t.mock.method(PageStore.prototype, 'read');
    for (const [command, args] of [
      ['HSET h', pairs.toReversed()],
      ['SADD s', members],
      ['ZADD z', pairs],
      ...['HRANDFIELD h', 'SRANDMEMBER s', 'ZRANDMEMBER z', 'SPOP s'].map((each) => [each, [2_000]] as const),
      ...['HMGET h', 'SMISMEMBER s', 'ZMSCORE z', 'HDEL h', 'SREM s', 'ZREM z'].map(
        (each) => [each, members] as const,
      ),
    ] as const) {
      read.mock.resetCalls();
      assert(!(redis.call(...command.split(' '), ...args) instanceof Error), command);
      assert(read.mock.callCount() < members.length / 8, `${command} read ${read.mock.callCount()} pages`);
    }
  },
);

test('a reply above the limit is refused before all its values are read', (t) => {
  const redis = new Redis();
  const names = range(100, String);
  const pairs = names.flatMap((name) => [name, 'x'.repeat(5_000)]);
  redis.call('MSET', ...pairs);
  redis.call('HSET', 'h', ...pairs);
  lowerSettings(t, { redisReplyBytesMax: 20_000 });
  const get = t.mock.method(redis.opened.storage, 'get');
  for (const block of [
    ...['MGET', 'HMGET h'].map((command) => [`${command} ${names.join(' ')}`]),
    ...['GET', 'HGET h'].map((command) => names.map((name) => `${command} ${name}`)),
  ]) {
    get.mock.resetCalls();
    assertError(redis.block(block), /redisReplyBytesMax/);
    assert(get.mock.callCount() < names.length / 2, block[0]);
  }
});

test('the strings that a change of their expiry rewrites count against the memory limit', (t) => {
  const redis = new Redis();
  redis.call('MSET', ...range(100, (at) => [at, 'x'.repeat(5_000)]).flat());
  lowerSettings(t, { redisChangesBytesMax: 100_000 });
  assertError(redis.block(range(100, (at) => `EXPIRE ${at} 60`)), /redisChangesBytesMax/);
});

test('long sorts and large replies use the storage regularly, which lets the server send heartbeats', (t) => {
  const redis = new Redis();
  const members = range(5_000, String);
  redis.call('ZADD', 'z', ...members.flatMap((each) => [each, each]));
  let [steps, longest] = [0, 0];
  const step = (count: number): number => (longest = Math.max(longest, (steps += count)));
  const { storage } = redis.opened;
  const get = storage.get.bind(storage);
  storage.get = (key) => ((steps = 0), get(key));
  const { sort, join } = Array.prototype;
  t.after(() => Object.assign(Array.prototype, { sort, join }));
  Object.assign(Array.prototype, {
    sort(compare?: (a: unknown, b: unknown) => number) {
      return sort.call(this, compare && ((a, b) => (step(1), compare(a, b))));
    },
    join(this: unknown[], separator?: string) {
      step(this.length);
      return join.call(this, separator);
    },
  });
  for (const command of [
    'ZUNION 1 z WITHSCORES',
    'ZUNIONSTORE out 1 z',
    'SORT z ALPHA',
    'ZRANDMEMBER z 4000',
  ]) {
    longest = 0;
    assert(!(redis.call(...command.split(' ')) instanceof Error), command);
    assert(longest > 0 && longest < 6_000, `${command}: ${longest} steps without progress`);
  }
});
