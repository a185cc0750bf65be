import type { Layer } from '../../base/merge-layers.ts';
import { writeUint32 } from '../format/binary.ts';
import { GrowingBytes, type IndexBytes } from './index-bytes.ts';
import { type Run, sealedRuns, SortedRuns, sortPairs } from './sorted-runs.ts';

/** The placeholder value of a removed key. Its old value must be looked up in the history. */
export const REMOVED = new Uint8Array(0);

/** Each key is stored as its entry's offset (u32), its length (u16), and its bytes. */
const LENGTH_AT = 4;
const KEY_AT = 6;
const REFERENCE_BYTES = 4;
const BATCH_ENTRIES = 8 * 1024;
/** The number of bytes of a key that one pass of the sort compares. */
const DIGIT_BYTES = 3;

interface SavedRemovedKeys {
  readonly keys: IndexBytes;
  readonly references: IndexBytes;
  readonly isOneRun: boolean;
}

/**
 * The keys removed in one segment of the history, sorted. A range read at an earlier version merges them with
 * the current keys.
 */
export class RemovedKeys {
  readonly #addedKeys = new GrowingBytes();
  readonly #addedReferences = new GrowingBytes();
  /** In the order of their removal. */
  readonly #keys: IndexBytes;
  /** The offsets in `#keys`, as sorted runs. */
  readonly #references: IndexBytes;
  readonly #runs: SortedRuns;

  constructor(saved?: SavedRemovedKeys) {
    this.#keys = saved?.keys ?? this.#addedKeys;
    this.#references = saved?.references ?? this.#addedReferences;
    const runs = saved && sealedRuns(this.#count, saved.isOneRun);
    this.#runs = new SortedRuns(
      {
        batchEntries: BATCH_ENTRIES,
        sort: (start, end) => this.#sort(start, end),
        merge: (middle, end) => mergeKeys(this.#addedKeys.bytes, this.#addedReferences.words, middle, end),
      },
      runs,
    );
  }

  get memoryBytes(): number {
    return this.#addedKeys.length + this.#addedReferences.length;
  }

  /** Records that the entry at this offset removed the key. */
  add(key: string, offset: number): void {
    const start = this.#addedKeys.extend(KEY_AT + key.length);
    const { bytes } = this.#addedKeys;
    writeUint32(bytes, start, offset);
    bytes.writeUInt16LE(key.length, start + LENGTH_AT);
    bytes.write(key, start + KEY_AT, 'latin1');
    const at = this.#addedReferences.extend(REFERENCE_BYTES);
    writeUint32(this.#addedReferences.bytes, at, start);
    this.#runs.grown(this.#addedReferences.length / REFERENCE_BYTES);
  }

  /** Serializes the keys as one run. No keys may be added afterwards. */
  toBytes(): { readonly bytes: Uint8Array; readonly references: Uint8Array } {
    this.#runs.end(this.#count);
    return { bytes: this.#addedKeys.view(), references: this.#addedReferences.view() };
  }

  /**
   * Returns the keys from `start` to `end` that were removed by an entry at or after `offset`. A key may
   * appear in several layers.
   */
  layers(start: string, end: string, reverse: boolean, offset: number): Layer<Uint8Array>[] {
    return this.#runs.of(this.#count).map((run) => this.#scan(run, start, end, reverse, offset));
  }

  get #count(): number {
    return this.#references.length / REFERENCE_BYTES;
  }

  *#scan(
    [first, last]: Run,
    start: string,
    end: string,
    reverse: boolean,
    offset: number,
  ): Generator<[string, Uint8Array], undefined> {
    let i = reverse ? this.#lowerBound(first, last, end) - 1 : this.#lowerBound(first, last, start);
    while (i >= first && i < last) {
      const key = this.#keyOf(i);
      if (reverse ? key < start : key >= end) break;
      // The removals of one key are adjacent, oldest first. A key can have thousands, so they are skipped in steps that double.
      const isSame = (at: number): boolean => at >= first && at < last && this.#keyOf(at) === key;
      let other = i;
      let step = reverse ? -1 : 1;
      for (; isSame(other + step); step *= 2) other += step;
      for (step /= 2; Math.abs(step) >= 1; step /= 2) if (isSame(other + step)) other += step;
      if (this.#keys.uint32(this.#referenceOf(Math.max(i, other))) >= offset) yield [key, REMOVED];
      i = reverse ? other - 1 : other + 1;
    }
    return undefined;
  }

  #lowerBound(first: number, last: number, key: string): number {
    let low = first;
    let high = last;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#keyOf(middle) < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #referenceOf(index: number): number {
    return this.#references.uint32(REFERENCE_BYTES * index);
  }

  #keyOf(index: number): string {
    const start = this.#referenceOf(index);
    // The length is the upper half of the word that ends at the key.
    const length = this.#keys.uint32(start + KEY_AT - 4) >>> 16;
    return this.#keys.view(start + KEY_AT, length).toString('latin1');
  }

