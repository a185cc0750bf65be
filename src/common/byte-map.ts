import { assert } from '../base/assert.ts';
import { bufferOf } from '../base/buffer-of.ts';
import { textOfPart } from '../base/byte-strings.ts';
import { bytesOfKey } from '../base/key-bytes.ts';
import type { Slabs } from '../base/slabs.ts';
import { allocateLarge } from './long-work.ts';

/** A value, or null for a tombstone that hides the key in all lower layers. */
export type Layered = Uint8Array | null;

/** An entry in its in-memory layout. */
export interface Entry {
  readonly hash: number;
  /** A view of the key's bytes followed by the value's bytes. */
  readonly bytes: Uint8Array;
  readonly keyBytes: number;
  /** True for a tombstone. */
  readonly isDeleted: boolean;
}

/** Offsets in a chunk are counted in units of 8 bytes and stored in the low bits of an entry reference. */
const UNIT_BITS = 3;
const UNITS_BITS = 15;
const UNITS_MASK = 2 ** UNITS_BITS - 1;
const CHUNK_BYTES = 2 ** (UNITS_BITS + UNIT_BITS);
/** The number of chunks that a reference can address: enough for several gigabytes of large entries. */
const CHUNKS_MAX = 2 ** (32 - UNITS_BITS);
const CHUNK_BYTES_MIN = 4 * 1024;
/** Entries above this size get a chunk of their own. */
const SHARED_ENTRY_BYTES_MAX = CHUNK_BYTES / 8;

/** An entry header is three 32-bit words: hash, value length and key length. The key and the value follow. */
const HEAD_BYTES = 12;
/** Stored as the value length of a tombstone. */
const DELETED = -1;
/** Flag in the key length word: the entry has been replaced or removed. */
const REPLACED = 2 ** 16;
/** Flag in the key length word: a caller may hold a view of the value. */
const GIVEN_OUT = 2 ** 17;

/** Replaced entries may use as much memory as live entries, plus this many bytes. */
const GARBAGE_BYTES = 4 * 1024;

const SLOTS_AT_START = 64;

interface Chunk {
  readonly buffer: ArrayBufferLike;
  /** The offset of the chunk in `buffer`. */
  readonly start: number;
  readonly bytes: Uint8Array;
  readonly words: Int32Array;
  used: number;
}

/**
 * A hash map from keys to bytes that stores both outside the JavaScript heap. The garbage collector never
 * marks or moves the data, and a lookup costs two or three CPU cache misses. Entries are appended to chunks
 * and indexed by a hash table with open addressing and linear probing.
 *
 * Returned views stay valid for as long as the caller holds them, so a replaced value occupies memory until
 * its chunk is retired (a large value is released immediately). A value that was never returned is
 * overwritten in place by the next value of the same size. This avoids touching fresh memory, which costs
 * more than the rest of a write.
 */
export class ByteMap {
  /** Two words per slot: the hash and the reference. The reference of a free slot is 0. */
  #table = new Int32Array(2 * SLOTS_AT_START);
  #mask = SLOTS_AT_START - 1;
  /** Indexed by the high bits of a reference. Index 0 is unused, so that no reference is 0. */
  readonly #chunks: (Chunk | null)[] = [null];
  readonly #freeIndexes: number[] = [];
  /** Chunk indexes, oldest first. The last chunk is the one being filled. */
  readonly #order: number[] = [];
  /** The allocator for chunks. */
  readonly slabs: Slabs;
  #size = 0;
  #usedBytes = 0;
  #liveBytes = 0;
  /** Caches the last lookup, so that a read followed by a write of the same key probes the table once. */
  #lastKey: string | null = null;
  #lastHash = 0;
  #lastSlot = -1;

  constructor(slabs: Slabs) {
    this.slabs = slabs;
  }

  get size(): number {
    return this.#size;
  }

  /** Bytes of all entries, including replaced entries that have not been freed yet. */
  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Bytes of the live entries. */
  get liveBytes(): number {
    return this.#liveBytes;
  }

  /**
   * Returns a view of the value, or undefined if the map has no entry for the key. With `forUpdate`, the view
   * is valid only until the next `put` of the key.
   */
  get(key: string, hash: number, forUpdate = false): Layered | undefined {
    const slot = this.#find(key, hash);
    if (slot < 0) return undefined;
    const reference = this.#table[slot + 1] as number;
    const chunk = this.#chunkOf(reference);
    const at = startOf(reference);
    const length = chunk.words[(at >> 2) + 1] as number;
    if (length === DELETED) return null;
    if (!forUpdate) setBit(chunk, at, GIVEN_OUT);
    return new Uint8Array(chunk.buffer, chunk.start + at + HEAD_BYTES + key.length, length);
  }

