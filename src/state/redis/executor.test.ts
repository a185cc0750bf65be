import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { heldAt } from '#test/support/state/backup/backup.js';
import { StateBackup } from '../backup/backup.ts';
import { append, cas, checkSaved, Client, open, remove, run, set, textOf } from '#test/support/state/kv.js';
import { SHARED_OWNER, type Op } from '../../api/ops.ts';
import { collectionOfPage } from '../pages/pages.ts';
import {
  assertError,
  assertSameInBatches,
  EPOCH_MS,
  Redis,
  replyOf,
  type Parsed,
} from '#test/support/state/redis/redis.js';
import { largeCase, sample } from '#test/support/full.js';

const numbers = (count: number, width = 0): string[] =>
  Array.from({ length: count }, (_, i) => String(i).padEnd(width, '.'));

const removals: Record<string, (redis: Redis) => unknown> = {
  DEL: (redis) => redis.call('del', 'a'),
  SET: (redis) => redis.call('set', 'a', 'x'),
  RENAME: (redis) => redis.block(['set b x', 'rename b a']),
  'a rename and a delete in one block': (redis) => redis.block(['rename a b', 'rpush b x', 'del b']),
  LTRIM: (redis) => redis.call('ltrim', 'a', 0, 1),
  FLUSHDB: (redis) => redis.call('flushdb'),
  expiry: (redis) => redis.call('pexpire', 'a', 10),
  'a delete of another protocol': (redis) => redis.client.do(redis.nowMs, remove('redis/0/a')),
  'a put of another protocol': (redis) => redis.client.do(redis.nowMs, set('redis/0/a', 'x')),
  'a flush of all keys': (redis) => redis.client.do(redis.nowMs, { op: 'flush' }),
};

for (const [name, action] of Object.entries(removals)) {
  test(`${name} leaves no page of a collection behind`, () => {
    for (const size of [200, 3_000]) {
      const redis = new Redis();
      redis.call('rpush', 'a', ...numbers(size, 50));
      assert(redis.pageCount > 1);
      action(redis);
      checkSaved(redis.opened);
      redis.settle();
      assert.equal(redis.pageCount, 0);
      assert.equal(redis.call('dbsize'), redis.opened.machine.keyCount);
      checkSaved(redis.opened);
    }
  });
}

test('a large collection is deleted in batches, also after a restart', () => {
  const redis = new Redis();
  redis.call('rpush', 'a', ...numbers(2_500, 3_000));
  const pages = redis.pageCount;
  assert.equal(redis.call('del', 'a'), 1);
  assert.equal(redis.pageCount, pages);
  checkSaved(redis.opened);
  redis.opened.machine.load();
  assert(redis.settle() >= 3);
  assert.equal(redis.pageCount, 0);
});

test('renamed and swapped collections keep their pages, and a copy has its own', () => {
  const redis = new Redis();
  redis.call('rpush', 'a', ...numbers(300));
  redis.call('sadd', 'b', ...numbers(400));
  redis.block(['rename a t', 'rename b a', 'rename t b', 'copy b c', 'move a 3', 'del b']);
  redis.settle();
  assert.deepEqual(redis.call('lrange', 'c', 0, -1), numbers(300));
  assert.deepEqual(redis.block(['dbsize', 'select 3', 'dbsize', 'sismember a 399']), [1, 'OK', 1, 1]);
  checkSaved(redis.opened);
});

test('a large database is flushed at once, and a block can go on to use it', () => {
  const redis = new Redis();
  const { machine } = redis.opened;
  redis.call('mset', ...numbers(3_000).flatMap((key) => [key, 'x']));
  for (const key of ['moved', 'replaced', 'gone']) redis.call('rpush', key, ...numbers(300));
  const before = machine.version;
  const replies = redis.block([
    'move moved 1',
    'get 7',
    'flushdb',
    'get 7',
    'get 8',
    'set 7 y',
    'set replaced y',
    'keys *',
    'dbsize',
  ]);
  assert.deepEqual(replies, [1, 'x', 'OK', null, null, 'OK', 'OK', ['7', 'replaced'], 2]);
  assert(machine.version < before + 10);
  const contents = ['dbsize', 'get 7', 'get 8', 'select 1', 'lindex moved 150'];
  assert.deepEqual(redis.block(contents), [2, 'y', null, 'OK', '150']);
  checkSaved(redis.opened);
  redis.settle();
  assert.deepEqual(redis.block(contents), [2, 'y', null, 'OK', '150']);
  assert.equal(machine.keyCount, 3);
  checkSaved(redis.opened);
});

