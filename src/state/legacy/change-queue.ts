import { assert } from '../../base/assert.ts';
import { RingQueue } from '../../base/ring-queue.ts';
import type { ChangeType } from '../format/change-event.ts';
import { changeEnd, encodedBytes, skipChanges, writeChange } from './change-segment.ts';

const CHUNK_BYTES = 64 * 1024;
/** A chunk that is closed with less than this in use is trimmed to its contents. */
const FULL_BYTES = (CHUNK_BYTES * 3) / 4;

/** Encoded changes of the versions `first` to `last`. */
export interface Segment {
  readonly first: number;
  readonly last: number;
  /** A view that is valid until the queue next changes. */
  readonly bytes: Buffer;
}

/** The changes of the versions `first` to `last`, stored in `buffer` from `start` to `end`. */
interface Chunk {
  first: number;
  last: number;
  buffer: Buffer;
  start: number;
  end: number;
}

/**
 * A queue of changes with consecutive versions, encoded in a few large buffers. A busy server keeps hundreds
 * of thousands for a second or two, which as objects is the most expensive lifetime for the garbage
 * collector. Buffers are reused, so callers must not keep views of them.
 */
export class ChangeQueue {
  /** Non-empty chunks with consecutive version ranges. */
  readonly #chunks = new RingQueue<Chunk>();
  /** The newest chunk, which is being filled, or null if there is none. */
  #open: Chunk | null = null;
  /** A buffer of `CHUNK_BYTES` for the next chunk to reuse. */
  #spare: Buffer | null = null;
  #first: number;
  #last: number;

  /** `first` is the version of the first change that will be pushed. */
  constructor(first: number) {
    this.#first = first;
    this.#last = first - 1;
  }

  /** The version of the oldest change, or of the next one if the queue is empty. */
  get first(): number {
    return this.#first;
  }

  /** The version of the newest change, or `first - 1` if the queue is empty. */
  get last(): number {
    return this.#last;
  }

  /** The total size of the buffers, including unused space. */
  get allocatedBytes(): number {
    let bytes = this.#spare?.length ?? 0;
    for (let i = 0; i < this.#chunks.length; i++) bytes += this.#at(i).buffer.length;
    return bytes;
  }

  /** Appends a copy of the change with the next version. Returns its encoded size. */
  push(type: ChangeType, key: string, record: Uint8Array | null): number {
    const bytes = encodedBytes(key, record);
    const chunk = this.#chunkFor(bytes);
    chunk.end = writeChange(chunk.buffer, chunk.end, type, key, record);
    this.#last++;
    chunk.last = this.#last;
    return bytes;
  }

  /** Appends a copy of one or more already encoded changes with the next versions. */
  pushEncoded(bytes: Uint8Array, changes: number): void {
    const chunk = this.#chunkFor(bytes.length);
    chunk.buffer.set(bytes, chunk.end);
    chunk.end += bytes.length;
    this.#last += changes;
    chunk.last = this.#last;
  }

  /** Drops the oldest change. Returns its encoded size. */
  shift(): number {
    const chunk = this.#chunks.peek();
    assert(chunk !== undefined, 'there is a change to drop');
    const { start } = chunk;
    chunk.start = changeEnd(chunk.buffer, start);
    chunk.first++;
    this.#first++;
    if (chunk.start === chunk.end) {
      this.#chunks.shift();
      if (chunk === this.#open) this.#open = null;
      this.#reuse(chunk.buffer);
    }
    return chunk.start - start;
  }

  /** Yields up to `limit` changes from version `from`, or from the oldest if `from` has been dropped. */
  *segments(from: number, limit = Infinity): Generator<Segment, undefined> {
    let first = Math.max(from, this.#first);
    const end = Math.min(this.#last + 1, first + limit);
    for (let i = this.#indexOf(first); first < end; i++) {
      const chunk = this.#at(i);
      const last = Math.min(chunk.last, end - 1);
      const startsAt = skipChanges(chunk.buffer, chunk.start, first - chunk.first);
      const endsAt = last === chunk.last ? chunk.end : skipChanges(chunk.buffer, startsAt, last + 1 - first);
      yield { first, last, bytes: chunk.buffer.subarray(startsAt, endsAt) };
      first = last + 1;
    }
  }

  /** Returns the first version of the newer half of the queue, measured in bytes. */
  middle(): number {
    let left = 0;
    for (let i = 0; i < this.#chunks.length; i++) left += bytesOf(this.#at(i));
    left /= 2;
    for (let i = 0; i < this.#chunks.length; i++) {
      const { first, buffer, start, end } = this.#at(i);
      left -= end - start;
      if (left > 0) continue;
      // The last `-left` bytes of this chunk belong to the newer half.
      let version = first;
      for (let at = start; end - at > -left; at = changeEnd(buffer, at)) version++;
      return version;
    }
    return this.#first;
  }

  /** Returns a chunk with at least `bytes` free. */
  #chunkFor(bytes: number): Chunk {
    const open = this.#open;
    return open !== null && open.end + bytes <= open.buffer.length ? open : this.#begin(bytes);
  }

  /** Starts a new chunk of at least `bytes`. */
  #begin(bytes: number): Chunk {
    if (this.#open !== null && this.#open.end < FULL_BYTES) this.#cut(this.#open);
    let buffer = this.#spare;
    if (bytes > CHUNK_BYTES) buffer = Buffer.allocUnsafeSlow(bytes);
    else this.#spare = null;
    buffer ??= Buffer.allocUnsafeSlow(CHUNK_BYTES);
    this.#open = { first: this.#last + 1, last: this.#last, buffer, start: 0, end: 0 };
    this.#chunks.push(this.#open);
    return this.#open;
  }

  #cut(chunk: Chunk): void {
    const whole = chunk.buffer;
    chunk.buffer = Buffer.allocUnsafeSlow(chunk.end - chunk.start);
    whole.copy(chunk.buffer, 0, chunk.start, chunk.end);
    chunk.start = 0;
    chunk.end = chunk.buffer.length;
    this.#reuse(whole);
  }

  #reuse(buffer: Buffer): void {
    if (buffer.length === CHUNK_BYTES) this.#spare = buffer;
  }

  /** Returns the index of the chunk that holds `version`, or the number of chunks for a future version. */
  #indexOf(version: number): number {
    let low = 0;
    let high = this.#chunks.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#at(middle).last < version) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #at(index: number): Chunk {
    const chunk = this.#chunks.at(index);
    assert(chunk !== undefined, 'the chunk index is in range');
    return chunk;
  }
}

const bytesOf = ({ start, end }: Chunk): number => end - start;
