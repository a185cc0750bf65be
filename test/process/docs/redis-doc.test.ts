import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { REDIS_PAGE, redisPage } from '../../support/redis-reference.ts';

test('the Redis page lists the current commands and differences', async () => {
  const page = await redisPage();
  assert.equal(readFileSync(REDIS_PAGE, 'utf8'), page, 'run `npm run reference`');
  for (const part of ['BZPOPMIN', 'EVALSHA', 'HELLO', 'Size limits']) assert.ok(page.includes(part), part);
});
