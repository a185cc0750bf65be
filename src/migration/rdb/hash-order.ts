/**
 * Puts the rows of a large hash, set or sorted set in the order of its pages, which is that of the hashes of their first columns. In the
 * order of a dump, each row would rewrite a page.
 *
 * Rows collect in a buffer, outside the heap. A full buffer is sorted and appended to a temporary file as a run. Hashes are uniform, so
 * the runs need no merge: the rows of one range of hashes after another are read back from all runs, and sorted in the buffer.
 * The order only saves work, so it is given up where it would need more memory, or a file that cannot be written.
 *
 *     entry    hash u32, size of the entry u16, and for each column its length u16 and its text
 */
import { inParts, rowBytes, type Row } from '../../api/collections/read.ts';
import type { CollectionWriter } from '../../api/collections/write.ts';
import { hashText, writeChars } from '../../api/redis/encoding.ts';
import { textOfPart } from '../../base/byte-strings.ts';
import { messageOf } from '../../common/errors.ts';
import type { SourceProgress } from '../progress.ts';
import { OverflowFile } from './overflow-file.ts';

/** Writes a collection that has several parts. */
export type LargeWriter = Pick<CollectionWriter, 'add' | 'finishAt' | 'discard'>;

export type SortProgress = Pick<SourceProgress, 'hold' | 'cannotSort'>;

/** The buffer stays below twice this size, which `OFFSETS` must cover. */
const RUN_BYTES = 4 * 1024 * 1024;
/** A sort key is one exact number: the high bits of the hash, and the offset of the entry. */
const OFFSETS = 2 ** 23;
const IGNORED_HASH_BITS = 2;
const RANGE_BITS = 10;
const RANGES = 2 ** RANGE_BITS;
const SIZE_AT = 4;
const HEADER_BYTES = 6;
/** A larger row has a page of its own, so it is written at once. */
const SORTED_ROW_BYTES_MAX = 4 * 1024;
/** Rows are decoded in small groups, so that they die young. */
const DECODED_ROWS = 500;

interface Run {
  /** The offset of the run in the file. */
  readonly start: number;
  /** For each range of hashes, the offset of its entries in the run, and then the size of the run. */
  readonly offsets: Uint32Array;
}

export class HashOrder implements LargeWriter {
  readonly #writer: LargeWriter;
  readonly #progress: SortProgress;
  readonly #runBytes: number;
  readonly #runs: Run[] = [];
  readonly #file = new OverflowFile();
  #buffer = Buffer.alloc(0);
  #used = 0;
  /** The size of the rows that the writer has yet to get. */
  #heldBytes = 0;

  constructor(writer: LargeWriter, progress: SortProgress, runBytes = RUN_BYTES) {
    this.#writer = writer;
    this.#progress = progress;
    this.#runBytes = runBytes;
  }

  /** Takes the rows of one part. */
  async add(rows: readonly Row[]): Promise<void> {
    const large: Row[] = [];
    let total = 0;
    for (const row of rows) {
      const bytes = rowBytes(row);
      total += bytes;
      if (bytes > SORTED_ROW_BYTES_MAX) large.push(row);
      else this.#encode(row, bytes);
    }
    this.#hold(total);
    if (large.length > 0) await this.#write([large]);
    if (this.#used >= this.#runBytes && !this.#endRun()) await this.#drain();
  }

  async finishAt(expiresAtMs: number | null): Promise<void> {
    await this.#drain();
    await this.#writer.finishAt(expiresAtMs);
  }

  discard(): Promise<void> {
    this.#hold(-this.#heldBytes);
    this.#clear();
    return this.#writer.discard();
  }

  #encode(row: Row, bytesMax: number): void {
    this.#reserve(HEADER_BYTES + bytesMax);
    const buffer = this.#buffer;
    const start = this.#used;
    let at = start + HEADER_BYTES;
    for (const text of row) {
      at = buffer.writeUInt16LE(text.length, at);
      writeChars(buffer, at, text);
      at += text.length;
    }
    buffer.writeUInt32LE(hashText(row[0] as string), start);
    buffer.writeUInt16LE(at - start, start + SIZE_AT);
    this.#used = at;
  }

