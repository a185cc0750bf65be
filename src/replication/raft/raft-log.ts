import { assert } from '../../base/assert.ts';
import type { Entry } from './types.ts';

/**
 * How many compacted slots may remain in the array before it is copied. This amortizes the cost of
 * compaction.
 */
const SLACK_ENTRIES = 4_096;

/** The memory overhead of an entry (the object and its byte view), which dominates for small entries. */
export const ENTRY_BYTES = 200;

const bytesOf = (entry: Entry | undefined): number =>
  entry === undefined ? 0 : ENTRY_BYTES + entry.data.length;

/** A placeholder for compacted entries, so that their data can be garbage collected at once. */
const COMPACTED: Entry = { index: 0, term: 0, type: 'normal', stampMs: 0, data: new Uint8Array(0) };

/**
 * The in-memory log since the last compaction. It starts after a base: the index and term of the last
 * compacted entry. Indexes are contiguous, and terms and timestamps never decrease.
 */
export class RaftLog {
  #entries: Entry[];
  /** The number of compacted slots at the start of the array. */
  #skipped = 0;
  #baseIndex: number;
  #baseTerm: number;
  #baseStampMs: number;
  #bytes = 0;

  /** `baseStampMs` is used only while the log is empty; after that, the last entry provides the timestamp. */
  constructor(baseIndex: number, baseTerm: number, entries: readonly Entry[], baseStampMs = 0) {
    this.#baseStampMs = baseStampMs;
    this.#baseIndex = baseIndex;
    this.#baseTerm = baseTerm;
    this.#entries = [];
    for (const entry of entries) this.append(entry);
  }

  get firstIndex(): number {
    return this.#baseIndex + 1;
  }

  get lastIndex(): number {
    return this.#baseIndex + this.#entries.length - this.#skipped;
  }

  get lastTerm(): number {
    return this.#last()?.term ?? this.#baseTerm;
  }

  get lastStampMs(): number {
    return this.#last()?.stampMs ?? this.#baseStampMs;
  }

  /** The memory used by all entries, in bytes. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Returns the term of the entry at `index` (including the base), or undefined if the index is outside the
   * log.
   */
  termAt(index: number): number | undefined {
    return index === this.#baseIndex ? this.#baseTerm : this.#at(index)?.term;
  }

  /** Returns the entries in the index range [from, to), which must be within the log. */
  slice(from: number, to: number): Entry[] {
    if (from <= this.#baseIndex || to > this.lastIndex + 1 || from > to) {
      assert(false, `entries ${from} to ${to} are in the log`);
    }
    return this.#entries.slice(this.#position(from), this.#position(to));
  }

  /** Returns as many entries from `from` on as fit the limits, but at least one if any exists. */
  sliceWithin(from: number, countMax: number, bytesMax: number): Entry[] {
    const start = this.#position(from);
    const end = Math.min(this.#entries.length, start + countMax);
    let at = start;
    for (let bytes = 0; at < end; at++) {
      bytes += this.#entries[at]?.data.length ?? 0;
      if (bytes > bytesMax && at > start) break;
    }
    return this.#entries.slice(start, at);
  }

  /** Returns the total data size of the entries of `term` in the index range [from, to). */
  bytesOfTerm(term: number, from: number, to: number): number {
    let bytes = 0;
    const end = this.#position(to);
    for (let at = Math.max(this.#position(from), this.#skipped); at < end; at++) {
      const entry = this.#entries[at];
      if (entry?.term === term) bytes += entry.data.length;
    }
    return bytes;
  }

  append(entry: Entry): void {
    // This runs for every entry, so the assertion message is built only on failure.
    if (entry.index !== this.lastIndex + 1 || entry.term < this.lastTerm) {
      assert(false, `entry ${entry.index}/${entry.term} follows ${this.lastIndex}/${this.lastTerm}`);
    }
    this.#entries.push(entry);
    this.#bytes += bytesOf(entry);
  }

  /** Removes the entries at `index` and later. */
  truncateFrom(index: number): void {
    assert(index > this.#baseIndex, 'compacted entries are never truncated');
    const position = this.#position(index);
    for (let at = position; at < this.#entries.length; at++) this.#bytes -= bytesOf(this.#entries[at]);
    this.#entries.length = position;
  }

  /** Removes all entries up to and including `index`. */
  compact(index: number): void {
    const last = this.#at(index);
    if (last === undefined) assert(false, `entry ${index} is in the log`);
    const end = this.#position(index) + 1;
    for (let at = this.#skipped; at < end; at++) {
      this.#bytes -= bytesOf(this.#entries[at]);
      this.#entries[at] = COMPACTED;
    }
    this.#skipped = end;
    this.#baseIndex = index;
    this.#baseTerm = last.term;
    this.#baseStampMs = last.stampMs;
    if (this.#skipped > SLACK_ENTRIES && this.#skipped * 2 > this.#entries.length) this.#cut();
  }

  /** Discards all entries, so that the log continues after a snapshot. */
  reset(index: number, term: number, stampMs: number): void {
    this.#entries = [];
    this.#skipped = 0;
    this.#bytes = 0;
    this.#baseIndex = index;
    this.#baseTerm = term;
    this.#baseStampMs = stampMs;
  }

  /**
   * Returns the last index up to `index` whose term is at most `term`: the last entry that could match a log
   * ending in `term`. When both sides do this, finding the common prefix takes one round trip per term (paper
   * §5.3, end). If no entry qualifies, returns the base, or `index` with term 0 if `index` is below the base.
   */
  lastWithTermAtMost(index: number, term: number): { index: number; term: number } {
    if (index < this.#baseIndex) return { index, term: 0 };
    // Terms never decrease along the log, so a binary search works.
    let low = this.#baseIndex;
    let high = Math.min(index, this.lastIndex);
    while (low < high) {
      const middle = low + ((high - low + 1) >> 1);
      if ((this.#at(middle)?.term ?? 0) <= term) low = middle;
      else high = middle - 1;
    }
    return { index: low, term: this.termAt(low) ?? 0 };
  }

  /** Returns the first index of the longest log suffix that fits in `bytes` of memory. */
  indexFromEnd(bytes: number): number {
    let rest = bytes;
    for (let index = this.lastIndex; index > this.#baseIndex; index--) {
      rest -= bytesOf(this.#at(index));
      if (rest < 0) return index + 1;
    }
    return this.firstIndex;
  }

  #at(index: number): Entry | undefined {
    return index <= this.#baseIndex ? undefined : this.#entries[this.#position(index)];
  }

  #last(): Entry | undefined {
    return this.#entries.length > this.#skipped ? this.#entries[this.#entries.length - 1] : undefined;
  }

  #position(index: number): number {
    return index - this.#baseIndex - 1 + this.#skipped;
  }

  #cut(): void {
    this.#entries = this.#entries.slice(this.#skipped);
    this.#skipped = 0;
  }
}