test('FLUSHDB and FLUSHALL delete only the keys of Redis databases, whatever their size', () => {
  const others = ['a', 'redis', 'redis/0', 'redis/00', 'redis/1', 'redis/16/a', 'redis/channels/a', 'redis0'];
  for (const size of [1, 2_000]) {
    const redis = new Redis();
    const fill = `mset ${numbers(size).join(' v ')} v`;
    const sizes = (): Parsed => redis.block(['dbsize', 'select 1', 'dbsize', 'select 15', 'dbsize']);
    for (const key of others) redis.client.do(redis.nowMs, set(key, 'kept'));
    redis.block([fill, 'select 1', fill, 'select 15', fill]);
    redis.block(['select 1', 'flushdb']);
    assert.deepEqual(sizes(), [size, 'OK', 0, 'OK', size]);
    redis.call('flushall');
    assert.deepEqual(sizes(), [0, 'OK', 0, 'OK', 0]);
    redis.settle();
    const { machine } = redis.opened;
    assert.deepEqual(
      others.filter((key) => machine.stored(key) !== undefined),
      others,
    );
    assert.equal(machine.keyCount, others.length);
  }
});

test('an error keeps the other writes of a block, and an exceeded limit discards them all', () => {
  const redis = new Redis();
  const replies = redis.block(['set a 1', 'lpush a x', 'incr a']) as unknown[];
  assert.deepEqual([replies[0], replies[2], redis.call('get', 'a')], ['OK', 2, '2']);
  const fill = `rpush b ${numbers(300).join(' ')}`;
  assertError(redis.block(['incr a', fill, 'sadd s x', 'srandmember s -9000000']), /work limit/);
  redis.call('set', 'big', 'x'.repeat(1_000_001));
  assertError(redis.block(['incr a', fill, ...new Array<string>(270).fill('get big')]), /reply exceeds/);
  const change = { action: 'set-quota', prefix: 'redis/0/b', bytes: 1_000_200 } as const;
  redis.client.do(redis.nowMs, { op: 'access', change });
  redis.settle();
  assert.equal(
    redis.send({ commands: [['incr', 'a'], fill.split(' ')], watched: [] }).status,
    'quota-exceeded',
  );
  assert.deepEqual([redis.call('get', 'a'), redis.call('exists', 'b', 's'), redis.pageCount], ['2', 0, 0]);
  checkSaved(redis.opened);
});

test('the requests of a batch see neither the changes of a failed one nor what another write has replaced', () => {
  const redis = new Redis();
  const block = (...lines: string[]): Op =>
    redis.opOf({ commands: lines.map((line) => line.split(' ')), watched: [] });
  const fill = (key: string): string => `rpush ${key} ${numbers(300).join(' ')}`;
  const change = [fill('a'), 'lset a 100 x', 'lpop a 70', 'hincrby h f 1', 'incr n', 'sadd s x'];
  const quota: Op = { op: 'access', change: { action: 'set-quota', prefix: 'redis/0/q', bytes: 10 } };
  for (const between of [
    block(...change, 'srandmember s -9000000'),
    block(...change, fill('q')),
    block('del a'),
    block('rename a b', 'rename h a', 'del a'),
    block(`mset ${numbers(2_002).join(' ')}`, 'flushdb', 'llen a'),
    remove('redis/0/a'),
    set('redis/0/n', '7'),
    { op: 'touch', key: 'redis/0/h', ttlMs: 5 },
    { op: 'flush' },
  ] as const) {
    const look = block('lrange a 0 -1', 'hgetall h', 'get n', 'pttl h', 'dbsize');
    const ops = [block(...change), block(...change), between, look, block(...change), look];
    assertSameInBatches([[quota], ops, ops]);
  }
});