  #decode(start: number): Row {
    const row: string[] = [];
    for (let at = start + HEADER_BYTES, end = this.#endOf(start); at < end;) {
      const length = this.#buffer.readUInt16LE(at);
      row.push(textOfPart(this.#buffer, at + 2, (at += 2 + length)));
    }
    return row;
  }

  #endOf(start: number): number {
    return start + this.#buffer.readUInt16LE(start + SIZE_AT);
  }

  #reserve(bytes: number): void {
    if (this.#used + bytes <= this.#buffer.length) return;
    const larger = Buffer.allocUnsafe(2 * this.#used + bytes);
    this.#buffer.copy(larger, 0, 0, this.#used);
    this.#buffer = larger;
  }

  /** The offsets of the buffer's entries, in the order of their hashes. */
  #sorted(): Float64Array {
    const keys: number[] = [];
    for (let at = 0; at < this.#used; at = this.#endOf(at))
      keys.push((this.#buffer.readUInt32LE(at) >>> IGNORED_HASH_BITS) * OFFSETS + at);
    return new Float64Array(keys).sort().map((key) => key - Math.floor(key / OFFSETS) * OFFSETS);
  }

  /** Moves the buffer's entries to the file. Returns false if there is no temporary directory, or no space in it. */
  #endRun(): boolean {
    const buffer = this.#buffer;
    const bytes = Buffer.allocUnsafe(this.#used);
    const offsets = new Uint32Array(RANGES + 1).fill(this.#used);
    let [range, to] = [0, 0];
    for (const start of this.#sorted()) {
      while (range <= buffer.readUInt32LE(start) >>> (32 - RANGE_BITS)) offsets[range++] = to;
      to += buffer.copy(bytes, to, start, this.#endOf(start));
    }
    try {
      this.#runs.push({ start: this.#file.append(bytes), offsets });
    } catch (error) {
      this.#progress.cannotSort(messageOf(error));
      return false;
    }
    this.#used = 0;
    return true;
  }

  async #drain(): Promise<void> {
    if (this.#runs.length > 0) this.#endRun();
    await this.#write(this.#allRows());
    this.#clear();
  }

  *#allRows(): Generator<readonly Row[], void> {
    yield* this.#takeRows();
    for (let range = 0; range < RANGES && this.#runs.length > 0; range++) {
      for (const { start, offsets } of this.#runs) {
        const from = offsets[range] as number;
        const length = (offsets[range + 1] as number) - from;
        if (this.#used + length > this.#runBytes) yield* this.#takeRows();
        this.#reserve(length);
        this.#file.read(this.#buffer.subarray(this.#used, (this.#used += length)), start + from);
      }
      yield* this.#takeRows();
    }
  }

  /** Empties the buffer. */
  *#takeRows(): Generator<readonly Row[], void> {
    const starts = this.#sorted();
    for (let from = 0; from < starts.length; from += DECODED_ROWS)
      yield Array.from(starts.subarray(from, from + DECODED_ROWS), (start) => this.#decode(start));
    this.#used = 0;
  }

  /** No other method is called after a failure, so this closes the file then. */
  async #write(groups: Iterable<readonly Row[]>): Promise<void> {
    try {
      for await (const { rows } of inParts(groups)) {
        await this.#writer.add(rows);
        this.#hold(-rows.reduce((sum, row) => sum + rowBytes(row), 0));
      }
    } catch (error) {
      this.#clear();
      throw error;
    }
  }

  #hold(bytes: number): void {
    this.#heldBytes += bytes;
    this.#progress.hold(bytes);
  }

  #clear(): void {
    this.#file[Symbol.dispose]();
    this.#runs.length = this.#used = 0;
  }
}
