import { test } from 'node:test';
import { assertPagedReplies, assertReplies } from '#test/support/state/redis/redis.js';

test('SORT orders numbers or text, and takes a slice', () => {
  assertReplies([
    ['rpush l 10 9 -1 2.5', 4],
    ['sort l', ['-1', '2.5', '9', '10']],
    ['sort l desc limit 1 2', ['9', '2.5']],
    ['sort_ro l alpha', ['-1', '10', '2.5', '9']],
    ['rpush l x', 5],
    ['sort l', new Error("ERR One or more scores can't be converted into double")],
    ['sort none', []],
    ['set k v', 'OK'],
    ['sort k', new Error('WRONGTYPE Operation against a key holding the wrong kind of value')],
  ]);
});

test('SORT reads weights and values from other keys, and stores a list', () => {
  assertReplies([
    ['sadd s a b c', 3],
    ['mset w_a 3 w_b 1 w_c 2', 'OK'],
    ['hset h_a f A', 1],
    ['hset h_b f B', 1],
    ['sort s by w_*', ['b', 'c', 'a']],
    ['sort s by w_* get # get h_*->f', ['b', 'B', 'c', null, 'a', 'A']],
    ['sort s by w_* desc store d', 3],
    ['lrange d 0 -1', ['a', 'c', 'b']],
    ['sort d by nosort', ['a', 'c', 'b']],
    ['sort none store d', 0],
    ['exists d', 0],
  ]);
});

test('SORT reads and stores large collections', () => {
  assertPagedReplies([
    ['sadd s 2000*(#)', 2000],
    ['sort s desc limit 100 3', ['1899', '1898', '1897']],
    ['sort s alpha limit 0 4', ['0', '1', '10', '100']],
    ['sort s store d', 2000],
    ['lrange d 1023 1025', ['1023', '1024', '1025']],
  ]);
});

test('SORT keeps elements with equal weights in their order, also with DESC', () => {
  assertReplies([
    ['rpush l c a d b', 4],
    ['sadd s 3 1 2', 3],
    ['mset w_a x w_b x w_c y w_d x', 'OK'],
    ['sort l by w_* alpha', ['a', 'd', 'b', 'c']],
    ['sort l by w_* alpha desc', ['c', 'a', 'd', 'b']],
    ['sort s by w_* alpha desc', ['1', '2', '3']],
  ]);
});
