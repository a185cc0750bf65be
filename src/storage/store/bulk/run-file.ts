/**
 * A run is a temporary file of entries in key order (batch-format.ts), whose values have their seals. It is never synced. Its `RunIndex`
 * stays in memory, and takes about three bytes for each entry.
 */
import fs from 'node:fs';
import { halfSipHash } from '../../../base/key-hash.ts';
import { PRIVATE_FILE } from '../../../base/private-files.ts';
import { DELETED, HEADER_BYTES, writeHeader, type StoredRecord } from '../batch-format.ts';
import { viewOf } from '../lmdb-page.ts';
import { sealedBytes, sealValue } from '../sealed-value.ts';
import type { StateKey } from '../store.ts';
import { writeWhole } from '../write-whole.ts';
import { addToFilter, newFilter, type KeyFilter } from './key-filter.ts';

/** A lookup reads one block. Blocks are larger if the keys are long, so that the index stays small. */
const BLOCK_BYTES_MIN = 16 * 1024;
const BLOCK_BYTES_PER_KEY_BYTE = 128;
const WRITTEN_BYTES = 256 * 1024;

export interface RunIndex {
  readonly path: string;
  readonly entries: number;
  /** The first key of each block. */
  readonly keys: readonly StateKey[];
  /** The offset of each block, and then the size of the file. */
  readonly offsets: readonly number[];
  readonly filter: KeyFilter;
}

/** The `hashSecret` of the thread that reads the runs. */
type HashSecret = readonly [number, number];

/** Creates the run at `path`. `stored` takes the entries of LMDB, `batch` those that have been collected, and `merge` other runs. */
export type RunJob = { readonly path: string; readonly secret: HashSecret } & (
  | { readonly from: 'stored' | 'batch' }
  | { readonly from: 'merge'; readonly runs: readonly string[]; readonly entriesMax: number }
);

export class RunWriter implements Disposable {
  readonly #path: string;
  readonly #file: number;
  readonly #secret: HashSecret;
  readonly #filter: KeyFilter;
  readonly #keys: StateKey[] = [];
  readonly #offsets: number[] = [];
  #entries = 0;
  #blockEnd = 0;
  #buffer = Buffer.allocUnsafeSlow(WRITTEN_BYTES);
  #used = 0;
  #writtenBytes = 0;

  constructor(path: string, entriesMax: number, secret: HashSecret) {
    this.#path = path;
    this.#secret = secret;
    this.#filter = newFilter(entriesMax);
    this.#file = fs.openSync(path, 'w', PRIVATE_FILE);
  }

  add({ key, value }: StoredRecord): void {
    const valueBytes = value === null ? 0 : sealedBytes(value);
    const at = this.#reserve(key, HEADER_BYTES + key.length + valueBytes);
    const buffer = this.#buffer;
    writeHeader(buffer, at, key.length, value === null ? DELETED : valueBytes);
    buffer.write(key, at + HEADER_BYTES, 'latin1');
    if (value !== null) sealValue(key, value, buffer, at + HEADER_BYTES + key.length);
  }