test('a single SET has the same reply and effect as one in a MULTI block', async () => {
  const key = fc.constantFrom('a', 'b', 'k'.repeat(8_193), 'k'.repeat(8_194));
  const value = fc.constantFrom('', 'x', 'x'.repeat(2_000), 'x'.repeat(2_001));
  const expiry = fc.tuple(
    fc.constantFrom('EX', 'px', 'exat'),
    fc.constantFrom('1', '15', '0', '01', '999999999', '1e3'),
  );
  const command = fc.oneof(
    {
      weight: 3,
      arbitrary: fc
        .tuple(key, value, fc.option(expiry, { freq: 2 }))
        .map(([k, v, rest]) => ['SET', k, v, ...(rest ?? [])]),
    },
    key.chain((k) =>
      fc.constantFrom(
        ['get', k],
        ['pttl', k],
        ['append', k, 'y'],
        ['rpush', k, ...numbers(200, 30)],
        ['dbsize'],
      ),
    ),
  );
  const property = fc.property(
    fc.array(fc.array(command, { minLength: 1, maxLength: 8 }), { maxLength: 6 }),
    (batches) => {
      const [plain, blocks] = [new Redis({ valueBytesMax: 2_000 }), new Redis({ valueBytesMax: 2_000 })];
      for (const [at, commands] of batches.entries()) {
        const nowMs = 1 + 10 * at;
        const results = plain.client.batch(
          nowMs,
          commands.map((args) => plain.opOf({ commands: [args] })),
        );
        const expected = blocks.client.batch(
          nowMs,
          commands.map((args) => blocks.opOf({ commands: [args], watched: [] })),
        );
        assert.deepEqual(
          results.map((result) => [replyOf(result)]),
          expected.map(replyOf),
        );
        // The checkpoint moves the large values to files.
        for (const { opened } of [plain, blocks]) checkSaved(opened);
        assert.deepEqual(plain.stored, blocks.stored);
      }
    },
  );
  await fc.assert(property, { seed: 47, numRuns: sample(100) });
});

test('a batch stores each page once, even if it deletes other collections in between', (t) => {
  const redis = new Redis({ pageCacheBytesMax: 0 });
  redis.call('rpush', 'a', ...numbers(200));
  const put = t.mock.method(redis.opened.storage, 'put');
  const commands = numbers(20).flatMap((value) => [
    ['rpush', 'a', value],
    ['rpush', 'b', value.padEnd(5_000)],
    ['del', 'b'],
  ]);
  redis.client.batch(
    redis.nowMs,
    commands.map((args) => redis.opOf({ commands: [args] })),
  );
  assert.equal(put.mock.calls.filter(({ arguments: [key] }) => collectionOfPage(key) === 1).length, 2);
});

test('a stream caps its counter within a batch as it does between batches', () => {
  const redis = new Redis();
  const lines = ['xadd s 1 a b', `xsetid s 2 entriesadded ${2n ** 62n}`, 'xinfo stream s'];
  assertSameInBatches([lines.map((line) => redis.opOf({ commands: [line.split(' ')] }))]);
});

test('copies of a large element count toward the work limit', largeCase, () => {
  const redis = new Redis();
  const large = 'x'.repeat(1_000_000);
  redis.send({
    commands: [
      ['rpush', 'l', large],
      ['sadd', 's', large],
      ['zadd', 'z', '1', large],
    ],
    watched: [],
  });
  for (const line of ['copy l #', 'sunionstore # s', 'zrangestore # z 0 -1', 'zunionstore # 1 z'])
    assertError(redis.block(numbers(250).map((key) => line.replace('#', key))), /work limit/);
  assert.equal(redis.call('dbsize'), 3);
});

test('reading a large element again, and parsing a number that is out of range, count toward the work limit', () => {
  const redis = new Redis();
  redis.call('rpush', 'l', 'x'.repeat(1_000_000));
  for (const line of ['lpos l y', 'incrbyfloat n 1e9999'])
    assertError(redis.block(new Array<string>(4_000).fill(line)), /work limit/);
});

