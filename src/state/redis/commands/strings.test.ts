import { test } from 'node:test';
import { assertReplies } from '#test/support/state/redis/redis.js';

test('SET obeys its conditions, and keeps a TTL only with KEEPTTL', () => {
  assertReplies([
    ['set k a xx', null],
    ['set k a nx ex 100', 'OK'],
    ['set k b nx', null],
    ['set k c keepttl get', 'a'],
    ['ttl k', 100],
    ['set k d', 'OK'],
    ['ttl k', -1],
    ['set k e ex 0', new Error("ERR invalid expire time in 'set' command")],
    ['set k e nx xx', new Error('ERR syntax error')],
    ['getex k ex 50', 'd'],
    ['ttl k', 50],
    ['getset k f', 'd'],
    ['ttl k', -1],
    ['getdel k', 'f'],
    ['get k', null],
  ]);
});

test('MSETNX writes all keys or none, and MGET skips other types', () => {
  assertReplies([
    ['mset a 1 b 2', 'OK'],
    ['msetnx b 3 c 4', 0],
    ['msetnx c 3 d 4', 1],
    ['rpush l e', 1],
    ['mget a b c l none', ['1', '2', '3', null, null]],
    ['get l', new Error('WRONGTYPE Operation against a key holding the wrong kind of value')],
    ['setnx l v', 0],
    ['set l v', 'OK'],
    ['get l', 'v'],
  ]);
});

test('counters are signed 64-bit integers or decimal numbers', () => {
  assertReplies([
    ['incr n', 1],
    ['decrby n 5', -4],
    ['set n 9223372036854775806', 'OK'],
    ['incr n', Number('9223372036854775807')],
    ['incr n', new Error('ERR increment or decrement would overflow')],
    ['get n', '9223372036854775807'],
    ['set n 01', 'OK'],
    ['incr n', new Error('ERR value is not an integer or out of range')],
    ['incrbyfloat f 1.5', '1.5'],
    ['incrbyfloat f 2e2', '201.5'],
    ['incrbyfloat f x', new Error('ERR value is not a valid float')],
  ]);
});

test('ranges of a string count from either end, and SETRANGE pads with zero bytes', () => {
  assertReplies([
    ['append s hello', 5],
    ['append s world', 10],
    ['getrange s -5 -2', 'worl'],
    ['getrange s 5 100', 'world'],
    ['getrange s 4 2', ''],
    ['setrange s 0 J', 10],
    ['get s', 'Jelloworld'],
    ['setrange p 2 x', 3],
    ['get p', '\0\0x'],
    ['strlen p', 3],
    ['setrange p -1 x', new Error('ERR offset is out of range')],
    ['mset a ohmytext b mynewtext', 'OK'],
    ['lcs a b', 'mytext'],
    ['lcs a b idx minmatchlen 4 withmatchlen', ['matches', [[[4, 7], [5, 8], 4]], 'len', 6]],
  ]);
});
