import assert from 'node:assert/strict';
import { test } from 'node:test';
import { merge } from './merge.ts';

test('a merge keeps the fields that either side changed, added or removed', () => {
  const base = { same: 1, a: 1, b: 1, gone: 1, list: [1], deep: { a: 1, b: 1 } };
  const ours = { same: 1, a: 2, b: 1, list: [1, 2], deep: { a: 2, b: 1 }, new: { ours: 1 } };
  const theirs = { same: 1, a: 1, gone: 1, list: [1], deep: { a: 1, b: 2, c: 3 }, new: { theirs: 1 } };
  const merged = { same: 1, a: 2, list: [1, 2], deep: { a: 2, b: 2, c: 3 }, new: { ours: 1, theirs: 1 } };
  assert.deepEqual(JSON.parse(JSON.stringify(merge(base, ours, theirs))), merged);
  assert.equal(merge(1, 2, 3), 2);
  const polluted: unknown = JSON.parse('{"__proto__": {"admin": true}}');
  assert.equal((merge({}, polluted, {}) as { admin?: boolean }).admin, undefined);
});
