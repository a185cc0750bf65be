import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { RedisOptions } from './options.ts';
import { parseRedisUrl } from './redis-url.ts';

function describe(text: string, options: Partial<RedisOptions> = {}): string[] {
  const { endpoint, database, sentinels } = parseRedisUrl(text, { timeout: 1_000, ...options });
  const servers = [endpoint, ...(sentinels?.endpoints ?? [])].map(
    ({ address, tls, username, password }) =>
      `${tls === null ? '' : 'TLS '}${username}|${password}|${address}`,
  );
  return [...servers, String(database)];
}

test('a URL describes Redis, and the options describe its Sentinels', () => {
  assert.deepEqual(describe('redis://:p@ss:%2F@[::1]/3'), ['|p@ss:/|[::1]:6379', '3']);
  assert.deepEqual(describe('rediss+sentinel://ada:a@one,[::1]:5/my%20shop/2', { sentinelPassword: 'b' }), [
    'TLS ada|a|one:26379/my shop',
    'TLS |b|one:26379',
    'TLS |b|[::1]:5',
    '2',
  ]);
  assert.deepEqual(describe('rediss+sentinel://one/0', { defaultPassword: 'a', sentinelTls: 'off' }), [
    'TLS |a|one:26379/0',
    '||one:26379',
    'null',
  ]);
});

test('an invalid URL is refused without repeating its password', () => {
  for (const text of [
    'redis://:secret@one,two',
    'redis://:secret@one/name',
    'redis://:secret@one?db=1',
    'redis+sentinel://:secret@one',
    'redis+sentinel://:secret@one,/name',
    'redis+sentinel://:secret@one:port/name',
    'redis+sentinel://:secret%@one/name',
  ])
    assert.throws(() => describe(text), /: expected a URL(?!.*secret)/, text);
  assert.throws(() => describe('redis://one', { sentinelUser: 'ada' }), /--sentinel options require/);
});
