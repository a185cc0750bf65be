import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng, type Prng } from '../../base/prng.ts';
import { MemoryStorage } from '../values/memory-storage.ts';
import { encodeRecord } from '../format/records.ts';
import { StateHash } from '../format/state-hash.ts';
import { Collection } from './collection.ts';
import { PageStore } from '../pages/pages.ts';
import type { Tree } from './tree.ts';
import { Work } from './work.ts';

/** A tree that is stored after each change and decoded again, as between requests. */
class Stored {
  readonly storage = new MemoryStorage();
  readonly #pages = new PageStore(this.storage, new StateHash());
  #record: Uint8Array | undefined;

  /** Returns the work that the change took. */
  change(action: (tree: Tree) => void): number {
    const collection = new Collection('list', this.#pages, new Work(() => undefined), this.#record);
    action(collection.trees[0]);
    const { used } = collection.work;
    const view = { version: 1, flags: 0, expiresAtMs: 0, lease: 0, value: collection.encode() };
    this.#record = encodeRecord({ ...view, type: 'list' });
    collection.writePages();
    this.#pages.flush();
    while (this.#pages.discardedCount > 0) this.#pages.removeDiscarded();
    assert.equal(collection.work.used, used, 'work that is charged while committing can abort nothing');
    return used;
  }
}

function entriesOf(tree: Tree, from: number, to: number, isReverse: boolean): [string, string][] {
  const entries: [string, string][] = [];
  tree.scan(from, to, isReverse, (key, value) => entries.push([key, value]));
  return entries;
}

/** Mostly small, and sometimes larger than a page. */
const drawValue = (prng: Prng, largeShare: number): string =>
  String(prng.uint32()).padEnd(prng.chance(largeShare) ? prng.below(6_000) : 0, '.');

for (const isKeyed of [true, false]) {
  test(`a tree that is used ${isKeyed ? 'by key' : 'by index'} agrees with an array while it grows and shrinks`, () => {
    for (const [seed, largeShare] of [0, 0.02, 0.5].entries()) {
      const prng = createPrng(seed);
      const stored = new Stored();
      const model: [string, string][] = [];
      const rank = (key: string): number => {
        const at = model.findIndex(([other]) => other >= key);
        return at < 0 ? model.length : at;
      };
      const add = (tree: Tree): void => {
        const value = drawValue(prng, largeShare);
        if (!isKeyed) {
          const at = [0, model.length, prng.below(model.length + 1)][prng.below(3)] as number;
          model.splice(at, 0, ['', value]);
          return tree.insertAt(at, '', value);
        }
        // Keys with a long common prefix make the keys of branches large.
        const key = (prng.chance(largeShare / 4) ? 'x'.repeat(3_000) : '') + String(prng.below(20_000));
        const at = rank(key);
        assert.equal(tree.rank(key), at);
        const [old] = model.splice(at, model[at]?.[0] === key ? 1 : 0, [key, value]);
        assert.equal(tree.set(key, value), old?.[1]);
      };
      const remove = (tree: Tree): void => {
        const at = prng.below(model.length);
        const removed = model.splice(at, prng.chance(0.02) ? 1 + prng.below(200) : 1);
        const [key, value] = removed[0] as [string, string];
        if (isKeyed && removed.length === 1) assert.equal(tree.delete(key), value);
        else tree.remove(at, at + removed.length);
      };
      for (const target of largeShare === 0 ? [200, 20, 5_000, 900, 0] : [600, 50, 400, 0]) {
        const grows = target > model.length;
        while (grows ? model.length < target : model.length > target) {
          stored.change((tree) => {
            for (let left = prng.below(60); left >= 0; left--)
              (model.length === 0 || prng.chance(grows ? 0.95 : 0.2) ? add : remove)(tree);
          });
          stored.change((tree) => {
            const from = prng.below(model.length + 1);
            const expected = model.slice(from, from + 150);
            assert.deepEqual(entriesOf(tree, from, from + expected.length, true), expected.reverse());
            if (isKeyed) for (const [key, value] of expected) assert.equal(tree.get(key), value);
          });
        }
        stored.change((tree) => {
          assert.deepEqual(entriesOf(tree, 0, tree.count, false), model);
          assert.equal(tree.bytes, model.flat().join('').length);
        });
      }
      assert.equal(stored.storage.size, 0, 'an empty tree has no pages');
    }
  });
}

test('the work of a change grows with the logarithm of the size, and a queue fills its pages', () => {
  const work = [2_000, 200_000].map((size) => {
    const stored = new Stored();
    stored.change((tree) => {
      for (let i = 0; i < size; i++) tree.insertAt(i, '', String(i));
    });
    assert(stored.storage.size < size / 55);
    return stored.change((tree) => tree.insertAt(size / 2, '', 'middle'));
  });
  assert((work[1] as number) < 2 * (work[0] as number), String(work));
});

test('pages are merged when most of their entries are removed', () => {
  const stored = new Stored();
  stored.change((tree) => {
    for (let i = 0; i < 6_400; i++) tree.insertAt(i, '', 'x');
    for (let i = 0; i < 100; i++) tree.remove(2 * i, 2 * i + 62);
  });
  assert(stored.storage.size < 12, String(stored.storage.size));
});