  #sort(start: number, end: number): void {
    const references = this.#addedReferences.words;
    const pairs = new Uint32Array(2 * (end - start));
    for (let i = start; i < end; i++) pairs[2 * (i - start)] = references[i] as number;
    sortKeys(this.#addedKeys.bytes, pairs, 0, end - start, 0);
    for (let i = start; i < end; i++) references[i] = pairs[2 * (i - start)] as number;
  }
}

/**
 * Sorts a range of pairs (reference, digit) whose keys agree in their first `depth` bytes. Comparing strings is ten times slower than
 * comparing numbers, so the pairs are sorted by the next few bytes of their keys, and those that tie by the bytes after these.
 */
function sortKeys(keys: Buffer, pairs: Uint32Array, start: number, end: number, depth: number): void {
  let isTie = true;
  for (; isTie; depth += DIGIT_BYTES) {
    for (let i = start; i < end; i++) {
      pairs[2 * i + 1] = digitOf(keys, pairs[2 * i] as number, depth);
      isTie &&= pairs[2 * i + 1] === pairs[2 * start + 1];
    }
    if (isTie && isLastDigit(pairs[2 * start + 1] as number)) return;
  }
  sortPairs(pairs, start, end);
  for (let i = start; i < end;) {
    const digit = pairs[2 * i + 1] as number;
    let next = i + 1;
    while (next < end && pairs[2 * next + 1] === digit) next++;
    if (next > i + 1 && !isLastDigit(digit)) sortKeys(keys, pairs, i, next, depth);
    i = next;
  }
}

/** See `Sorter.merge`. The search for each new key goes back in steps of the average distance between them, and then bisects. */
function mergeKeys(keys: Buffer, references: Uint32Array, middle: number, end: number): void {
  const batch = references.slice(middle, end);
  const step = Math.ceil(middle / batch.length);
  let from = middle;
  for (let left = batch.length; left > 0; left--) {
    const reference = batch[left - 1] as number;
    let high = from;
    while (high > 0 && isAbove(keys, references[Math.max(0, high - step)] as number, reference))
      high = Math.max(0, high - step);
    for (let low = Math.max(0, high - step) + 1; low < high;) {
      const at = (low + high) >>> 1;
      if (isAbove(keys, references[at] as number, reference)) high = at;
      else low = at + 1;
    }
    for (; from > high; from--) references[from + left - 1] = references[from - 1] as number;
    references[from + left - 1] = reference;
  }
}

function isAbove(keys: Buffer, reference: number, other: number): boolean {
  const length = lengthOf(keys, reference);
  const otherLength = lengthOf(keys, other);
  for (let at = KEY_AT, end = KEY_AT + Math.min(length, otherLength); at < end; at++) {
    const difference = (keys[reference + at] as number) - (keys[other + at] as number);
    if (difference !== 0) return difference > 0;
  }
  return length > otherLength;
}

const lengthOf = (keys: Buffer, reference: number): number =>
  (keys[reference + LENGTH_AT] as number) | ((keys[reference + LENGTH_AT + 1] as number) << 8);

/** Three bytes of a key, padded with zeros, and then the number of bytes that it has from `depth` on, up to four. */
function digitOf(keys: Buffer, reference: number, depth: number): number {
  const left = lengthOf(keys, reference) - depth;
  const at = reference + KEY_AT + depth;
  let digit = 0;
  for (let i = 0; i < DIGIT_BYTES; i++) digit = (digit | (i < left ? (keys[at + i] as number) : 0)) << 8;
  return digit | Math.min(left, DIGIT_BYTES + 1);
}

const isLastDigit = (digit: number): boolean => (digit & 0xff) <= DIGIT_BYTES;