  /** Stores a copy of the value, or a tombstone for null. Returns true if the key is new to the map. */
  put(key: string, hash: number, value: Layered): boolean {
    const found = this.#find(key, hash);
    if (found >= 0 && value !== null && this.#writeOver(this.#table[found + 1] as number, value))
      return false;
    const reference = this.#append(key, hash, value);
    if (found >= 0) {
      this.#replaced(this.#table[found + 1] as number);
      this.#table[found + 1] = reference;
      return false;
    }
    if (2 * ++this.#size > this.#mask) this.#grow();
    this.#lastSlot = this.#insert(hash, reference);
    return true;
  }

  /** Removes the key's entry without leaving a tombstone. Returns true if there was one. */
  remove(key: string, hash: number): boolean {
    const slot = this.#find(key, hash);
    if (slot < 0) return false;
    this.#replaced(this.#table[slot + 1] as number);
    this.#free(slot);
    return true;
  }

  /**
   * Frees the oldest chunk. Its live entries are dropped or, with `keep`, appended again (large entries then
   * stay in place). Returns false if only the current chunk is left.
   */
  retireOldest(keep: boolean): boolean {
    const chunkIndex = this.#order.find((each) => !keep || this.#isShared(each));
    if (chunkIndex === undefined || chunkIndex === this.#order.at(-1)) return false;
    const chunk = this.#chunks[chunkIndex] as Chunk;
    for (let at = 0; at < chunk.used;) {
      const bytes = entryBytesAt(chunk, at);
      if (isValid(chunk, at)) {
        const slot = this.#slotOf(chunk.words[at >> 2] as number, referenceTo(chunkIndex, at));
        this.#liveBytes -= bytes;
        if (keep) this.#table[slot + 1] = this.#copy(chunk.bytes.subarray(at, at + bytes));
        else this.#free(slot);
      }
      at += bytes;
    }
    this.#release(chunkIndex);
    return true;
  }

  /** Incrementally frees the memory of replaced entries. Call after each `put`. */
  tidy(): void {
    if (this.#usedBytes > 2 * this.#liveBytes + GARBAGE_BYTES) this.retireOldest(true);
  }

  /** All entries in memory order. They are valid until the next write. */
  *all(): Generator<Entry, undefined> {
    for (const chunkIndex of this.#order) {
      const chunk = this.#chunks[chunkIndex] as Chunk;
      const { buffer, start, words } = chunk;
      for (let at = 0; at < chunk.used; at += entryBytesAt(chunk, at)) {
        if (!isValid(chunk, at)) continue;
        const keyBytes = keyBytesAt(chunk, at);
        const valueBytes = words[(at >> 2) + 1] as number;
        const length = keyBytes + Math.max(0, valueBytes);
        yield {
          hash: words[at >> 2] as number,
          bytes: new Uint8Array(buffer, start + at + HEAD_BYTES, length),
          keyBytes,
          isDeleted: valueBytes === DELETED,
        };
      }
    }
    return undefined;
  }

  /** Returns the keys whose first character has one of these codes, unsorted. */
  keys(firstCodes: ReadonlySet<number>): string[] {
    const keys: string[] = [];
    for (const chunkIndex of this.#order) {
      const chunk = this.#chunks[chunkIndex] as Chunk;
      const text = bufferOf(chunk.bytes);
      for (let at = 0; at < chunk.used; at += entryBytesAt(chunk, at)) {
        const keyAt = at + HEAD_BYTES;
        if (!isValid(chunk, at) || !firstCodes.has(chunk.bytes[keyAt] as number)) continue;
        keys.push(text.toString('latin1', keyAt, keyAt + keyBytesAt(chunk, at)));
      }
    }
    return keys;
  }

  /**
   * Like `keys` for one code, but the map can change between the steps. Yields all keys that it has at the first step, and some
   * that it no longer has. An entry of another code yields null, so that the caller can bound its work.
   */
  *formerKeys(firstCode: number): Generator<string | null, undefined> {
    for (const chunk of this.#order.map((chunkIndex) => this.#chunks[chunkIndex] as Chunk)) {
      const text = bufferOf(chunk.bytes);
      // A replaced entry counts too, because its successor can be in a newer chunk.
      for (let at = 0; at < chunk.used; at += entryBytesAt(chunk, at)) {
        const keyAt = at + HEAD_BYTES;
        yield text[keyAt] === firstCode
          ? text.toString('latin1', keyAt, keyAt + keyBytesAt(chunk, at))
          : null;
      }
    }
    return undefined;
  }

  /** Returns the table offset of the key's slot, or -1. */
  #find(key: string, hash: number): number {
    if (hash === this.#lastHash && key === this.#lastKey) return this.#lastSlot;
    const table = this.#table;
    let slot = hash & this.#mask;
    let found = -1;
    for (;;) {
      const reference = table[2 * slot + 1] as number;
      if (reference === 0) break;
      if (table[2 * slot] === hash && this.#isKey(reference, key)) {
        found = 2 * slot;
        break;
      }
      slot = (slot + 1) & this.#mask;
    }
    this.#lastKey = key;
    this.#lastHash = hash;
    this.#lastSlot = found;
    return found;
  }

  #isKey(reference: number, key: string): boolean {
    const chunk = this.#chunkOf(reference);
    const at = startOf(reference);
    if (keyBytesAt(chunk, at) !== key.length) return false;
    const { bytes, words } = bytesOfKey(key);
    const keyAt = at + HEAD_BYTES;
    for (let i = 0; i < key.length >> 2; i++) if (chunk.words[(keyAt >> 2) + i] !== words[i]) return false;
    for (let i = key.length & ~3; i < key.length; i++) if (chunk.bytes[keyAt + i] !== bytes[i]) return false;
    return true;
  }

  /** Returns the table offset of a live entry's slot. */
  #slotOf(hash: number, reference: number): number {
    let slot = hash & this.#mask;
    while (this.#table[2 * slot + 1] !== reference) slot = (slot + 1) & this.#mask;
    return 2 * slot;
  }

  #insert(hash: number, reference: number): number {
    const table = this.#table;
    let slot = hash & this.#mask;
    while (table[2 * slot + 1] !== 0) slot = (slot + 1) & this.#mask;
    table[2 * slot] = hash;
    table[2 * slot + 1] = reference;
    return 2 * slot;
  }

  /**
   * Frees a slot and moves back the later entries that would become unreachable (Knuth, volume 3, 6.4, algorithm R).
   */
  #free(tableOffset: number): void {
    const table = this.#table;
    const mask = this.#mask;
    this.#size--;
    this.#forgetLast();
    let hole = tableOffset >> 1;
    for (let slot = (hole + 1) & mask; table[2 * slot + 1] !== 0; slot = (slot + 1) & mask) {
      const home = (table[2 * slot] as number) & mask;
      // An entry whose home slot comes after the hole stays where it is.
      if (((slot - home) & mask) < ((slot - hole) & mask)) continue;
      table[2 * hole] = table[2 * slot] as number;
      table[2 * hole + 1] = table[2 * slot + 1] as number;
      hole = slot;
    }
    table[2 * hole + 1] = 0;
  }

  #grow(): void {
    const old = this.#table;
    this.#table = new Int32Array(2 * old.length);
    this.#mask = old.length - 1;
    for (let at = 0; at < old.length; at += 2) {
      if (old[at + 1] !== 0) this.#insert(old[at] as number, old[at + 1] as number);
    }
  }

