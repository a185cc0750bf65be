/** A sorted set: a dictionary from members to scores, and a tree whose keys are a score followed by a member. */
import type { Collection } from './collection.ts';
import { Dictionary } from './dictionary.ts';
import { decodeScore, encodeScore, SCORE_BYTES } from './scores.ts';
import { Sorter } from './sorter.ts';
import type { Tree } from './tree.ts';

export type Scored = readonly [member: string, score: number];

export class SortedSet {
  readonly members: Dictionary;
  readonly #order: Tree;
  /** The changes to `#order` that `changeEach` has yet to make. */
  #postponed: Sorter | null = null;

  constructor(collection: Collection) {
    this.members = new Dictionary(collection);
    this.#order = collection.trees[1] as Tree;
  }

  get size(): number {
    return this.#order.count;
  }

  score(member: string): number | undefined {
    const stored = this.members.get(member);
    return stored === undefined ? undefined : decodeScore(stored);
  }

  set(member: string, score: number): void {
    const stored = encodeScore(score);
    const old = this.members.set(member, stored);
    if (old !== undefined) this.#changeOrder(old, member, false);
    this.#changeOrder(stored, member, true);
  }

  delete(member: string): void {
    const old = this.members.delete(member);
    if (old !== undefined) this.#changeOrder(old, member, false);
  }

  /**
   * Calls `change` for each member, as `Dictionary.mapKeys` does. It can use only `score`, `set` and `delete`, because the changes of
   * many members reach the second tree afterwards, in its own order.
   */
  changeEach(members: readonly string[], change: (member: string, at: number) => void): void {
    if (!this.members.isOrdered(members.length)) return members.forEach(change);
    const postponed = (this.#postponed = new Sorter(this.members.collection.scratch()));
    this.members.mapKeys(members, change);
    this.#postponed = null;
    postponed.drain(({ score, text, value }) => this.#changeOrder(encodeScore(score), text, value === '+'));
  }

  #changeOrder(stored: string, member: string, isAdded: boolean): void {
    if (this.#postponed !== null)
      this.#postponed.add({ score: decodeScore(stored), text: member, value: isAdded ? '+' : '-' });
    else if (isAdded) this.#order.set(stored + member, '');
    else this.#order.delete(stored + member);
  }

  /** The number of members before this one, which need not exist. */
  rank(member: string, score: number): number {
    return this.#order.rank(encodeScore(score) + member);
  }

  /** The number of members with a lower score or, with `orEqual`, with no higher one. */
  countBelow(score: number, orEqual: boolean): number {
    return this.#order.rank(encodeScore(score, Number(orEqual)));
  }

  /** The number of members that sort before this text. They must be in the order of their ranks, as when all scores are equal. */
  countBefore(text: string): number {
    let low = 0;
    for (let high = this.size; low < high;) {
      const middle = (low + high) >>> 1;
      this.scan(middle, middle + 1, false, (member) => {
        if (member < text) low = middle + 1;
        else high = middle;
      });
    }
    return low;
  }

  /** Visits the members with these ranks. */
  scan(from: number, to: number, isReverse: boolean, visit: (member: string, score: number) => void): void {
    this.#order.scan(from, to, isReverse, (key) => {
      visit(key.slice(SCORE_BYTES), decodeScore(key));
    });
  }

  /** Visits the members with a score from `min` up to but not including `max`, until `visit` returns false. */
  scanScores(min: number, max: number, visit: (member: string, score: number) => boolean): void {
    this.#order.scan(this.countBelow(min, false), this.countBelow(max, false), false, (key) =>
      visit(key.slice(SCORE_BYTES), decodeScore(key)),
    );
  }

  /** The members with these ranks, for a reply. */
  range(from: number, to: number, isReverse = false): Scored[] {
    const found: Scored[] = [];
    this.scan(from, to, isReverse, (member, score) => {
      this.#order.work.collect(member.length, 3);
      found.push([member, score]);
    });
    return found;
  }

  /** Removes the members with these ranks. */
  remove(from: number, to: number): void {
    if (this.members.isFasterToScan(to - from)) this.#deleteMembers(from, to);
    else this.scan(from, to, false, (member) => this.members.delete(member));
    this.#order.remove(from, to);
  }

  /** Removes and returns the members with these ranks. */
  pop(from: number, to: number, isReverse: boolean): Scored[] {
    const removed = this.range(from, to, isReverse);
    if (this.members.isFasterToScan(to - from)) this.#deleteMembers(from, to);
    else for (const [member] of removed) this.members.delete(member);
    this.#order.remove(from, to);
    return removed;
  }

  /** Deletes the members with these ranks from the dictionary, in one pass over it. */
  #deleteMembers(from: number, to: number): void {
    const [first, last] = [this.#order.keyAt(from), this.#order.keyAt(to - 1)];
    const [low, high] = [first.slice(0, SCORE_BYTES), last.slice(0, SCORE_BYTES)];
    this.members.deleteWhere(
      (member, score) =>
        (score === low ? score + member >= first : score > low) &&
        (score === high ? score + member <= last : score < high),
    );
  }
}
