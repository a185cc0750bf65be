/**
 * A large string that commands read and change in parts, decoded for one request. Changes stay in this object until `encode` and
 * `writePages`, so a request that fails leaves no trace.
 */
import { textOf } from '../../base/byte-strings.ts';
import { collectionId, contentBytes, headerBytes, PAGED_STRING } from '../format/records.ts';
import { partOf } from '../format/stand-in.ts';
import type { PageStore } from '../pages/pages.ts';
import {
  checksumOf,
  contentsOfPage,
  encodeStringPage,
  encodeStringValue,
  PAGE_BYTES,
  storedChecksum,
  stringPageKey,
} from '../pages/string-pages.ts';
import { COST, costOfBytes, type Work } from './work.ts';

/** A string up to this size is always read and written as a whole. */
export const WHOLE_STRING_BYTES_MAX = 2 * PAGE_BYTES;

/** The part of `string` that also large strings have. `slice` needs offsets that are not negative. */
export interface StringView {
  readonly length: number;
  slice(from: number, to: number): string;
}

/** Reads parts of a large string that is stored in its record. */
export function viewOfRecord(record: Uint8Array, work: Work): StringView {
  const start = headerBytes(record);
  const length = record.length - start;
  let earnedBytes = 0;
  return {
    length,
    slice(from, to) {
      const bytes = Math.min(to, length) - from;
      if (bytes <= 0) return '';
      const earned = Math.min(bytes, length - earnedBytes);
      earnedBytes += earned;
      work.earnData(0, earned);
      work.charge(COST.page + costOfBytes(bytes));
      return textOf(partOf(record, start + from, start + from + bytes));
    },
  };
}

export class PagedString implements StringView {
  readonly type: typeof PAGED_STRING = PAGED_STRING;
  /** 0 until the string is first stored. */
  id: number;
  length: number;
  #checksum: number;
  readonly #store: PageStore;
  readonly #work: Work;
  /** The pages that the request has used, as they are stored. */
  readonly #stored = new Map<number, Uint8Array | undefined>();
  /** The new contents of the changed pages. `encode` converts them to pages. */
  readonly #changed = new Map<number, Buffer>();
  readonly #encoded = new Map<number, Uint8Array | undefined>();

  /** Without a record, the string is empty. */
  constructor(store: PageStore, work: Work, record?: Uint8Array) {
    this.#store = store;
    this.#work = work;
    this.id = record === undefined ? 0 : collectionId(record);
    this.length = record === undefined ? 0 : contentBytes(record);
    this.#checksum = record === undefined ? 0 : storedChecksum(record);
  }

  get bytes(): number {
    return this.length;
  }

  slice(from: number, to: number): string {
    const end = Math.min(to, this.length);
    if (from >= end) return '';
    this.#work.earnData(0, Math.min(end - from, this.#unearnedBytes(from, end)));
    this.#work.charge(costOfBytes(end - from));
    // Unlike `alloc`, this takes a short slice from the pool.
    const bytes = Buffer.allocUnsafe(end - from).fill(0);
    for (let index = Math.floor(from / PAGE_BYTES); index * PAGE_BYTES < end; index++) {
      const start = index * PAGE_BYTES;
      const part = this.#contents(index)?.subarray(Math.max(0, from - start), end - start);
      if (part !== undefined) bytes.set(part, Math.max(0, start - from));
    }
    return textOf(bytes);
  }

  /** Overwrites bytes. The string grows with zero bytes as needed. */
  write(offset: number, part: string): void {
    const end = offset + part.length;
    this.#work.charge(costOfBytes(part.length));
    for (let at = offset; at < end;) {
      const index = Math.floor(at / PAGE_BYTES);
      const next = Math.min(end, (index + 1) * PAGE_BYTES);
      this.#toChange(index).write(part.slice(at - offset, next - offset), at % PAGE_BYTES, 'latin1');
      at = next;
    }
    this.length = Math.max(this.length, end);
  }

  copy(): string {
    return this.slice(0, this.length);
  }

  /** Returns the value for the record, and takes an id if the string has none. */
  encode(): Uint8Array {
    this.id ||= ++this.#store.lastId;
    for (const [index, contents] of this.#changed) {
      const page = encodeStringPage(contents);
      const growth = checksumOf(index, page) - checksumOf(index, this.#stored.get(index));
      this.#checksum = (this.#checksum + growth) >>> 0;
      this.#encoded.set(index, page);
    }
    this.#changed.clear();
    return encodeStringValue(this.#checksum, this.length, this.id);
  }

  /** Call this after `encode`, right after the record is committed: the history needs the pages of each version. */
  writePages(): void {
    for (const [index, page] of this.#encoded)
      if (page !== undefined || this.#stored.get(index) !== undefined)
        this.#store.replace(stringPageKey(this.id, index), page ?? null);
  }

  /** The size of the pages in a range that the request has not used yet. */
  #unearnedBytes(from: number, to: number): number {
    let bytes = 0;
    for (let index = Math.floor(from / PAGE_BYTES); index * PAGE_BYTES < to; index++)
      if (!this.#stored.has(index)) bytes += PAGE_BYTES;
    return this.id === 0 ? 0 : bytes;
  }

  #contents(index: number): Uint8Array | undefined {
    const changed = this.#changed.get(index);
    if (changed !== undefined) return changed;
    if (!this.#stored.has(index)) {
      this.#work.charge(COST.page);
      this.#stored.set(index, this.id === 0 ? undefined : this.#store.stored(stringPageKey(this.id, index)));
    }
    const page = this.#stored.get(index);
    return page && contentsOfPage(page);
  }

  #toChange(index: number): Buffer {
    let contents = this.#changed.get(index);
    if (contents !== undefined) return contents;
    this.#work.charge(2 * COST.page + costOfBytes(PAGE_BYTES));
    this.#work.hold(PAGE_BYTES);
    contents = Buffer.allocUnsafe(PAGE_BYTES).fill(0);
    const old = this.#contents(index);
    if (old !== undefined) contents.set(old);
    this.#changed.set(index, contents);
    return contents;
  }
}