  #forgetLast(): void {
    this.#lastKey = null;
    this.#lastSlot = -1;
  }

  /** Overwrites the entry's value in place if possible, and returns true if it did. */
  #writeOver(reference: number, value: Uint8Array): boolean {
    const chunk = this.#chunkOf(reference);
    const at = startOf(reference);
    const keyBytes = keyBytesAt(chunk, at);
    if (hasBit(chunk, at, GIVEN_OUT) || entryBytes(keyBytes, value.length) !== entryBytesAt(chunk, at))
      return false;
    chunk.words[(at >> 2) + 1] = value.length;
    chunk.bytes.set(value, at + HEAD_BYTES + keyBytes);
    return true;
  }

  #append(key: string, hash: number, value: Layered): number {
    assert(key.length < REPLACED, "a key's length fits below the flags");
    const bytes = entryBytes(key.length, value === null ? DELETED : value.length);
    const chunkIndex = this.#reserve(bytes);
    const chunk = this.#chunks[chunkIndex] as Chunk;
    const at = chunk.used;
    const word = at >> 2;
    chunk.words[word] = hash;
    chunk.words[word + 1] = value === null ? DELETED : value.length;
    chunk.words[word + 2] = key.length;
    const keyAt = at + HEAD_BYTES;
    const { words } = bytesOfKey(key);
    // The last word can reach into the value or the padding.
    for (let i = 0; i < (key.length + 3) >> 2; i++) chunk.words[(keyAt >> 2) + i] = words[i] as number;
    if (value !== null) chunk.bytes.set(value, keyAt + key.length);
    return this.#take(chunkIndex, bytes);
  }

  #copy(entry: Uint8Array): number {
    const chunkIndex = this.#reserve(entry.length);
    const chunk = this.#chunks[chunkIndex] as Chunk;
    chunk.bytes.set(entry, chunk.used);
    return this.#take(chunkIndex, entry.length);
  }

  #take(chunkIndex: number, bytes: number): number {
    const chunk = this.#chunks[chunkIndex] as Chunk;
    const reference = referenceTo(chunkIndex, chunk.used);
    chunk.used += bytes;
    this.#usedBytes += bytes;
    this.#liveBytes += bytes;
    return reference;
  }

  /** Returns the index of a chunk with at least `bytes` free. */
  #reserve(bytes: number): number {
    if (bytes > SHARED_ENTRY_BYTES_MAX) {
      // A large entry gets its own allocation, so that its memory can be freed independently.
      const chunkIndex = this.#addChunk(allocateLarge(bytes));
      // Insert it before the current chunk, which must stay last.
      this.#order.splice(-1, 0, chunkIndex);
      return chunkIndex;
    }
    const last = this.#order.at(-1);
    const chunk = last === undefined ? null : (this.#chunks[last] as Chunk | null);
    if (last !== undefined && chunk !== null && chunk.used + bytes <= chunk.bytes.length) return last;
    // Small maps get small chunks, which keeps unused memory proportional to the contents. Each chunk fits
    // two entries of this size, so retiring one chunk per write frees memory faster than writes replace it.
    const share = Math.max(CHUNK_BYTES_MIN, Math.min(CHUNK_BYTES, this.#liveBytes / 4) & ~7);
    const chunkIndex = this.#addChunk(this.slabs.allocate(Math.max(2 * bytes, share)));
    this.#order.push(chunkIndex);
    return chunkIndex;
  }

  #addChunk(memory: Buffer): number {
    const chunkIndex = this.#freeIndexes.pop() ?? this.#chunks.length;
    assert(chunkIndex < CHUNKS_MAX, 'the chunk index fits in a reference');
    this.#chunks[chunkIndex] = chunkOf(memory);
    return chunkIndex;
  }

  #chunkOf(reference: number): Chunk {
    return this.#chunks[chunkIndexOf(reference)] as Chunk;
  }

  #replaced(reference: number): void {
    const chunk = this.#chunkOf(reference);
    const at = startOf(reference);
    const bytes = entryBytesAt(chunk, at);
    this.#liveBytes -= bytes;
    if (bytes > SHARED_ENTRY_BYTES_MAX) this.#release(chunkIndexOf(reference));
    else setBit(chunk, at, REPLACED);
  }

  #isShared(chunkIndex: number): boolean {
    return entryBytesAt(this.#chunks[chunkIndex] as Chunk, 0) <= SHARED_ENTRY_BYTES_MAX;
  }

  /** Drops a chunk. Its memory stays allocated for as long as a caller holds a view of it. */
  #release(chunkIndex: number): void {
    this.#usedBytes -= (this.#chunks[chunkIndex] as Chunk).used;
    this.#chunks[chunkIndex] = null;
    this.#freeIndexes.push(chunkIndex);
    this.#order.splice(this.#order.indexOf(chunkIndex), 1);
  }
}

