import assert from 'node:assert/strict';
import { test } from 'node:test';
import { redisKeyOf } from '../collections/commands.ts';
import { databaseOf, databasePrefixes } from './request.ts';

test('a key belongs to the database whose prefix it starts with', () => {
  const counts = [16, 120].map(databasePrefixes);
  const parts = ['', '/', ':', 'x', ...'0123456789'.split('')];
  for (const start of ['redis/', 'redis', 'Redis/', 'red', ''])
    for (const a of parts)
      for (const b of parts)
        for (const end of ['', '/', '/key', '0/', 'key/'])
          for (const prefixes of counts) {
            const [key, count] = [start + a + b + end, prefixes.length];
            const index = prefixes.findIndex((prefix) => key.startsWith(prefix));
            assert.equal(databaseOf(key, count), index < 0 ? null : index, key);
            assert.equal(databaseOf(`k${key}`, count, 1), databaseOf(key, count), key);
            assert.equal(redisKeyOf(key, count)?.database ?? -1, index, key);
          }
});