test('commands are charged for work that grows faster than their arguments', largeCase, () => {
  const large = 'x'.repeat(1_000_000);
  const times = <T>(count: number, item: T): T[] => new Array<T>(count).fill(item);
  const manyKeys = ['mset', ...numbers(1_000).flatMap((key) => [key, 'v'])];
  const group = ['xgroup', 'create', 's', 'g', '0', 'mkstream'];
  // prettier-ignore
  const cases: Record<string, [setup: string[][], commands: string[][], msMin: number]> = {
    'claiming a wide entry repeatedly': [
      [group, ['xadd', 's', '1-1', ...times(10_000, 'a')]],
      [['xclaim', 's', 'g', 'c', '0', ...times(20, '1-1'), 'force']], 20],
    'looking up a long consumer name': [
      [group], [['xreadgroup', 'group', 'g', large, 'streams', ...times(20, 's'), ...times(20, '>')]], 15],
    'subtracting empty sets': [[['sadd', 's', ...numbers(300)]], [['sdiff', 's', ...times(300, 'none')]], 10],
    'comparing a large member': [[['sadd', 's', large]], [['sinter', ...times(100, 's')]], 20],
    'ordering a set of integers': [[['sadd', 's', ...numbers(128)]], [['sunion', ...times(100, 's')]], 10],
    'a union of large members': [[['sadd', 's', large]], [['sunion', ...times(10, 's')]], 20],
    'a union of large scored members': [[['sadd', 's', large]], [['zunion', '10', ...times(10, 's')]], 20],
    'sorting by long numbers': [
      [['rpush', 'l', ...times(10, 'a')], ['set', 'a', '1'.padStart(1_000_000)]], [['sort', 'l', 'by', '*']], 20],
    'sorting by long strings': [
      [['rpush', 'l', ...times(50, 'a')], ['set', 'a', large]], [['sort', 'l', 'by', '*', 'alpha']], 20],
    'sorting by a long pattern': [[['rpush', 'l', ...times(10, 'a')]], [['sort', 'l', 'by', `${large}*`]], 20],
    'errors in a block': [[], times(1_000, ['incrby', 'a', 'x']), 10],
    'scanning new keys': [[], [manyKeys, ...times(30, ['scan', '0', 'count', '1'])], 20],
  };
  for (const [name, [setup, commands, msMin]] of Object.entries(cases)) {
    const redis = new Redis();
    const { machine } = redis.opened;
    for (const args of setup) redis.send({ commands: [args] });
    const before = machine.replayMs;
    redis.send({ commands, watched: [] });
    const ms = machine.replayMs - before;
    assert(ms >= msMin, `${name}: charged ${ms} ms`);
  }
});

test('work that was refused does not count toward the time to replay the log', () => {
  const redis = new Redis();
  assertError(redis.block(['sadd s x', 'srandmember s -9000000000000']), /work limit/);
  assert(redis.opened.machine.replayMs < 1_000);
});

test('a union distinguishes long members', () => {
  const redis = new Redis();
  const [a, b, c] = ['a', 'b', 'c'].map((end) => end.padStart(20_000)) as [string, string, string];
  redis.call('sadd', 's', a, b);
  redis.call('sadd', 't', b, c);
  assert.deepEqual((redis.call('sunion', 's', 't') as string[]).sort(), [a, b, c]);
  assert.deepEqual(redis.call('zunion', 2, 's', 't', 'withscores'), [a, '1', c, '1', b, '2']);
});

test('an entry that has done its share of work defers later requests', () => {
  const redis = new Redis();
  redis.call('setrange', 'a', 2_000, 'x');
  const op = (...args: string[]): Op => redis.opOf({ commands: [args] });
  const results = redis.client.batch(redis.nowMs, [op('lcs', 'a', 'a', 'len'), op('incr', 'n')]);
  assert.deepEqual(
    results.map(({ status }) => status),
    ['ok', 'deferred'],
  );
  assert.equal(redis.call('incr', 'n'), 1);
  const { machine } = redis.opened;
  assert(machine.replayMs > 100);
  machine.save();
  assert.equal(machine.replayMs, 0);
});

