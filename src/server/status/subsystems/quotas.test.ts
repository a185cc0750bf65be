import assert from 'node:assert/strict';
import { test } from 'node:test';
import { diskLimitedCache } from './quotas.ts';

test('a cache counts as limited by the disk until its quota fits, or for ten minutes', () => {
  const isLimited = (limits: object | null, nowMs = 0): boolean => {
    const eviction = { lastForDisk: { prefix: 'c', limitBytes: 90, stampMs: 0 } };
    const quotas = { find: () => limits && { limits } };
    return diskLimitedCache({ eviction, quotas } as never, nowMs) !== undefined;
  };
  const evict = 'allkeys-lru';
  assert.deepEqual([isLimited({ bytes: 91, evict }), isLimited({ keys: 5, evict })], [true, true]);
  for (const limits of [{ bytes: 60, evict }, { bytes: 200 }, null]) assert.equal(isLimited(limits), false);
  assert.equal(isLimited({ bytes: 200, evict }, 600_000), false);
});
