import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';

const MODULE = new URL('begin-collection.js', import.meta.url).href;

/** Prints the optimization status of a function at first, once it is optimized, and after its last object was collected. */
const scriptOf = (collect: string): string => `
  import { beginCollection } from ${JSON.stringify(MODULE)};
  class Pair { left = 1; right = 2; }
  let last = null;
  const usePair = () => (last = new Pair()).left + last.right;
  const plain = %GetOptimizationStatus(usePair);
  %PrepareFunctionForOptimization(usePair); usePair(); %OptimizeFunctionOnNextCall(usePair); usePair();
  const optimized = %GetOptimizationStatus(usePair);
  // Repeat, because a collection that was already in progress may have marked the object.
  const timer = setInterval(() => ${collect}(), 50);
  globalThis.registry = new FinalizationRegistry(() => {
    clearInterval(timer);
    // Invalidated code is deoptimized only on its next call.
    usePair();
    console.log(JSON.stringify([plain, optimized, %GetOptimizationStatus(usePair)]));
  });
  registry.register(last, 'pair');
  last = null;
`;

/** Uses a process of its own, because other tests and V8's memory reducer can cause collections of other kinds. */
function staysOptimized(collect: string): boolean {
  const flags = ['--allow-natives-syntax', '--expose-gc', '--no-memory-reducer', '--input-type=module'];
  const output = execFileSync(process.execPath, [...flags, '-e', scriptOf(collect)], { encoding: 'utf8' });
  // The meaning of the status bits differs between V8 versions, so the test only compares statuses.
  const [plain, optimized, collected] = JSON.parse(output) as number[];
  assert.notEqual(optimized, plain);
  return collected === optimized;
}

test('garbage is collected without deoptimizing code for classes that have no live instances', () => {
  assert.equal(staysOptimized('beginCollection'), true);
  assert.equal(staysOptimized('gc'), false);
});