  /** Adds the current entry of another run. */
  copy(entry: RunCursor): void {
    const at = this.#reserve(entry.key, entry.end - entry.start);
    entry.bytes.copy(this.#buffer, at, entry.start, entry.end);
  }

  finish(): RunIndex {
    this.#flush();
    const offsets = [...this.#offsets, this.#writtenBytes];
    return { path: this.#path, entries: this.#entries, keys: this.#keys, offsets, filter: this.#filter };
  }

  [Symbol.dispose](): void {
    fs.closeSync(this.#file);
  }

  /** Indexes an entry, and returns its offset in the buffer. */
  #reserve(key: StateKey, bytes: number): number {
    if (this.#used + bytes > this.#buffer.length) this.#flush();
    if (bytes > this.#buffer.length) this.#buffer = Buffer.allocUnsafeSlow(bytes);
    const offset = this.#writtenBytes + this.#used;
    if (offset >= this.#blockEnd) {
      this.#keys.push(key);
      this.#offsets.push(offset);
      this.#blockEnd = offset + Math.max(BLOCK_BYTES_MIN, BLOCK_BYTES_PER_KEY_BYTE * key.length);
    }
    addToFilter(this.#filter, halfSipHash(key, this.#secret[0], this.#secret[1]));
    this.#entries++;
    return (this.#used += bytes) - bytes;
  }

  #flush(): void {
    this.#writtenBytes = writeWhole(this.#file, this.#buffer.subarray(0, this.#used), this.#writtenBytes);
    this.#used = 0;
  }
}

/** Reads the entries of a run in order, without an object for each. */
export class RunCursor {
  /** The current entry is in `bytes` from `start` to `end`, and its sealed value from `keyEnd` on. */
  bytes: Buffer;
  start = 0;
  keyEnd = 0;
  end = 0;
  isDeleted = false;
  #view: DataView;
  #filled = 0;
  #file = -1;
  #offset = 0;
  #endOffset = 0;

  constructor(bufferBytes: number) {
    this.bytes = Buffer.allocUnsafeSlow(bufferBytes);
    this.#view = viewOf(this.bytes);
  }

  /** Moves to just before the entries between two offsets of a file. */
  seek(file: number, offset: number, endOffset: number): this {
    this.#file = file;
    this.#offset = offset;
    this.#endOffset = endOffset;
    this.start = this.end = this.#filled = 0;
    return this;
  }

  get keyStart(): number {
    return this.start + HEADER_BYTES;
  }

  get key(): StateKey {
    return this.bytes.toString('latin1', this.keyStart, this.keyEnd);
  }

  /** Returns false at the end. */
  next(): boolean {
    this.start = this.end;
    if (this.start === this.#filled && this.#offset === this.#endOffset) return false;
    if (this.start + HEADER_BYTES > this.#filled) this.#fill(HEADER_BYTES);
    const keyBytes = this.#view.getUint16(this.start, true);
    const valueBytes = this.#view.getUint32(this.start + 2, true);
    this.isDeleted = valueBytes === DELETED;
    const bytes = HEADER_BYTES + keyBytes + (this.isDeleted ? 0 : valueBytes);
    if (this.start + bytes > this.#filled) this.#fill(bytes);
    this.keyEnd = this.keyStart + keyBytes;
    this.end = this.start + bytes;
    return true;
  }

  hasKey(key: StateKey): boolean {
    const { bytes, keyStart } = this;
    if (this.keyEnd - keyStart !== key.length) return false;
    // Adjacent keys differ at their ends.
    for (let at = key.length - 1; at >= 0; at--)
      if (bytes[keyStart + at] !== key.charCodeAt(at)) return false;
    return true;
  }

  /** Negative if this cursor's key is below that of the other, and 0 if they are equal. */
  compare(other: RunCursor): number {
    const left = this.keyStart;
    const right = other.keyStart;
    const common = Math.min(this.keyEnd - left, other.keyEnd - right);
    let at = 0;
    while (
      at + 4 <= common &&
      this.#view.getInt32(left + at, true) === other.#view.getInt32(right + at, true)
    )
      at += 4;
    for (; at < common; at++) {
      const order = (this.bytes[left + at] as number) - (other.bytes[right + at] as number);
      if (order !== 0) return order;
    }
    return this.keyEnd - left - (other.keyEnd - right);
  }

  /** Moves the current entry to the start of the buffer, and reads until that has this many bytes. */
  #fill(bytes: number): void {
    const target = bytes > this.bytes.length ? Buffer.allocUnsafeSlow(bytes) : this.bytes;
    this.#filled = this.bytes.copy(target, 0, this.start, this.#filled);
    this.start = 0;
    if (target !== this.bytes) this.#view = viewOf((this.bytes = target));
    while (this.#filled < bytes) {
      const length = Math.min(target.length - this.#filled, this.#endOffset - this.#offset);
      const count = fs.readSync(this.#file, target, this.#filled, length, this.#offset);
      if (count === 0) throw new Error('a temporary file of the load is truncated');
      this.#filled += count;
      this.#offset += count;
    }
  }
}
