import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../../base/prng.ts';
import { PrefixIndex, prefixesOf } from './prefix-index.ts';

test('a lookup returns the items with a prefix of the key, after any additions and deletions', () => {
  const prng = createPrng(1);
  const text = (): string => Array.from({ length: prng.below(5) }, () => 'ab'[prng.below(2)]).join('');
  const index = new PrefixIndex<{ readonly id: number; readonly prefixes: readonly string[] }>();
  const model = new Map<number, { readonly id: number; readonly prefixes: readonly string[] }>();
  for (let step = 0; step < 5_000; step++) {
    const id = prng.below(40);
    const item = model.get(id) ?? { id, prefixes: [...new Set([text(), text()])] };
    if (model.delete(id)) index.delete(item);
    else {
      model.set(id, item);
      index.add(item);
    }
    const key = text();
    const expected = [...model.values()].flatMap(({ id, prefixes }) =>
      prefixes.filter((prefix) => key.startsWith(prefix)).map(() => id),
    );
    assert.deepEqual(
      index
        .matching(key)
        .map(({ id }) => id)
        .toSorted(),
      expected.toSorted(),
    );
    assert.deepEqual([...index.items], [...model.values()]);
  }
});

test('the prefixes of a range cover its keys and few others', () => {
  assert.deepEqual(prefixesOf({ start: 'job/2', end: 'job/2\0' }), ['job/2']);
  assert.deepEqual(prefixesOf({ start: 'job/', end: 'job0' }), ['job/']);
  assert.deepEqual(prefixesOf({ start: 'job/2', end: 'job/5' }), ['job/2', 'job/3', 'job/4']);
  assert.deepEqual(prefixesOf({ start: 'job/2', end: 'job/4x' }), ['job/2', 'job/3', 'job/4']);
  assert.deepEqual(prefixesOf({ start: 'job/ax', end: 'job/b' }), ['job/a']);
  assert.deepEqual(prefixesOf({ start: 'job/\x01', end: 'job/z' }), ['job/'], 'too many');
  assert.deepEqual(prefixesOf({ start: 'job/', end: null }), ['']);
});

test('every key of a range has exactly one of its prefixes', () => {
  const prng = createPrng(1);
  const text = (): string =>
    Array.from({ length: 1 + prng.below(4) }, () => String.fromCharCode(97 + prng.below(20))).join('');
  for (let step = 0; step < 20_000; step++) {
    const [start = '', end = ''] = [text(), text()].toSorted();
    const key = text();
    if (start === end || key < start || key >= end) continue;
    const fitting = prefixesOf({ start, end }).filter((prefix) => key.startsWith(prefix));
    assert.equal(fitting.length, 1, `${key} of ${start} to ${end}`);
  }
});
