import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../common/errors.ts';
import { estimateLoss } from './evictions.ts';
import type { KeyStore } from './key-store.ts';

/** Runs of equal keys, each with their number, the size of a value, and their TTL. A key has one byte. */
function storeOf(...runs: readonly (readonly [number, number, number?])[]): KeyStore {
  const keys = runs.flatMap(([length, bytes, ttlMs = null]) =>
    Array.from({ length }, () => ({ key: 'k', value: 'v'.repeat(bytes), ttlMs })),
  );
  return {
    range: () => ReadableStream.from(keys),
    count: () => Promise.resolve(keys.length),
    quotas: () => Promise.resolve([]),
  } as unknown as KeyStore;
}

const [evict, MAY_EVICT] = ['allkeys-lru', /can evict existing keys/] as const;

test('large keys after the sample do not escape the warning of a size quota', async () => {
  const store = storeOf([1_000, 1], [1_000, 1_000]);
  assert.match(String(await estimateLoss(store, '', { bytes: 100_000, evict })), MAY_EVICT);
  assert.match(String(await estimateLoss(store, '', { bytes: 3_980, evict })), /about 10 .*, or more/);
});

test('TTLs after the sample do not escape the warning of a volatile policy', async () => {
  const store = storeOf([1_000, 1], [1_000, 1, 60_000]);
  assert.match(String(await estimateLoss(store, '', { keys: 1_500, evict: 'volatile-lru' })), MAY_EVICT);
});

test('there is no warning if the existing keys are known to stay', async () => {
  assert.equal(await estimateLoss(storeOf([1_000, 1]), '', { bytes: 2_000, evict }), null);
  assert.equal(await estimateLoss(storeOf([1_000, 1]), '', { keys: 1, evict: 'volatile-lru' }), null);
  assert.equal(await estimateLoss(storeOf([2_000, 1]), '', { keys: 2_000, evict: 'volatile-lru' }), null);
});

test('an estimate that fails becomes a warning', async () => {
  const store = { ...storeOf(), count: () => Promise.reject(new KvraftError('TIMEOUT', 'too slow')) };
  assert.match(String(await estimateLoss(store, '', { keys: 1, evict })), /could not be counted/);
});
