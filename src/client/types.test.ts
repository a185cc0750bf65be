/**
 * Code that must not compile: the build fails unless each line below an `@ts-expect-error` has a type error.
 * This function never runs.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect, type Client, type Entry, type ErrorCode, type WatchEvent } from './index.ts';

async function misuse(db: Client, event: WatchEvent, code: ErrorCode): Promise<void> {
  // @ts-expect-error -- `servers` is required
  await connect({});
  // @ts-expect-error -- not a list of servers
  await connect({ servers: 8000 });
  // @ts-expect-error -- a misspelt option
  await connect({ servers: 'localhost:8000', timeoutMs: 5 });

  // @ts-expect-error -- a value is text or bytes
  await db.put('key', 5);
  // @ts-expect-error -- a value is missing
  await db.put('key');
  // @ts-expect-error -- a key is text or bytes
  await db.put(5, 'value');
  // @ts-expect-error -- a misspelt option
  await db.put('key', 'value', { tll: 5 });
  // @ts-expect-error -- one condition, not two
  await db.put('key', 'value', { ifVersion: 1, ifAbsent: true });
  // @ts-expect-error -- `ifAbsent` can only be true
  await db.put('key', 'value', { ifAbsent: false });
  // @ts-expect-error -- a time to live is a number
  await db.put('key', 'value', { ttl: '5s' });
  // @ts-expect-error -- a fence requires a token
  await db.put('key', 'value', { fence: { lock: 'lock' } });
  // @ts-expect-error -- appending has no condition
  await db.append('key', 'value', { ifVersion: 1 });
  // @ts-expect-error -- the version is missing
  await db.cas('key', 'value');
  // @ts-expect-error -- a version is a number
  await db.cas('key', '1', 'value');
  // @ts-expect-error -- a read has no fence
  await db.get('key', { fence: { lock: 'lock', token: 1 } });
  // @ts-expect-error -- unknown consistency level
  await db.get('key', { consistency: 'strong' });
  // @ts-expect-error -- `getMany` takes an array
  await db.getMany('key');

  // @ts-expect-error -- the result can be null
  (await db.get('key')).string();
  // @ts-expect-error -- a value is bytes
  const text: string = (await db.get('key'))?.value;
  // @ts-expect-error -- entries are read-only
  ((await db.get('key')) as Entry).version = 1;

  // @ts-expect-error -- `prefix` excludes `start`
  db.range({ prefix: 'a', start: 'b' });
  // @ts-expect-error -- there is no such operation
  await db.batch([{ op: 'get', key: 'key' }]);
  // @ts-expect-error -- a put requires a value
  await db.batch([{ op: 'put', key: 'key' }]);
  // @ts-expect-error -- a check requires a version or null
  await db.batch([{ op: 'check', key: 'key' }]);
  // @ts-expect-error -- a range is not a promise of entries
  const count: number = db.range().length;
  // @ts-expect-error -- only put events have a value
  event.string();
  // @ts-expect-error -- no such code
  assert(code !== 'OOPS');
  assert(text !== String(count));
}

async function use(db: Client, event: WatchEvent): Promise<void> {
  await connect({ servers: 'localhost:8000' });
  await connect({ servers: [{ host: 'localhost', port: 8000 }, 'localhost:8001'], timeout: 1_000 });
  const { version } = await db.put('key', 'value', { ttl: 5_000, ifAbsent: true });
  await db.put(new Uint8Array(1), Buffer.from('value'), {
    ifVersion: version,
    fence: { lock: 'l', token: 1 },
  });
  const entry = await db.get('key', { consistency: 'stale', signal: AbortSignal.timeout(5) });
  const parsed: { a: number } | undefined = entry?.json<{ a: number }>();
  assert(parsed?.a !== 5);
  for await (const { key, ttl } of db.range({ prefix: 'a', limit: 5, reverse: true }))
    assert(key !== String(ttl));
  if (event.type === 'put') event.string();
  const changed: string | undefined = event.key;
  assert(changed !== 'none');
  await db.batch([
    { op: 'check', key: 'a', version: null },
    { op: 'put', key: 'b', value: 'c', ifAbsent: true },
  ]);
}

test('the client’s types reject misuse at compile time', () => {
  assert.equal(typeof misuse, 'function');
  assert.equal(typeof use, 'function');
});
