/** Fills new sets and sorted sets in bulk: the entries are sorted first, so that each page is written once. */
import { hashText, sortable32 } from '../../api/redis/encoding.ts';
import { appendAll, type Collection, type Source } from './collection.ts';
import { Dictionary } from './dictionary.ts';
import { encodeScore } from './scores.ts';
import { Sorter } from './sorter.ts';
import type { Tree } from './tree.ts';
import { costOfBytes } from './work.ts';

/** Fills the dictionary of an empty collection. The keys must be distinct. */
export function fillDictionary(collection: Collection, source: Source<string>): void {
  const dictionary = new Dictionary(collection);
  const sorter = new Sorter(collection.scratch());
  const addHashed = (text: string, value: string): void => {
    collection.work.charge(costOfBytes(text.length));
    sorter.add({ score: hashText(text), text, value });
  };
  // A small dictionary keeps the order of insertion.
  source((key, value) => (dictionary.isHashed ? addHashed(key, value) : void dictionary.set(key, value)));
  if (!dictionary.isHashed) return;
  const [tree] = collection.trees;
  for (const entry of dictionary.entries()) addHashed(...entry);
  tree.remove(0, tree.count);
  appendAll(tree, (add) => sorter.drain(({ score, text, value }) => add(sortable32(score) + text, value)));
}

/** Fills an empty sorted set. The members must be distinct. */
export function fillSortedSet(collection: Collection, source: Source<number>): void {
  const sorter = new Sorter(collection.scratch());
  fillDictionary(collection, (add) =>
    source((text, score) => {
      add(text, encodeScore(score));
      sorter.add({ score, text, value: '' });
    }),
  );
  appendAll(collection.trees[1] as Tree, (add) =>
    sorter.drain(({ score, text }) => add(encodeScore(score) + text, '')),
  );
}
