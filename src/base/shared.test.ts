import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Shared } from './shared.ts';

test('a value is created once and reused until it expires', () => {
  let nowMs = 0;
  const made: string[] = [];
  const shared = new Shared<number>({ monotonicMs: () => nowMs }, 10);
  const get = (name: string): number => shared.get(name, () => made.push(name));
  assert.deepEqual([get('a'), get('b'), get('a')], [1, 2, 1]);
  nowMs = 9;
  assert.deepEqual([get('a'), get('c')], [1, 3]);
  nowMs = 10;
  assert.deepEqual([get('c'), get('a'), get('b')], [3, 4, 5]);
});
