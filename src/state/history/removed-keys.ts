import type { Layer } from '../../base/merge-layers.ts';
import { bufferOf } from '../../base/buffer-of.ts';
import { readUint32, writeUint32 } from '../format/binary.ts';
import { SortedRuns } from './key-index.ts';

/** The placeholder value of a removed key. Its old value must be looked up in the history. */
export const REMOVED = new Uint8Array(0);

/** Each key is stored as its entry's offset (u32), its length (u16), and its bytes. */
const KEY_AT = 6;
const REFERENCE_BYTES = 4;
const BYTES_AT_START = 512;

/**
 * The keys removed in one segment of the history, sorted. A range read at an earlier version merges them with
 * the current keys.
 */
export class RemovedKeys {
  #bytes: Buffer = Buffer.alloc(0);
  #end = 0;
  /** The offsets of the keys in `#bytes`. */
  #references = new Uint32Array(0);
  #count = 0;
  readonly #runs: SortedRuns;

  constructor(saved?: { readonly bytes: Uint8Array; readonly references: Uint8Array }) {
    if (saved !== undefined) {
      this.#bytes = bufferOf(saved.bytes);
      this.#end = saved.bytes.length;
      this.#references = new Uint32Array(new Uint8Array(saved.references).buffer);
      this.#count = this.#references.length;
    }
    this.#runs = new SortedRuns((start, end) => this.#sort(start, end), this.#count);
  }

  /** Records that the entry at this offset removed the key. */
  add(key: string, offset: number): void {
    const start = this.#end;
    this.#end = start + KEY_AT + key.length;
    if (this.#end > this.#bytes.length) {
      const bytes = Buffer.allocUnsafeSlow(Math.max(BYTES_AT_START, 2 * this.#end));
      bytes.set(this.#bytes);
      this.#bytes = bytes;
    }
    if (this.#count === this.#references.length) {
      const references = new Uint32Array(Math.max(16, 2 * this.#count));
      references.set(this.#references);
      this.#references = references;
    }
    writeUint32(this.#bytes, start, offset);
    this.#bytes.writeUInt16LE(key.length, start + 4);
    this.#bytes.write(key, start + KEY_AT, 'latin1');
    this.#references[this.#count++] = start;
    this.#runs.grown(this.#count);
  }

  /** Serializes the keys. No keys may be added afterwards. */
  toBytes(): { readonly bytes: Uint8Array; readonly references: Uint8Array } {
    this.#runs.end(this.#count);
    return {
      bytes: this.#bytes.subarray(0, this.#end),
      references: new Uint8Array(this.#references.buffer, 0, REFERENCE_BYTES * this.#count),
    };
  }

  /**
   * Returns the keys from `start` to `end` that were removed by an entry at or after `offset`. A key may
   * appear in several layers.
   */
  layers(start: string, end: string, reverse: boolean, offset: number): Layer<Uint8Array>[] {
    return this.#runs.of(this.#count).map((run) => this.#scan(run, start, end, reverse, offset));
  }

  *#scan(
    [first, last]: readonly [number, number],
    start: string,
    end: string,
    reverse: boolean,
    offset: number,
  ): Generator<[string, Uint8Array], undefined> {
    let i = reverse ? this.#lowerBound(first, last, end) - 1 : this.#lowerBound(first, last, start);
    while (i >= first && i < last) {
      const key = this.#keyOf(i);
      if (reverse ? key < start : key >= end) break;
      // The removals of one key are adjacent, oldest first. Binary search skips them, as a key can have thousands.
      const neighbor = reverse ? i - 1 : i + 1;
      let other = i;
      if (neighbor >= first && neighbor < last && this.#keyOf(neighbor) === key)
        other = reverse ? this.#lowerBound(first, i, key) : this.#lowerBound(i, last, `${key}\0`) - 1;
      if (readUint32(this.#bytes, this.#references[Math.max(i, other)] as number) >= offset)
        yield [key, REMOVED];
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

  #keyOf(index: number): string {
    const start = this.#references[index] as number;
    return this.#bytes.toString('latin1', start + KEY_AT, this.#keyEnd(start));
  }

  #keyEnd(start: number): number {
    return start + KEY_AT + this.#bytes.readUInt16LE(start + 4);
  }

  /**
   * Comparing strings is ten times slower than comparing numbers. So a few bytes of each key are combined
   * with its index in the run, and these are sorted as 64-bit numbers. Only keys that tie are compared in
   * full.
   */
  #sort(start: number, end: number): void {
    const references = this.#references.slice(start, end);
    const common = this.#commonBytes(references);
    const words = new Uint32Array(2 * references.length);
    for (const [i, reference] of references.entries()) {
      const from = reference + KEY_AT + common;
      const keyEnd = this.#keyEnd(reference);
      const byte = (at: number): number => (from + at < keyEnd ? (this.#bytes[from + at] as number) : 0);
      words[2 * i] = (byte(4) << 24) | (byte(5) << 16) | i;
      words[2 * i + 1] = (byte(0) << 24) | (byte(1) << 16) | (byte(2) << 8) | byte(3);
    }
    new BigUint64Array(words.buffer).sort();
    const isAlike = (i: number): boolean =>
      i < references.length &&
      words[2 * i + 1] === words[2 * i - 1] &&
      (words[2 * i] as number) >>> 16 === (words[2 * i - 2] as number) >>> 16;
    for (let i = 0; i < references.length;) {
      let next = i + 1;
      while (isAlike(next)) next++;
      const alike = Array.from(
        { length: next - i },
        (_, at) => references[(words[2 * (i + at)] as number) & 0xffff] as number,
      );
      if (alike.length > 1) alike.sort((a, b) => this.#compare(a, b));
      this.#references.set(alike, start + i);
      i = next;
    }
  }

  #compare(a: number, b: number): number {
    return (
      this.#bytes.compare(this.#bytes, b + KEY_AT, this.#keyEnd(b), a + KEY_AT, this.#keyEnd(a)) || a - b
    );
  }

  /** Returns the length of the common prefix of these keys. */
  #commonBytes(references: Uint32Array): number {
    const [first = 0] = references;
    let common = this.#keyEnd(first) - first - KEY_AT;
    for (const reference of references) {
      const length = Math.min(common, this.#keyEnd(reference) - reference - KEY_AT);
      common = 0;
      while (
        common < length &&
        this.#bytes[first + KEY_AT + common] === this.#bytes[reference + KEY_AT + common]
      )
        common++;
    }
    return common;
  }
}
