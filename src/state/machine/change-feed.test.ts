import assert from 'node:assert/strict';
import { test } from 'node:test';
import { deleteFrom, remove, set, setClock, textOf } from '#test/support/state/kv.js';
import { EPOCH_MS, Redis } from '#test/support/state/redis/redis.js';
import type { ChangeListener } from './change-feed.ts';

const IGNORING: ChangeListener = { beforeRecordWrite: () => undefined, beforePageWrite: () => undefined };

const numbers = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

test('a feed reports the writes within its prefix while the old record can be read', () => {
  const { client, opened } = new Redis();
  const seen: unknown[] = [];
  opened.machine.openChangeFeed('a/', {
    ...IGNORING,
    beforeRecordWrite: (key, record) => void seen.push([key, textOf(opened.machine, key), record !== null]),
  });
  for (const op of [set('a/1', 'x'), set('b/1', 'x'), set('a/1', 'y'), remove('a/1')]) client.do(1, op);
  assert.deepEqual(seen, [
    ['a/1', undefined, true],
    ['a/1', 'x', true],
    ['a/1', 'y', false],
  ]);
});

test('a feed reports a page with the batch that changes it, even if the page was cached', () => {
  const redis = new Redis();
  redis.call('rpush', 'list', ...numbers(5_000));
  const existed: boolean[] = [];
  const feed = redis.opened.machine.openChangeFeed('', {
    ...IGNORING,
    beforePageWrite: (key): void => void existed.push(feed.page(key) !== undefined),
  });
  redis.call('lset', 'list', 2_500, 'next');
  assert.deepEqual(new Set(existed), new Set([true]));
});

test('a feed reports a large deletion and a move of the clock once', () => {
  const { client, opened } = new Redis();
  for (const at of numbers(5_000)) client.do(1, set(`a/${at}`, 'x'));
  const feed = opened.machine.openChangeFeed('a/', IGNORING);
  const take = (): unknown => {
    const { deletedRanges, hasClockMoved } = feed.takeIndirectChanges();
    return [deletedRanges, hasClockMoved];
  };
  client.do(1, deleteFrom('a/1'));
  assert.deepEqual(take(), [[{ start: 'a/1', end: 'a0' }], false]);
  setClock(opened.machine, EPOCH_MS + 60_000, 1);
  assert.deepEqual(take(), [[], true]);
  assert.deepEqual(take(), [[], false]);
});
