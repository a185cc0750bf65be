import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSaved, open } from '#test/support/state/kv.js';
import { assertError, Redis, replyOf } from '#test/support/state/redis/redis.js';
import { decodeCommand } from '../commands.ts';

const LIMIT_BYTES = 100_000;
const ELEMENTS = 1_200;
const numbers = Array.from({ length: ELEMENTS }, (_, at) => at + 1);
/** About one element of each page. */
const scattered = numbers.filter((number) => number % 10 === 0);
const textOf = (number: number): string => `${number}`.padEnd(300, '.');

function limited(fill: readonly string[][], options = {}): Redis {
  const redis = new Redis(options);
  redis.send({ commands: fill, watched: [] });
  redis.opened.machine.limitChanges(LIMIT_BYTES);
  redis.settle();
  return redis;
}

const hash = [['HSET', 'key', ...numbers.flatMap((number) => [`${number}`, textOf(number)])]];
const hdel = (some: number[]): string[] => ['HDEL', 'key', ...some.map(String)];

/** The commands that fill a database, and the one that removes some of the numbers. */
const REMOVALS: Record<string, [fill: string[][], remove: (some: number[]) => string[]]> = {
  HDEL: [hash, hdel],
  SREM: [[['SADD', 'key', ...numbers.map(textOf)]], (some) => ['SREM', 'key', ...some.map(textOf)]],
  ZREM: [
    [['ZADD', 'key', ...numbers.flatMap((number) => [`${number}`, textOf(number)])]],
    (some) => ['ZREM', 'key', ...some.map(textOf)],
  ],
  LREM: [
    [['RPUSH', 'key', ...numbers.map((number) => (number % 10 === 0 ? 'done' : textOf(number)))]],
    (some) => ['LREM', 'key', `${some.length}`, 'done'],
  ],
  XDEL: [
    numbers.map((number) => ['XADD', 'key', `${number}`, 'field', textOf(number)]),
    (some) => ['XDEL', 'key', ...some.map(String)],
  ],
  DEL: [
    [['MSET', ...scattered.flatMap((number) => [textOf(number).repeat(2), ''])]],
    (some) => ['DEL', ...some.map((number) => textOf(number).repeat(2))],
  ],
  'a script': [
    hash,
    (some) => ['EVAL', "return redis.call('hdel', KEYS[1], unpack(ARGV))", '1', ...hdel(some).slice(1)],
  ],
};

for (const [name, [fill, remove]] of Object.entries(REMOVALS))
  test(`${name} is refused if it would rewrite more than fits on the disks, and works in parts`, () => {
    const redis = limited(fill);
    const stored = redis.stored;
    const refused = redis.send({ commands: [remove(scattered)] });
    assertError(replyOf(refused), /^OOM .* rewrite only 100000 bytes at a time/);
    assert.equal(refused.exceeded, 'requestChanges');
    assert.deepEqual(redis.stored, stored);
    for (let at = 0; at < scattered.length; at += 8)
      assert.equal(redis.call(...remove(scattered.slice(at, at + 8))), 8);
    checkSaved(redis.opened);
  });

test('pages that a request has spilled count too', () => {
  const redis = limited(hash, { workingSetBytes: 20_000 });
  assertError(redis.call(...hdel(scattered)), /^OOM/);
  assert.equal(redis.call('COPY', 'key', 'new'), 1, 'new pages do not count');
  assert.equal(redis.call('HLEN', 'key'), ELEMENTS);
  checkSaved(redis.opened);
});

test('whole keys, ranges and single elements can be removed whatever their size', () => {
  const large = 'v'.repeat(2 * LIMIT_BYTES);
  const redis = limited([...hash, ['RPUSH', 'list', 'first', large, ...numbers.map(textOf)]]);
  assert.equal(redis.call('LPOP', 'list'), 'first');
  assert.equal(redis.call('RPUSH', 'list', large), ELEMENTS + 2);
  assert.equal(redis.call('LTRIM', 'list', -1, -1), 'OK');
  assert.equal(redis.call('DEL', 'key'), 1);
});

test('the requests of one entry share the limit, and count a page that they share once', () => {
  const redis = limited([...hash, ['RPUSH', 'list', ...numbers.map(textOf)]]);
  const executed = (commands: string[][]): number => {
    const ops = commands.map((command) => redis.opOf({ commands: [command] }));
    return redis.client.batch(redis.nowMs, ops).filter(({ status }) => status === 'ok').length;
  };
  const count = executed(scattered.map((number) => hdel([number])));
  assert.ok(count > 10 && count < scattered.length / 2, `${count} requests were executed`);
  assert.equal(redis.call('HLEN', 'key'), ELEMENTS - count);
  assert.equal(executed(scattered.map(() => ['LPOP', 'list'])), scattered.length);
});

test('only the log sets the limit, and a restart keeps it', () => {
  const redis = limited(hash);
  checkSaved(redis.opened);
  const restarted = open({}, redis.opened.storage).machine;
  assert.equal(restarted.stateHash(), redis.opened.machine.stateHash());
  assert.deepEqual(decodeCommand(restarted.deadlineCommand(1)), { command: 'expire', changeBytesMax: 0 });
  redis.opened.machine.limitChanges(Infinity);
  assertError(redis.call(...hdel(scattered)), /^OOM/);
  redis.settle();
  assert.equal(redis.call(...hdel(scattered)), scattered.length);
});

test('plain SETs count like other writes', () => {
  const key = 'k'.repeat(5_000);
  const redis = limited([['SET', key, 'old']]);
  const ops = Array.from({ length: 20 }, () => redis.opOf({ commands: [['SET', key, 'new']] }));
  const results = redis.client.batch(++redis.nowMs, ops);
  assert.equal(results.filter(({ status }) => status === 'ok').length, 9);
});
