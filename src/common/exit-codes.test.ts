import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from './errors.ts';
import { exitCodeOf } from './exit-codes.ts';

test('an exceeded storage quota exits with 2, and an exceeded rate limit with 4', () => {
  const codeFor = (retryable: boolean): number =>
    exitCodeOf(new KvraftError('QUOTA_EXCEEDED', 'quota exceeded', { retryable }));
  assert.deepEqual([codeFor(false), codeFor(true)], [2, 4]);
});

test('a compacted version exits with 2, because 1 would mean that the keys did not exist', () => {
  assert.equal(exitCodeOf(new KvraftError('COMPACTED', 'compacted')), 2);
  assert.equal(exitCodeOf(new KvraftError('COMPACTED', 'compacted', { outcome: 'unknown' })), 5);
});
