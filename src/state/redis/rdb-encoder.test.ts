import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EPOCH_MS, Redis, wordsOf } from '#test/support/state/redis/redis.js';
import { recordKey } from '../format/records.ts';
import { RdbEncoder } from './rdb-encoder.ts';
import { openCollection } from './saved-pages.ts';

test('the working set of an exported collection does not grow with the number of chunks', (t) => {
  const redis = new Redis();
  redis.call(...wordsOf(`RPUSH l 2000*(#${'x'.repeat(1_000)})`));
  const { storage, redis: state } = redis.opened.machine.internals;
  const value = openCollection('list', state.pages, storage.get(recordKey('redis/0/l')) as Uint8Array);
  const clock = { epochMs: EPOCH_MS, offsets: [0, 0, 0, 0], hiddenThroughMs: 0 } as const;
  const encoder = new RdbEncoder(11, EPOCH_MS, undefined);
  const chunks = [...encoder.add({ database: 0, name: 'l', expiresAtMs: null, value, clock })];
  assert(chunks.length > 3, String(chunks.length));
  // The working set ends a collection once for each time that it lists it.
  const ends = t.mock.method(value, 'end');
  value.work.workingSet.end();
  assert(ends.mock.callCount() <= 1, String(ends.mock.callCount()));
});
