import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Work } from './work.ts';
import { Redis, wordsOf } from '#test/support/state/redis/redis.js';

test('RANDOMKEY reaches the keys after the first thousand, also behind a long prefix', () => {
  const long = 'b'.repeat(900);
  const redis = new Redis();
  redis.call(...wordsOf(`mset 1000*(a# v) 40*(${long}# v) ${long} v 9*(\xff\xff# v)`), '', 'v');
  const keys = Array.from({ length: 40 }, () => {
    redis.nowMs++;
    return redis.call('randomkey') as string;
  });
  assert.equal(redis.call('exists', ...keys), keys.length);
  for (const pattern of [/^b+[2-9]/, /^\xff/]) assert(keys.some((key) => pattern.test(key)));
});

test('RANDOMKEY fits into the work budget of a script that has created many keys', () => {
  const script = `
    for i = 1, 4000 do redis.call('set', string.char(i % 256) .. i, 'v') end
    return redis.call('exists', redis.call('randomkey'), redis.call('randomkey'))`;
  assert.equal(new Redis().call('eval', script, 0), 2);
});

test('RANDOMKEY does not list a thousand keys of a large database', (t) => {
  const redis = new Redis();
  redis.call(...wordsOf('mset 2000*(key# v)'));
  const { mock } = t.mock.method(Work.prototype, 'charge');
  assert.match(redis.call('randomkey') as string, /^key\d+$/);
  assert.ok(mock.callCount() < 1_000, `${mock.callCount()} charges`);
});
