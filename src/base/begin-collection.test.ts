import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInThisContext } from 'node:vm';
import { beginCollection } from './begin-collection.ts';

setFlagsFromString('--allow-natives-syntax');
// The meaning of the status bits differs between V8 versions, so the test only compares statuses.
const { optimize, statusOf } = runInThisContext(`({
  optimize(code) { %PrepareFunctionForOptimization(code); code(); %OptimizeFunctionOnNextCall(code); code(); },
  statusOf: (code) => %GetOptimizationStatus(code),
})`) as { optimize: (code: () => void) => void; statusOf: (code: () => void) => number };

class Pair {
  readonly left = 1;
  readonly right = 2;
}
let last: Pair | null = null;
const usePair = (): number => (last = new Pair()).left + last.right;

let onCollected: (what: string) => void = () => undefined;
// Keep the registry at module level, because a collected registry stops calling back.
const registry = new FinalizationRegistry((what: string) => onCollected(what));

test('garbage is collected without deoptimizing code for classes that have no live instances', async () => {
  const plain = statusOf(usePair);
  optimize(usePair);
  const optimized = statusOf(usePair);
  assert.notEqual(optimized, plain);
  const collected = new Promise((resolve) => (onCollected = resolve));
  registry.register(last ?? {}, 'pair');
  last = null;
  // Repeat, because a collection that was already in progress may have marked the object.
  const timer = setInterval(beginCollection, 50);
  assert.equal(await collected, 'pair');
  clearInterval(timer);
  // Invalidated code is deoptimized only on its next call.
  usePair();
  assert.equal(statusOf(usePair), optimized);
});
