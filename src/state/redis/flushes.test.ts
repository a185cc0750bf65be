import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from '#test/support/state/redis/redis.js';
import { withFlush, type Flush } from '../../api/redis/flushes.ts';

test('a flush that deletes keys is recorded with the version before it, however large it is', () => {
  const redis = new Redis();
  const fill = (keys: number): unknown =>
    redis.call('mset', ...Array.from({ length: keys }, (_, at) => [at, 1]).flat());
  fill(2);
  redis.call('flushdb');
  redis.call('flushdb');
  fill(1_001);
  redis.call('flushall');
  assert.deepEqual(
    redis.opened.machine.redis.flushes?.map(({ versionBefore, database, keys }) => [
      versionBefore,
      database,
      keys,
    ]),
    [
      [2, 0, 2],
      [1_005, null, 1_001],
    ],
  );
});

test('small flushes do not displace the largest, of the same database or of others', () => {
  const flush = (database: number | null, keys: number): Flush => ({
    versionBefore: 1,
    timeMs: 1,
    database,
    keys,
    user: '',
  });
  for (const databaseOf of [() => 0, () => null, (at: number) => at]) {
    const large = flush(databaseOf(0), 1_000);
    const small = Array.from({ length: 50 }, (_, at) => flush(databaseOf(at), 50 - at));
    const kept = [large, ...small].reduce<Flush[]>(withFlush, []);
    assert.deepEqual(kept, [large, ...small.slice(databaseOf(1) === 1 ? -31 : -3)]);
  }
});

test('a database that is flushed regularly does not displace the records of the others', () => {
  const after = (databases: number[]): (number | null)[] =>
    databases
      .map((database) => ({ versionBefore: 1, timeMs: 1, database, keys: 1, user: '' }))
      .reduce<Flush[]>(withFlush, [])
      .map(({ database }) => database);
  assert.deepEqual(after([0, ...Array<number>(50).fill(5)]), [0, 5, 5, 5, 5]);
  assert.equal(after(Array.from({ length: 50 }, (_, at) => at)).length, 32);
});
