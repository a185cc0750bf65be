/** A sorted set: a dictionary from members to scores, and a tree whose keys are a score followed by a member. */
import type { Collection } from './collection.ts';
import { Dictionary } from './dictionary.ts';
import { parseSortable32, sortable32 } from '../../api/redis/encoding.ts';
import type { Tree } from './tree.ts';

export type Scored = readonly [member: string, score: number];

export const SCORE_BYTES = 8;
const bits = new DataView(new ArrayBuffer(SCORE_BYTES));

/** Eight bytes that sort like the score: its IEEE 754 bits with the sign flipped, and for a negative score all others too. */
export function encodeScore(score: number, step = 0): string {
  bits.setFloat64(0, score === 0 ? 0 : score);
  const mask = score < 0 ? -1 : 0;
  const low = ((bits.getInt32(4) ^ mask) >>> 0) + step;
  return sortable32((bits.getInt32(0) ^ (mask | 0x8000_0000)) + Number(low > 0xffff_ffff)) + sortable32(low);
}

export function decodeScore(text: string): number {
  const mask = text.charCodeAt(0) < 128 ? -1 : 0;
  bits.setInt32(0, parseSortable32(text) ^ (mask | 0x8000_0000));
  bits.setInt32(4, parseSortable32(text, 4) ^ mask);
  return bits.getFloat64(0);
}

export class SortedSet {
  readonly members: Dictionary;
  readonly #order: Tree;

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
    if (old !== undefined) this.#order.delete(old + member);
    this.#order.set(stored + member, '');
  }

  delete(member: string): boolean {
    const old = this.members.delete(member);
    if (old !== undefined) this.#order.delete(old + member);
    return old !== undefined;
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

  /** The members with these ranks, for a reply. */
  range(from: number, to: number, isReverse = false): Scored[] {
    const found: Scored[] = [];
    this.scan(from, to, isReverse, (member, score) => {
      this.#order.work.collect(member.length);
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