export const keyOf = ({ bytes, keyBytes }: Entry): string => textOfPart(bytes, 0, keyBytes);

export const valueOf = ({ bytes, keyBytes, isDeleted }: Entry): Layered =>
  isDeleted ? null : bytes.subarray(keyBytes);

function chunkOf({ buffer, byteOffset: start, length }: Buffer): Chunk {
  const words = new Int32Array(buffer, start, length >> 2);
  return { buffer, start, bytes: new Uint8Array(buffer, start, length), words, used: 0 };
}

/** Exported for tests, because a map with the maximum number of chunks would need gigabytes. */
export const referenceTo = (chunkIndex: number, at: number): number =>
  (chunkIndex << UNITS_BITS) | (at >> UNIT_BITS);

export const chunkIndexOf = (reference: number): number => reference >>> UNITS_BITS;

export const startOf = (reference: number): number => (reference & UNITS_MASK) << UNIT_BITS;

const hasBit = ({ words }: Chunk, at: number, bit: number): boolean =>
  ((words[(at >> 2) + 2] as number) & bit) !== 0;

function setBit({ words }: Chunk, at: number, bit: number): void {
  words[(at >> 2) + 2] = (words[(at >> 2) + 2] as number) | bit;
}

const isValid = (chunk: Chunk, at: number): boolean => !hasBit(chunk, at, REPLACED);

const keyBytesAt = ({ words }: Chunk, at: number): number =>
  (words[(at >> 2) + 2] as number) & (REPLACED - 1);

const entryBytesAt = (chunk: Chunk, at: number): number =>
  entryBytes(keyBytesAt(chunk, at), chunk.words[(at >> 2) + 1] as number);

/** The size of an entry, including alignment padding. */
const entryBytes = (keyBytes: number, valueBytes: number): number =>
  (HEAD_BYTES + keyBytes + Math.max(0, valueBytes) + 7) & ~7;
