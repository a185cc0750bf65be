import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../base/prng.ts';
import { PrefixIndex } from './prefix-index.ts';

test('a key finds all that stand under its prefixes, whatever was added and deleted', () => {
  const prng = createPrng(1);
  const text = (): string => Array.from({ length: prng.below(5) }, () => 'ab'[prng.below(2)]).join('');
  const index = new PrefixIndex<number>();
  const model = new Map<number, string>();
  for (let step = 0; step < 5_000; step++) {
    const item = prng.below(40);
    const prefix = model.get(item);
    if (prefix === undefined) {
      model.set(item, text());
      index.add(model.get(item) ?? '', item);
      index.add(model.get(item) ?? '', item);
    } else {
      assert.equal(index.delete(`${prefix}a`, item), false);
      assert.equal(index.delete(prefix, item), true);
      model.delete(item);
    }
    const key = text();
    const found = [...model].filter(([, prefix]) => key.startsWith(prefix)).map(([item]) => item);
    assert.deepEqual(index.matching(key).toSorted(), found.toSorted());
    assert.deepEqual([...index].toSorted(), [...model.keys()].toSorted());
    assert.equal(index.size, model.size);
  }
});
