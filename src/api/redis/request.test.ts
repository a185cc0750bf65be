import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DATABASE_PREFIXES, databaseOf } from './request.ts';

test('a key belongs to the database whose prefix it starts with', () => {
  const parts = ['', '/', ':', 'x', ...'0123456789'.split('')];
  for (const start of ['redis/', 'redis', 'Redis/', 'red', ''])
    for (const a of parts)
      for (const b of parts)
        for (const end of ['', '/', '/key', '0/', 'key/']) {
          const key = start + a + b + end;
          const index = DATABASE_PREFIXES.findIndex((prefix) => key.startsWith(prefix));
          assert.equal(databaseOf(key), index < 0 ? null : index, key);
          assert.equal(databaseOf(`k${key}`, 1), databaseOf(key), key);
        }
});