test('WATCH notices every change of its key, and no other', () => {
  const changes: [before: string[], between: string[], isNoticed: boolean][] = [
    [['set a 1'], ['set b 1', 'get a', 'setnx a 2'], false],
    [[], ['set b 1', 'del a', 'flushall'], false],
    [['set a 1'], ['set a 1'], true],
    [['set a 1'], ['expire a 100'], true],
    [['set a 1'], ['flushdb'], true],
    [['set a 1 px 5'], [], true],
    [[], ['set a 1', 'del a'], true],
    [[], ['set a 1', 'flushdb'], true],
  ];
  for (const [before, between, isNoticed] of changes) {
    const redis = new Redis();
    redis.block(['ping', ...before]);
    const { machine } = redis.opened;
    const watched = { key: 'redis/0/a', version: machine.version, existed: before.length > 0 };
    for (const line of between) redis.block([line]);
    machine.save();
    machine.load();
    redis.nowMs += 10;
    assert.deepEqual(redis.block(['incr n'], [watched]), isNoticed ? null : [1], between.join());
  }
});

test('the state machine checks the permissions of every key that a command reaches', () => {
  const redis = new Redis();
  redis.block(['rpush own:list 1', 'set secret:1 x', 'set shared 1']);
  const grants = { read: ['redis/0/shared'], write: ['redis/0/own:'], manage: [] };
  for (const change of [
    { action: 'set-role', role: 'r', grants },
    { action: 'set-user', user: 'u', roles: ['r'] },
    { action: 'set-user', user: 'root', roles: ['admin'] },
    { action: 'switch', on: true },
  ] as const)
    redis.client.do(1, { op: 'access', change });
  redis.user = 'u';
  const call = (line: string): Parsed => redis.call(...line.split(' '));
  assert.equal(call('copy shared own:copy'), 1);
  assert.deepEqual(call('keys *'), ['own:copy', 'own:list', 'shared']);
  assert.deepEqual(call('scan 0 count 3'), ['0', ['own:copy', 'own:list', 'shared']]);
  for (const line of [
    'incr shared',
    'sort own:list get secret:*',
    'move own:list 1',
    'dbsize',
    'flushdb',
    'type secret:2',
  ])
    assertError(call(line), /^NOPERM/);
  // The low bytes of these two characters are CR and LF.
  redis.user = 'čĊ';
  for (const line of ['get shared', 'dbsize', 'publish c x'])
    assertError(call(line), /^NOPERM User \xc4\x8d\xc4\x8a has no permissions/);
});

test('RENAME, MOVE and COPY pass on the lease and the flags, also of a paged string', () => {
  const redis = new Redis();
  const { machine } = redis.opened;
  const lease = redis.client.do(1, { op: 'lease-grant', ttlMs: 500 }).lease ?? 0;
  redis.client.do(1, set('redis/0/a', 'x', { lease, flags: 7 }));
  redis.block(['setrange a 20000 x', 'rename a b', 'copy b c', 'renamenx c d', 'move d 1']);
  const keys = ['redis/0/b', 'redis/1/d'];
  assert.deepEqual([...machine.leaseKeys(lease)], keys);
  for (const key of keys) assert.equal(machine.get(key)?.flags, 7);
  checkSaved(redis.opened);
  redis.settle();
  assert.deepEqual([machine.keyCount, redis.pageCount], [0, 0]);
});

test('only a user who can write all keys of a shared lease can rename or copy one of them', () => {
  const redis = new Redis();
  const lease =
    redis.client.do(1, { op: 'lease-open', ttlMs: 500, name: 9n, owner: SHARED_OWNER }).lease ?? 0;
  redis.client.batch(1, [set('redis/0/a', 'x', { lease }), set('other', 'x', { lease })]);
  for (const change of [
    { action: 'set-role', role: 'r', grants: { read: [], write: ['redis/'], manage: [] } },
    { action: 'set-user', user: 'u', roles: ['r'] },
    { action: 'set-user', user: 'root', roles: ['admin'] },
    { action: 'switch', on: true },
  ] as const)
    redis.client.do(1, { op: 'access', change });
  redis.user = 'u';
  for (const line of ['rename a b', 'copy a b', 'move a 1'])
    assertError(redis.call(...line.split(' ')), /^NOPERM .* the lease of the 'a' key$/);
  redis.client.do(1, remove('other'));
  assert.deepEqual(redis.block(['exists b', 'rename a b']), [0, 'OK']);
  assert.deepEqual([...redis.opened.machine.leaseKeys(lease)], ['redis/0/b']);
});

