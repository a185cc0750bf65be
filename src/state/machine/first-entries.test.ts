import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import { FirstEntries } from '../format/expiry.ts';
import { MemoryStorage } from '../values/memory-storage.ts';
import { sample } from '#test/support/full.js';

const RANGE = { start: 'x', end: 'y' };
const entryOf = (number: number): string => `x${String(number).padStart(5, '0')}`;

/** A storage that records the start of each scan. */
class WatchedStorage extends MemoryStorage {
  readonly starts: string[] = [];

  override range(...[options]: Parameters<MemoryStorage['range']>): ReturnType<MemoryStorage['range']> {
    this.starts.push(options.start);
    return super.range(options);
  }
}

function open() {
  const storage = new WatchedStorage();
  const first = new FirstEntries(storage, RANGE);
  const add = (number: number): void => {
    storage.put(entryOf(number), Uint8Array.of(0));
    first.added(entryOf(number));
  };
  const remove = (number: number): void => {
    storage.delete(entryOf(number));
    first.removed(entryOf(number));
  };
  return { storage, first, add, remove };
}

test('adding and removing entries at the front of the index needs no scan of the storage', () => {
  const { storage, first, add, remove } = open();
  add(90_000);
  assert.equal(first.find('x'), entryOf(90_000));
  add(50_000);
  storage.starts.length = 0;
  for (const number of [5, 3, 400, 7]) {
    add(number);
    assert.equal(first.find('x'), entryOf(number));
    assert.deepEqual(first.below(entryOf(1_000), 10), [entryOf(number)]);
    remove(number);
    assert.equal(first.find('x'), entryOf(50_000));
    assert.deepEqual(first.below(entryOf(1_000), 10), []);
  }
  assert.deepEqual(storage.starts, []);
});

test('the cached first entries match a sorted list under random additions and removals', () => {
  const { first, add, remove } = open();
  const prng = createPrng(1);
  const model = new Set<number>();
  let from = 0;
  for (let step = 0; step < sample(30_000); step++) {
    const number = prng.below(10_000);
    // Alternate between phases in which the index grows and shrinks.
    if (prng.chance(step % 10_000 < 5_000 ? 0.9 : 0.1)) {
      add(number);
      model.add(number);
    } else {
      const gone = [...model].find((each) => each >= number) ?? number;
      remove(gone);
      model.delete(gone);
    }
    if (step % 10 !== 0) continue;
    const expected = [...model].filter((each) => each >= from).toSorted((a, b) => a - b);
    assert.equal(first.find(entryOf(from)), expected[0] === undefined ? null : entryOf(expected[0]));
    const end = from + prng.below(5_000);
    const below = expected.filter((each) => each < end).slice(0, 20);
    assert.deepEqual(first.below(entryOf(end), 20), below.map(entryOf));
    if (prng.chance(0.01)) from += prng.below(100);
  }
});
