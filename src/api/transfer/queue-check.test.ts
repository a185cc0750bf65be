import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CollectionType } from '../collections/commands.ts';
import { QueueCheck, type Finding } from './queue-check.ts';

/** Each key is written as its name, its type and its finding. */
function mixedIn(...keys: string[]): string | null {
  const check = new QueueCheck();
  for (const [name, type, finding] of keys.sort().map((key) => key.split(' ')))
    check.add(`redis/${name}`, type === 'string' ? undefined : (type as CollectionType), finding as Finding);
  return check.mixed && `${check.mixed.prefix} ${check.mixed.key}`;
}

test('jobs that would come back without their list, or a list without its jobs, are found in any layout', () => {
  assert.equal(
    mixedIn('0/bull:a:1 hash missing', '0/bull:a:wait list changed'),
    'redis/0/bull: redis/0/bull:a:wait',
  );
  assert.equal(
    mixedIn('0/bq:a:id string changed', '0/bq:a:waiting list missing'),
    'redis/0/bq: redis/0/bq:a:id',
  );
  assert.equal(
    mixedIn('3/arq:job:1 string missing', '3/arq:queue zset changed'),
    'redis/3/arq: redis/3/arq:queue',
  );
});

test('keys that do not depend on each other are no conflict', () => {
  for (const keys of [
    ['0/sess:a string missing', '0/sess:b hash changed'],
    ['0/bull:a:1 hash missing', '0/bull:a:wait list missing', '0/sess:b string changed'],
    ['0/bull:a:1 hash missing', '0/bull:a:wait list same'],
    ['0/bull:a:1 hash missing', '1/bull:a:wait list changed'],
    ['0/count string missing', '0/jobs list changed'],
  ])
    assert.equal(mixedIn(...keys), null, keys.join());
});
