/** A sparse index of the entries in the log's files, which lets them be read back without keeping them in memory. */
import { assert } from '../../base/assert.ts';
import { ENTRY_BYTES, type Entry } from '../../common/log-records.ts';
import { damaged } from './damage.ts';
import { afterGap, decodeRecord, decodeRecordHeader, RECORD_HEADER_BYTES } from './format.ts';
import type { Vfs } from './vfs.ts';

/** The size limit of a span with several entries. The index has at most 32 spans per MiB of log, plus one per term. */
const SPAN_BYTES_MAX = 64 * 1024;

interface SegmentFile {
  readonly path: string;
  readonly id: number;
}

/** Consecutive entries of one term in one file, which are read together. Other records and gaps can lie between them. */
interface Span extends SegmentFile {
  readonly term: number;
  readonly firstIndex: number;
  lastIndex: number;
  /** Byte offsets in the file. */
  readonly start: number;
  end: number;
  /** The total size of all entries that were added before the span, and up to its end. */
  readonly sizeBefore: number;
  sizeAfter: number;
}

/** Sizes are those that the entries would have in memory, plus the gaps before them. Inside a span, they are interpolated. */
export class EntryIndex {
  readonly #vfs: Vfs;
  readonly #spans: Span[] = [];
  /** The size of the gaps since the last entry. */
  #gapBytes = 0;

  constructor(vfs: Vfs) {
    this.#vfs = vfs;
  }

  /** Zero without entries. */
  get lastIndex(): number {
    return this.#spans.at(-1)?.lastIndex ?? 0;
  }

  /** Counts a gap towards the next entry, so that the limits on the log's size include it. */
  addGap(bytes: number): void {
    this.#gapBytes += bytes;
  }

  /** Adds the entry whose record lies between two offsets. It replaces the entries from its index on. */
  add({ index, term }: Pick<Entry, 'index' | 'term'>, file: SegmentFile, start: number, end: number): void {
    const hasReplaced = this.truncateFrom(index);
    const last = this.#spans.at(-1);
    const sizeBefore = last?.sizeAfter ?? 0;
    const sizeAfter = sizeBefore + this.#gapBytes + ENTRY_BYTES + end - start - RECORD_HEADER_BYTES;
    this.#gapBytes = 0;
    if (
      !hasReplaced &&
      last?.path === file.path &&
      last.term === term &&
      end - last.start <= SPAN_BYTES_MAX
    ) {
      last.lastIndex = index;
      last.end = end;
      last.sizeAfter = sizeAfter;
      return;
    }
    const { path, id } = file;
    this.#spans.push({
      path,
      id,
      term,
      firstIndex: index,
      lastIndex: index,
      start,
      end,
      sizeBefore,
      sizeAfter,
    });
  }

  /** Removes the entries from `index` on. Returns false if there were none. */
  truncateFrom(index: number): boolean {
    if (this.lastIndex < index) return false;
    this.#spans.length = this.#search((span) => span.firstIndex >= index);
    const last = this.#spans.at(-1);
    if (last !== undefined) {
      last.sizeAfter = sizeUpTo(last, index - 1);
      last.lastIndex = index - 1;
    }
    return true;
  }

  /** Removes the spans that have no entry above `index`. */
  compact(index: number): void {
    this.#spans.splice(
      0,
      this.#search((span) => span.lastIndex > index),
    );
  }

  termAt(index: number): number | undefined {
    const span = this.#spanFrom(index);
    return span !== undefined && span.firstIndex <= index ? span.term : undefined;
  }

  /** Returns the size of the entries above `index`. */
  bytesAfter(index: number): number {
    const span = this.#spanFrom(index + 1);
    return span === undefined ? 0 : this.#size - sizeUpTo(span, index);
  }

  /** Returns the size of the entries above `index`, up to and including `lastIndex`. */
  bytesBetween(index: number, lastIndex: number): number {
    return this.bytesAfter(index) - this.bytesAfter(lastIndex);
  }

  /** Returns the lowest index after which the entries fit in `bytes`, or 0 if all do. */
  indexBefore(bytes: number): number {
    const size = this.#size - bytes;
    const span = this.#spans[this.#search(({ sizeAfter }) => sizeAfter >= size)];
    if (span === undefined || size <= span.sizeBefore) return 0;
    const share = (size - span.sizeBefore) / (span.sizeAfter - span.sizeBefore);
    return span.firstIndex - 1 + Math.ceil(share * (span.lastIndex - span.firstIndex + 1));
  }

  /** Yields the entries in the index range [from, to), whose writes must have completed. Throws `LOG_DAMAGED` and I/O errors. */
  *read(from: number, to: number): Generator<Entry, void> {
    for (let index = from; index < to;) {
      const span = this.#spanFrom(index);
      assert(span !== undefined && span.firstIndex <= index, `entry ${index} is in the log on disk`);
      const lastIndex = Math.min(span.lastIndex, to - 1);
      yield* this.#readSpan(span, lastIndex).slice(index - span.firstIndex);
      index = lastIndex + 1;
    }
  }

  #readSpan({ path, id, start, end, firstIndex }: Span, lastIndex: number): Entry[] {
    let bytes = Buffer.allocUnsafeSlow(end - start);
    const reader = this.#vfs.openReader(path);
    try {
      bytes = bytes.subarray(0, reader.read(bytes, start));
    } finally {
      reader.close();
    }
    const entries: Entry[] = [];
    for (let offset = 0, index = firstIndex; index <= lastIndex;) {
      const header =
        decodeRecordHeader(bytes, offset, id) ??
        decodeRecordHeader(bytes, afterGap(start + offset) - start, id);
      if (header === null) throw damaged(path, start + offset, 'no record begins here');
      const record = decodeRecord(bytes, header);
      if (typeof record === 'string') throw damaged(path, start + header.offset, record);
      if (record.type === 'entry') {
        if (record.entry.index !== index) throw damaged(path, start + offset, `entry ${index} is missing`);
        entries.push(record.entry);
        index++;
      }
      offset = header.end;
    }
    return entries;
  }

  get #size(): number {
    return this.#spans.at(-1)?.sizeAfter ?? 0;
  }

  /** Returns the first span that has an entry at or above `index`. */
  #spanFrom(index: number): Span | undefined {
    return this.#spans[this.#search((span) => span.lastIndex >= index)];
  }

  /** Returns the position of the first span that meets a condition, which all later spans must meet too. */
  #search(isMet: (span: Span) => boolean): number {
    let low = 0;
    for (let high = this.#spans.length; low < high;) {
      const middle = (low + high) >> 1;
      if (isMet(this.#spans[middle] as Span)) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}

function sizeUpTo({ firstIndex, lastIndex, sizeBefore, sizeAfter }: Span, index: number): number {
  const share = Math.max(0, index - firstIndex + 1) / (lastIndex - firstIndex + 1);
  return sizeBefore + Math.round(share * (sizeAfter - sizeBefore));
}