test('other protocols see the type and length of a collection, and cannot corrupt it', () => {
  const redis = new Redis();
  const { machine } = redis.opened;
  const key = 'redis/0/a';
  redis.call('sadd', 'a', ...numbers(200));
  assert.equal(textOf(machine, key), '{"redis":"set","length":200}');
  assert.equal(redis.client.do(1, append(key, 'x')).status, 'wrong-type');
  redis.client.do(1, { op: 'touch', key, ttlMs: 5_000 });
  redis.client.do(1, { op: 'invalidate', key, version: 0, ttlMs: null });
  assert.deepEqual(redis.block(['scard a', 'pttl a']), [200, 5_000]);
  redis.client.do(1, { ...cas(key, 'text', 1), orOlder: true });
  assert.deepEqual([redis.call('get', 'a'), redis.pageCount], ['text', 0]);
  checkSaved(redis.opened);
});

test('keys that were stored before the first Redis request are counted', () => {
  const redis = new Redis();
  redis.client.batch(
    1,
    ['redis/0/a', 'redis/0/b', 'redis/00/c', 'redis/1/d', 'e'].map((key) => set(key, '')),
  );
  assert.equal(redis.call('dbsize'), 2);
});

test('before the first clock command, wall-clock time follows the leader, and a follower only if it differs much', () => {
  const client = new Client(open().machine);
  const timeFrom = (aheadMs: number, isLeader: boolean): number => {
    const origin = { user: '', epochMs: EPOCH_MS + aheadMs, isLeader };
    const request = { database: 0, resp: 2, commands: [['time']], origin } as const;
    const [seconds, micros] = replyOf(client.do(1, { op: 'redis', request })) as string[];
    return Number(seconds) * 1_000 + Number(micros) / 1_000 - EPOCH_MS - 1;
  };
  assert.deepEqual(
    [
      timeFrom(0, false),
      timeFrom(300, false),
      timeFrom(5, true),
      timeFrom(300, true),
      timeFrom(9_000, false),
    ],
    [0, 0, 0, 300, 9_000],
  );
});

test('a backup restores collections, and an abandoned restore leaves no pages', () => {
  const source = new Redis();
  source.call('zadd', 'z', ...numbers(500).flatMap((member) => [member, `m${member}`]));
  source.call('rpush', 'short-lived', ...numbers(500));
  source.call('pexpire', 'short-lived', 5);
  source.call('hset', 'h', 'f', 'v');
  const backup = new StateBackup(heldAt(source.opened, 1));
  const blocks: Buffer[] = [];
  for (let block = backup.next(1_000); block !== null; block = backup.next(1_000)) blocks.push(block);
  for (const count of [2, blocks.length]) {
    const target = new Redis();
    const { machine } = target.opened;
    const id = { backup: 'ab'.repeat(16) };
    run(machine, { command: 'restore-begin', ...id, attempt: 1, version: 100, logTimeMs: 1 }, 1);
    target.nowMs = 10;
    for (const [number, block] of blocks.slice(0, count).entries())
      assert.equal(run(machine, { command: 'restore-block', ...id, number, block }, 10).status, 'restoring');
    const isWhole = count === blocks.length;
    run(
      machine,
      isWhole ? { command: 'restore-end', ...id, blocks: count } : { command: 'restore-drop' },
      10,
    );
    target.settle();
    target.call('rpush', 'new', ...numbers(500));
    const expected = isWhole ? [3, 499, 'v'] : [1, null, null];
    assert.deepEqual(target.block(['dbsize', 'zrank z m499', 'hget h f']), expected);
    checkSaved(target.opened);
    assert.equal(open({}, target.opened.storage).machine.stateHash(), machine.stateHash());
  }
});
