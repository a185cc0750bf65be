import { test } from 'node:test';
import { assertPagedReplies, assertReplies } from '#test/support/state/redis/redis.js';

test('elements are pushed, popped and moved at both ends', () => {
  assertReplies([
    ['lpushx l a', 0],
    ['rpush l b c', 2],
    ['lpush l a z', 4],
    ['lrange l 0 -1', ['z', 'a', 'b', 'c']],
    ['lpop l', 'z'],
    ['rpop l 2', ['c', 'b']],
    ['lpop l 0', []],
    ['lmove l m left right', 'a'],
    ['exists l', 0],
    ['lpop l 2', null],
    ['rpush m b c', 3],
    ['rpoplpush m m', 'c'],
    ['lmpop 2 l m right count 2', ['m', ['b', 'a']]],
    ['blpop l m 1', ['m', 'c']],
    ['exists m', 0],
  ]);
});

test('elements are found, inserted and removed by value', () => {
  assertReplies([
    ['rpush l a b a c a', 5],
    ['lpos l a rank 2', 2],
    ['lpos l a rank -1 count 0', [4, 2, 0]],
    [
      'lpos l a rank 0',
      new Error(
        "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list",
      ),
    ],
    ['linsert l before c x', 6],
    ['linsert l after none x', -1],
    ['lrem l -2 a', 2],
    ['lrange l 0 -1', ['a', 'b', 'x', 'c']],
    ['lset l 9 x', new Error('ERR index out of range')],
    ['lset l -1 y', 'OK'],
    ['ltrim l 2 -1', 'OK'],
    ['lrange l 0 -1', ['x', 'y']],
    ['ltrim l 1 0', 'OK'],
    ['exists l', 0],
  ]);
});

test('a large list keeps its order through changes in the middle', () => {
  assertPagedReplies([
    ['rpush l 3000*(e# x)', 6000],
    ['lrange l 127 130', ['x', 'e64', 'x', 'e65']],
    ['lrem l 0 x', 3000],
    ['lrange l 63 65', ['e63', 'e64', 'e65']],
    ['linsert l after e1500 new', 3001],
    ['lindex l 1501', 'new'],
    ['lpos l e2999', 3000],
    ['lpush l 200*(h#)', 3201],
    ['lrange l 198 201', ['h1', 'h0', 'e0', 'e1']],
    ['ltrim l 1000 -1001', 'OK'],
    ['llen l', 1201],
    ['lpop l 2', ['e800', 'e801']],
    ['rpop l 2', ['e1999', 'e1998']],
    ['lindex l -500', 'e1499'],
  ]);
});
