/** What Valkey 9 and Redis 8 add to the data types. The differential tester compares it with them on random input. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { assertPagedReplies, assertReplies, Redis, wordsOf } from '#test/support/state/redis/redis.js';

const DIGEST_OF_1 = '65cd25028f98f158';

test('strings are written and deleted on a condition', () => {
  assertReplies([
    ['set a 1 ifeq 1', null],
    ['set a 1 ifne 1', 'OK'],
    ['digest a', DIGEST_OF_1],
    [`set a 2 ifdne ${DIGEST_OF_1} get`, '1'],
    [`set a 2 ifdeq ${DIGEST_OF_1.toUpperCase()}`, 'OK'],
    ['delifeq a 1', 0],
    ['msetex 2 a 3 b 4 nx', 0],
    ['delex a ifeq 2', 1],
    ['msetex 2 a 3 b 4 nx ex 9', 1],
    ['ttl b', 9],
    ['delifeq b 4', 1],
  ]);
});

test('INCREX keeps a number within its bounds', () => {
  assertReplies([
    ['increx n byint 3 ubound 4 ex 9 enx', [3, 3]],
    ['increx n byint 3 ubound 4 ex 5', [3, 0]],
    ['increx n byint 3 ubound 4 ex 5 enx saturate', [4, 1]],
    ['ttl n', 9],
    ['increx n byfloat -4.1 lbound -inf persist', ['-0.1', '-4.1']],
    ['ttl n', -1],
  ]);
});

test('the new operators and aggregates combine their sources', () => {
  assertReplies([
    ['mset a \x0f b \x33 c \x55', 'OK'],
    ...Object.entries({ diff: '\x08', diff1: '\x70', andor: '\x07', one: '\x68' }).flatMap(
      ([name, result]) => [[`bitop ${name} out a b c`, 1] as const, ['get out', result] as const],
    ),
    ['bitcount a 0', 4],
    ['bitpos missing 0 x', new Error('ERR value is not an integer or out of range')],
    ['zadd z 7 m', 1],
    ['zunion 2 z z weights 1 2 aggregate count withscores', ['m', '3']],
    ['geoadd g 1 1 in 1.9 1.9 out', 2],
    ['geosearch g bypolygon 3 0 0 3 0 0 3', ['in']],
  ]);
});

test('a deletion spares or releases the entries that groups still need', () => {
  const filling = Array.from({ length: 900 }, (_, at) => [`xadd s ${at + 1} f v`, `${at + 1}-0`] as const);
  assertPagedReplies([
    ...filling,
    ['xgroup create s g 800', 'OK'],
    ['xclaim s g c 0 1 2 3 400 500 force justid', ['1-0', '2-0', '3-0', '400-0', '500-0']],
    ['xdelex s acked ids 4 1 4 801 4', [2, 1, 2, -1]],
    ['xackdel s g ids 2 2 5', [1, -1]],
    ['xdel s 500', 1],
    ['xtrim s acked maxlen 400', 497],
    ['xtrim s acked maxlen 0', 297],
    ['xtrim s delref maxlen 101', 2],
    ['xpending s g', [2, '400-0', '500-0', [['c', '2']]]],
  ]);
});

test('CLAIM delivers the entries that have been idle the longest, and then new ones', () => {
  const redis = new Redis();
  const call = (line: string) => redis.call(...wordsOf(line));
  for (let id = 1; id <= 9; id++) call(`xadd s ${id} f v`);
  call('xgroup create s g 8');
  for (const [at, idleMs] of [50, 10, 70, 60, 99, 60, 80, 20].entries())
    call(`xclaim s g old 0 ${at + 1} force justid idle ${idleMs}`);
  call('xdel s 5');
  const entry = (id: number, idleMs: number, count = 1) => [`${id}-0`, ['f', 'v'], idleMs, count];
  assert.deepEqual(call('xreadgroup group g c count 2 claim 0 streams s >'), [
    ['s', [entry(7, 80), entry(3, 70)]],
  ]);
  assert.deepEqual(call('xreadgroup group g c claim 60 streams s >'), [
    ['s', [entry(4, 60), entry(6, 60), entry(9, 0, 0)]],
  ]);
  const waiting = redis.send({ commands: [wordsOf('xreadgroup group g c block 0 claim 1000 streams s >')] });
  assert.equal(waiting.blocked?.retryMs, 950);
});
