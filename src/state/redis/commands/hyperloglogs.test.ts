import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { assertError, assertReplies, Redis } from '#test/support/state/redis/redis.js';

/** Followed by a key, this returns the SHA-1 of its value. */
const SHA = "eval return(redis.sha1hex(redis.call('get',KEYS[1]))) 1";

test('a sparse HyperLogLog has the bytes and the cached count that it has in Redis', () => {
  assertReplies([
    ['pfcount p', 0],
    ['pfadd p', 1],
    ['pfadd p', 0],
    ['pfadd p a b \xff\xfe 12345678 longer-than-sixteen-bytes', 1],
    ['pfadd p a', 0],
    [
      'get p',
      'HYLL\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80B\x8d\x84f\xc3\x88@d\x80G\xec\x84K\xfb\x80BZ',
    ],
    ['pfcount p p', 5],
    ['getrange p 8 15', '\x00\x00\x00\x00\x00\x00\x00\x80'],
    ['pfcount p', 5],
    ['getrange p 8 15', '\x05\x00\x00\x00\x00\x00\x00\x00'],
    ['expire p 100', 1],
    ['pfadd p 1500*(#)', 1],
    [`${SHA} p`, 'a2dbf68bcdd20a27e599bd8c265ca1215c400f82'],
    ['pfcount p', 1516],
    ['ttl p', 100],
  ]);
});

test('a HyperLogLog becomes dense at the same element as in Redis', () => {
  assertReplies([
    ['pfadd p 1600*(#)', 1],
    ['strlen p', 2926],
    ['pfadd p 1648*(#)', 1],
    ['strlen p', 3000],
    ['pfadd p 1649*(#)', 1],
    ['strlen p', 12304],
    [`${SHA} p`, 'd2bd8e83771268016cefc508e3657f0160cba689'],
    ['pfcount p', 1656],
    ['pfadd p 9000*(e#)', 1],
    ['pfcount p', 10675],
    [`${SHA} p`, 'e99516660bc9337db05d271b0813a1f2d9fe2e65'],
  ]);
});

test('PFMERGE includes its destination, and stays sparse while the result fits', () => {
  assertReplies([
    ['pfadd a 700*(a#)', 1],
    ['pfadd b 700*(b#)', 1],
    ['pfadd c 700*(c#)', 1],
    ['pfcount a b c none', 2105],
    ['pfmerge a b none', 'OK'],
    [`${SHA} a`, 'ac7216e9b591a1ae15edba9e707401d1d2451ea9'],
    ['pfmerge big a c', 'OK'],
    [`${SHA} big`, 'c6bbf838b6d50f4caf514f36cad86f6859a2e887'],
    ['pfmerge c big', 'OK'],
    ['pfcount c', 2105],
    ['pfmerge c', 'OK'],
    [`${SHA} c`, '4c505ee41eb067855869503fed24045c12903501'],
    ['pfmerge empty', 'OK'],
    ['get empty', 'HYLL\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80\x7f\xff'],
  ]);
});

test('values that are not HyperLogLogs, or are damaged, get the errors of Redis', () => {
  assertReplies([
    ['rpush l a', 1],
    ['pfadd l a', new Error('WRONGTYPE Operation against a key holding the wrong kind of value')],
    ['set s HYLL', 'OK'],
    ['pfcount s', new Error('WRONGTYPE Key is not a valid HyperLogLog string value.')],
    ['pfadd p a', 1],
    ['append p a', 22],
    ['pfcount p', new Error('INVALIDOBJ Corrupted HLL object detected')],
    ['pfmerge out p', new Error('INVALIDOBJ Corrupted HLL object detected')],
    ['exists out', 0],
    ['setrange p 4 \x00', 22],
    ['pfadd p b', new Error('WRONGTYPE Key is not a valid HyperLogLog string value.')],
    ['setrange short 0 HYLL\x01', 5],
    ['setrange short 16 \x00', 17],
    ['pfadd short a', new Error('INVALIDOBJ Corrupted HLL object detected')],
  ]);
});

test('a dense value that was stored with SET works, and a further element rewrites one page', () => {
  const redis = assertReplies([['pfadd source 3000*(#)', 1]]);
  redis.call('set', 'p', redis.call('get', 'source') as string);
  for (const key of ['source', 'p']) assert.equal(redis.call('pfadd', key, 'first'), 1);
  assert.equal(redis.call('get', 'p'), redis.call('get', 'source'));
  for (const element of ['a', 'b', 'c']) {
    const before = structuredClone(redis.stored);
    assert.equal(redis.call('pfadd', 'p', element), 1);
    const changed = structuredClone(redis.stored).filter(
      (entry, at) => !isDeepStrictEqual(entry, before[at]),
    );
    assert.equal(changed.length, 2, 'the record and one page');
  }
});

test('PFCOUNT works without writing in a read-only script, and for a user who can only read', () => {
  const redis = new Redis();
  redis.call('pfadd', 'p', 'a', 'b');
  const stale = redis.call('get', 'p');
  const script = "return redis.call('pfcount', 'p')";
  assert.equal(redis.call('eval_ro', script, 0), 2);
  assert.equal(redis.call('eval', `#!lua flags=no-writes\n${script}`, 0), 2);
  for (const change of [
    { action: 'set-role', role: 'r', grants: { read: ['redis/'], write: [], manage: [] } },
    { action: 'set-user', user: 'reader', roles: ['r'] },
    { action: 'set-user', user: 'root', roles: ['admin'] },
    { action: 'switch', on: true },
  ] as const)
    redis.client.do(1, { op: 'access', change });
  redis.user = 'reader';
  assert.equal(redis.call('pfcount', 'p'), 2);
  assert.equal(redis.call('get', 'p'), stale);
  assertError(redis.call('pfmerge', 'p'), /^NOPERM/);
  redis.user = 'root';
  assert.deepEqual(redis.block(['eval_ro return(1) 0', 'pfcount p']), [1, 2]);
  assert.notEqual(redis.call('get', 'p'), stale);
});
