import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PrefixTree } from './prefix-tree.ts';
import { createPrng } from './prng.ts';

test('a lookup finds all members that are prefixes of the string, and deletions free their nodes', () => {
  const prng = createPrng(1);
  const text = (): string => Array.from({ length: prng.below(7) }, () => 'ab\0'[prng.below(3)]).join('');
  const tree = new PrefixTree();
  const model = new Set<string>();
  for (let step = 0; step < 20_000; step++) {
    const changed = prng.below(2) === 0 ? text() : ([...model][prng.below(model.size + 1)] ?? '');
    if (prng.below(40) >= model.size) {
      tree.add(changed);
      model.add(changed);
    } else {
      tree.delete(changed);
      model.delete(changed);
    }
    const asked = text();
    const expected = [...model].filter((member) => asked.startsWith(member)).toSorted();
    assert.deepEqual(tree.prefixesOf(asked), expected);
    assert.ok(tree.nodeCount <= Math.max(0, 2 * model.size - 1), `step ${step}`);
  }
});
