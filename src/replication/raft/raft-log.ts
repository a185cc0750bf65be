import { assert } from '../../base/assert.ts';
import { entryBytes, type Entry } from './types.ts';

/**
 * How many evicted slots may remain in the array before it is copied. This amortizes the cost of
 * eviction.
 */
const SLACK_ENTRIES = 4_096;

const bytesOf = (entry: Entry | undefined): number => (entry === undefined ? 0 : entryBytes(entry));

/** A placeholder for evicted entries, so that their data can be garbage collected at once. */
const EVICTED: Entry = { index: 0, term: 0, type: 'normal', stampMs: 0, data: new Uint8Array(0) };

/** Reads the entries that have been evicted from memory. They are committed and durable. */
export interface LogStorage {
  termAt(index: number): number | undefined;
  /** Returns the first entries of the range [from, to): at least one unless the read fails, and no more than fit in `bytesMax`. */
  read(from: number, to: number, bytesMax: number): Entry[];
}

/**
 * The log since the last compaction. It starts after a base: the index and term of the last compacted entry. Indexes are
 * contiguous, and terms and timestamps never decrease. With a `LogStorage`, only its end has to be in memory.
 */
export class RaftLog {
  #entries: Entry[];
  /** The number of evicted slots at the start of the array. */
  #skipped = 0;
  #base: { readonly index: number; readonly term: number };
  #storage: LogStorage | null = null;
  /** The last entry that is not in memory, or else the base. */
  #evictedIndex: number;
  #evictedTerm: number;
  #evictedStampMs: number;
  #bytes = 0;

  /** `baseStampMs` is used only while the log is empty; after that, the last entry provides the timestamp. */
  constructor(baseIndex: number, baseTerm: number, entries: readonly Entry[], baseStampMs = 0) {
    this.#base = { index: baseIndex, term: baseTerm };
    this.#evictedStampMs = baseStampMs;
    this.#evictedIndex = baseIndex;
    this.#evictedTerm = baseTerm;
    this.#entries = [];
    for (const entry of entries) this.append(entry);
  }

  /** Extends the log backwards to an earlier base, with the entries in `storage`. */
  attach(storage: LogStorage, baseIndex: number, baseTerm: number): void {
    this.#storage = storage;
    this.#base = { index: baseIndex, term: baseTerm };
  }

  get firstIndex(): number {
    return this.#base.index + 1;
  }

  get evictedIndex(): number {
    return this.#evictedIndex;
  }

  get lastIndex(): number {
    return this.#evictedIndex + this.#entries.length - this.#skipped;
  }

  get lastTerm(): number {
    return this.#last()?.term ?? this.#evictedTerm;
  }

  get lastStampMs(): number {
    return this.#last()?.stampMs ?? this.#evictedStampMs;
  }

  /** The size of the entries in memory, in bytes. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Returns the term of the entry at `index` (including the base), or undefined if the index is outside the
   * log.
   */
  termAt(index: number): number | undefined {
    if (index > this.#evictedIndex) return this.#at(index)?.term;
    if (index === this.#evictedIndex) return this.#evictedTerm;
    if (index > this.#base.index) return this.#storage?.termAt(index);
    return index === this.#base.index ? this.#base.term : undefined;
  }

  /** Returns the entries in the index range [from, to), which must be within the log. A failed read returns fewer. */
  slice(from: number, to: number): Entry[] {
    if (from < this.firstIndex || to > this.lastIndex + 1 || from > to) {
      assert(false, `entries ${from} to ${to} are in the log`);
    }
    if (from > this.#evictedIndex) return this.#entries.slice(this.#position(from), this.#position(to));
    const stored = this.sliceWithin(from, to - from, Infinity);
    const next = from + stored.length;
    return next > this.#evictedIndex ? stored.concat(this.slice(next, to)) : stored;
  }

  /** Returns entries from `from` on within the limits, but at least one if any exists and can be read. */
  sliceWithin(from: number, countMax: number, bytesMax: number): Entry[] {
    if (from <= this.#evictedIndex)
      return this.#storage?.read(from, Math.min(from + countMax, this.#evictedIndex + 1), bytesMax) ?? [];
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
    assert(index > this.#evictedIndex, 'evicted entries are never truncated');
    const position = this.#position(index);
    for (let at = position; at < this.#entries.length; at++) this.#bytes -= bytesOf(this.#entries[at]);
    this.#entries.length = position;
  }

  /** Removes all entries up to and including `index`. */
  compact(index: number): void {
    const term = this.termAt(index);
    if (term === undefined) assert(false, `entry ${index} is in the log`);
    this.#base = { index, term };
    this.evict(index, 0);
  }

  /** Frees the oldest entries, but none above `indexMax`, until the rest fit in `bytesMax` of memory. */
  evict(indexMax: number, bytesMax: number): void {
    while (this.#evictedIndex < indexMax && this.#bytes > bytesMax) {
      const entry = this.#entries[this.#skipped] as Entry;
      this.#entries[this.#skipped++] = EVICTED;
      this.#bytes -= bytesOf(entry);
      this.#evictedIndex = entry.index;
      this.#evictedTerm = entry.term;
      this.#evictedStampMs = entry.stampMs;
    }
    assert(this.#storage !== null || this.#evictedIndex === this.#base.index, 'evicted entries are stored');
    if (this.#skipped > SLACK_ENTRIES && this.#skipped * 2 > this.#entries.length) this.#cut();
  }

  /** Discards all entries, so that the log continues after a snapshot. */
  reset(index: number, term: number, stampMs: number): void {
    this.#entries = [];
    this.#skipped = 0;
    this.#bytes = 0;
    this.#base = { index, term };
    this.#evictedIndex = index;
    this.#evictedTerm = term;
    this.#evictedStampMs = stampMs;
  }

  /**
   * Returns the last index up to `index` whose term is at most `term`: the last entry that could match a log
   * ending in `term`. When both sides do this, finding the common prefix takes one round trip per term (paper
   * §5.3, end). If no entry qualifies, returns the base, or `index` with term 0 if `index` is below the base.
   */
  lastWithTermAtMost(index: number, term: number): { index: number; term: number } {
    if (index < this.#base.index) return { index, term: 0 };
    // Terms never decrease along the log, so a binary search works.
    let low = this.#base.index;
    let high = Math.min(index, this.lastIndex);
    while (low < high) {
      const middle = low + ((high - low + 1) >> 1);
      if ((this.termAt(middle) ?? 0) <= term) low = middle;
      else high = middle - 1;
    }
    return { index: low, term: this.termAt(low) ?? 0 };
  }

  /** Returns the first index of the longest log suffix that fits in `bytes` of memory. */
  indexFromEnd(bytes: number): number {
    let rest = bytes;
    for (let index = this.lastIndex; index > this.#evictedIndex; index--) {
      rest -= bytesOf(this.#at(index));
      if (rest < 0) return index + 1;
    }
    return this.#evictedIndex + 1;
  }

  #at(index: number): Entry | undefined {
    return index <= this.#evictedIndex ? undefined : this.#entries[this.#position(index)];
  }

  #last(): Entry | undefined {
    return this.#entries.length > this.#skipped ? this.#entries[this.#entries.length - 1] : undefined;
  }

  #position(index: number): number {
    return index - this.#evictedIndex - 1 + this.#skipped;
  }

  #cut(): void {
    this.#entries = this.#entries.slice(this.#skipped);
    this.#skipped = 0;
  }
}
