import { crc32 } from 'node:zlib';
import type { FileSums, StateFile, StateFiles } from '../../common/state-files.ts';
import type { StateKey } from '../../storage/store/store.ts';
import { type Buffers, EntryLog } from '../format/entry-log.ts';
import { HEADER_BYTES, entryEnd, keyAt, keyEnd } from '../format/keyed-entry.ts';
import { damagedFile, fileName, type Reference, verified } from '../format/reference.ts';

/** Larger than any header with its key. */
const WINDOW_BYTES = 64 * 1024;
const CHECKED_BYTES = 1024 * 1024;

/** The metadata of a value file. */
export interface SavedFile {
  readonly number: number;
  readonly bytes: number;
  /** The CRC-32 of the whole file. */
  readonly checksum: number;
  /** The total length of all values in the file, and of those that are still referenced. */
  readonly valueBytes: number;
  readonly usedBytes: number;
}

/** A value's location in its file, and the key that it was written for. */
export interface FiledValue {
  /** Empty if only the history referred to the value. */
  readonly key: StateKey;
  readonly offset: number;
  /** The number of bytes that the scan read to find it. */
  readonly scannedBytes: number;
}

/** An append-only file of values with their keys, encoded as in keyed-entry.ts with type 0. */
export class ValueFile {
  readonly number: number;
  valueBytes: number;
  usedBytes: number;
  readonly #file: StateFile;
  readonly #log: EntryLog;
  #checksum: number;

  /** Opens the file, or creates it if it is empty, in a spare file if `usesSpare`. Throws `STORE_DAMAGED`. */
  constructor(
    files: StateFiles,
    buffers: Buffers,
    { number, bytes, checksum, valueBytes, usedBytes }: SavedFile,
    usesSpare = false,
  ) {
    this.number = number;
    this.valueBytes = valueBytes;
    this.usedBytes = usedBytes;
    this.#checksum = checksum;
    const name = fileName(number);
    const sums = (): FileSums => ({ blockBytes: Infinity, sums: [this.#checksum] });
    const file = (usesSpare ? files.openSpare?.(name, sums) : null) ?? files.open(name, bytes, sums);
    if (file === null) throw damagedFile(number, `is missing or shorter than ${bytes} bytes`);
    this.#file = file;
    const append: StateFile['append'] = (more, written) => {
      if (more.length > 0) this.#checksum = crc32(more, this.#checksum);
      file.append(more, written);
    };
    this.#log = new EntryLog({ append, read: (offset, length) => file.read(offset, length) }, buffers, bytes);
  }

  get bytes(): number {
    return this.#log.end;
  }

  /** How much can be appended without free disk space. */
  get unusedBytes(): number {
    return Math.max(0, (this.#file.allocatedBytes ?? 0) - this.bytes);
  }

  /** See `StateFile.isStuck`. */
  get isStuck(): boolean {
    return this.#file.isStuck === true;
  }

  /** Appends a copy of the value. It counts as unused until the caller adds it to `usedBytes`. */
  append(key: StateKey, value: Uint8Array): Reference {
    this.#log.append(0, key, value);
    this.valueBytes += value.length;
    return {
      file: this.number,
      offset: this.bytes - value.length,
      bytes: value.length,
      checksum: crc32(value),
    };
  }

  /** The caller may keep the value. Throws `STORE_DAMAGED`. */
  read(reference: Reference): Uint8Array {
    return verified(reference, this.#log.read(reference.offset, reference.bytes));
  }

  /** See `StateFile.expect`. */
  expect({ offset, bytes }: Reference): void {
    this.#file.expect?.(offset, bytes);
  }

  /** Reads bytes within one value. The caller must verify them. */
  readUnverified(offset: number, length: number): Uint8Array {
    return this.#log.read(offset, length);
  }

  /** Lists the values in the file, skipping the contents of large ones. The keys are not verified. */
  *scan(): Generator<FiledValue, undefined> {
    for (let start = 0; start < this.bytes;) {
      const window = this.#log.read(start, WINDOW_BYTES);
      let at = 0;
      while (at + HEADER_BYTES <= window.length && keyEnd(window, at) <= window.length) {
        const end = entryEnd(window, at);
        const scannedBytes = Math.min(end, window.length) - at;
        yield { key: keyAt(window, at), offset: start + keyEnd(window, at), scannedBytes };
        at = end;
      }
      if (at === 0) throw damagedFile(this.number, `is damaged at byte ${start}`);
      start += at;
    }
    return undefined;
  }

  /** Frees the write buffer. Call this when no more values will be appended. */
  seal(): void {
    this.#log.release();
  }

  /** Passes all buffered values to the storage, and returns the metadata that describes the file then. */
  save(): SavedFile {
    this.#log.save();
    const { number, bytes, valueBytes, usedBytes } = this;
    return { number, bytes, checksum: this.#checksum, valueBytes, usedBytes };
  }

  /** Verifies the whole file. Throws `STORE_DAMAGED`. */
  check(): void {
    let checksum = 0;
    for (let at = 0; at < this.#file.bytes; at += CHECKED_BYTES)
      checksum = crc32(this.#file.read(at, CHECKED_BYTES), checksum);
    if (checksum !== this.#checksum) throw damagedFile(this.number, 'is damaged');
  }
}
