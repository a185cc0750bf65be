import { assert } from '../../base/assert.ts';
import type { MemberId } from '../../replication/raft/types.ts';

/**
 * A copy of the terms in one member's log as last observed, so that the check after each step costs time
 * proportional to the change and not to the log's length.
 */
export class LogMirror {
  readonly member: MemberId;
  /** The index just before the first retained entry. */
  #base: number;
  /** The term of index `#base + 1 + i` is at `#head + i`. The compacted prefix is removed periodically. */
  #terms: number[] = [];
  #head = 0;
  /** Ascending indexes of the configuration entries in the log. */
  #confIndexes: number[] = [];

  constructor(member: MemberId, base: number) {
    this.member = member;
    this.#base = base;
  }

  get firstIndex(): number {
    return this.#base + 1;
  }

  get lastIndex(): number {
    return this.#base + this.#terms.length - this.#head;
  }

  termAt(index: number): number | undefined {
    return index > this.#base ? this.#terms[this.#head + index - this.#base - 1] : undefined;
  }

  append(term: number, isConfChange: boolean): void {
    this.#terms.push(term);
    if (isConfChange) this.#confIndexes.push(this.lastIndex);
  }

  /** Drops every entry above `index`. */
  truncate(index: number): void {
    assert(index >= this.#base, `mirror of ${this.member}: truncated to ${index}, below ${this.#base}`);
    this.#terms.length = this.#head + index - this.#base;
    while ((this.#confIndexes.at(-1) ?? 0) > index) this.#confIndexes.pop();
  }

  /** Drops every entry up to `index`. If that is past the end, the log restarts there. */
  compact(index: number): void {
    if (index > this.lastIndex) {
      this.#terms = [];
      this.#head = 0;
      this.#confIndexes = [];
    } else {
      this.#head += index - this.#base;
      if (this.#head > 1024 && this.#head * 2 > this.#terms.length) {
        this.#terms.splice(0, this.#head);
        this.#head = 0;
      }
      while ((this.#confIndexes[0] ?? Infinity) <= index) this.#confIndexes.shift();
    }
    this.#base = index;
  }

  /** Returns the index of the last configuration entry before `index`, or 0 if the log has none. */
  confIndexBefore(index: number): number {
    return this.#confIndexes.findLast((at) => at < index) ?? 0;
  }
}
