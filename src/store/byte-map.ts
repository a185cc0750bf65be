import { assert } from '../base/assert.ts';
import { bufferOf } from '../base/buffer-of.ts';
import type { Slabs } from '../base/slabs.ts';
import type { StateKey } from './store.ts';

/** A value, or null: deleted, whatever lies below. */
export type Layered = Uint8Array | null;

/** An entry as it lies in memory. */
export interface Entry {
  readonly hash: number;
  /** A view of the key's bytes and, behind them, the value's. */
  readonly bytes: Uint8Array;
  readonly keyBytes: number;
  /** Its value is null. */
  readonly isDeleted: boolean;
}

/** Places in a chunk are counted in units of 8 bytes, and stand in the low bits of a reference to an entry. */
const UNIT_BITS = 3;
const UNITS_BITS = 15;
const UNITS_MASK = 2 ** UNITS_BITS - 1;
const CHUNK_BYTES = 2 ** (UNITS_BITS + UNIT_BITS);
/** Some gigabytes of large entries. */
const PLACES = 2 ** (32 - UNITS_BITS);
const CHUNK_BYTES_MIN = 4 * 1024;
/** A larger entry has a chunk of its own. */
const SHARED_ENTRY_BYTES_MAX = CHUNK_BYTES / 8;

/** The head of an entry, in words of 32 bits: hash, length of the value, length of the key; then key and value. */
const HEAD_BYTES = 12;
/** In place of the value's length: the value is null. */
const DELETED = -1;
/** Bits beside the key's length. Another entry took the place of this one, or none. */
const REPLACED = 2 ** 16;
/** Somebody may keep a view of the value. */
const GIVEN_OUT = 2 ** 17;

/** What was replaced may take as much room as what is valid, and this much more. */
const GARBAGE_BYTES = 4 * 1024;

const SLOTS_AT_START = 64;

interface Chunk {
  readonly buffer: ArrayBufferLike;
  /** Where it begins in its buffer. */
  readonly start: number;
  readonly bytes: Uint8Array;
  readonly words: Int32Array;
  used: number;
}

/**
 * A hash map from keys to bytes that keeps both outside of the JavaScript heap: nothing of it is ever marked or moved by
 * the garbage collector, and a look takes two or three misses of the processor's caches. Entries are appended to
 * chunks; a table with open addressing and linear probing finds them by the hash of their keys.
 *
 * Views that were given out remain valid as long as somebody keeps them. So a value that was replaced takes room until the
 * chunk that it lies in is retired; a large one goes at once. A value that was never given out is written over by the next one
 * of its size: that saves fresh memory, which costs more than the rest of a write.
 */
export class ByteMap {
  /** Two words a slot: the hash and the reference, 0 where the slot is free. */
  #table = new Int32Array(2 * SLOTS_AT_START);
  #mask = SLOTS_AT_START - 1;
  /** By the high bits of references; the first place is never used, so that no reference is 0. */
  readonly #chunks: (Chunk | null)[] = [null];
  readonly #freePlaces: number[] = [];
  /** Places of chunks, oldest first; the last one is being filled. */
  readonly #order: number[] = [];
  /** Where its chunks come from. */
  readonly slabs: Slabs;
  #size = 0;
  #usedBytes = 0;
  #liveBytes = 0;
  /** The slot that was found last: what is read and then written is looked for once. */
  #lastKey: StateKey | null = null;
  #lastSlot = -1;

  constructor(slabs: Slabs) {
    this.slabs = slabs;
  }

  get size(): number {
    return this.#size;
  }

  /** Bytes of all entries, of those that were replaced, too, as long as they take room. */
  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Bytes of the entries that are there. */
  get liveBytes(): number {
    return this.#liveBytes;
  }

  /**
   * A view of the value; undefined where nothing is said of the key. `hash` is the key's. With `isToGo` the view is valid until the next `put` of
   * the key only.
   */
  get(key: StateKey, hash: number, isToGo = false): Layered | undefined {
    const slot = this.#find(key, hash);
    if (slot < 0) return undefined;
    const reference = this.#table[slot + 1] as number;
    const chunk = this.#chunkOf(reference);
    const at = startOf(reference);
    const length = chunk.words[(at >> 2) + 1] as number;
    if (length === DELETED) return null;
    if (!isToGo) setBit(chunk, at, GIVEN_OUT);
    return new Uint8Array(chunk.buffer, chunk.start + at + HEAD_BYTES + key.length, length);
  }

  /** Says of the key that it has a copy of this value, or that it is deleted. Returns whether it is new here. */
  put(key: StateKey, hash: number, value: Layered): boolean {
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
    this.#lastKey = key;
    this.#lastSlot = this.#insert(hash, reference);
    return true;
  }

  /** Says nothing of the key any more. Returns whether something was said. */
  remove(key: StateKey, hash: number): boolean {
    const slot = this.#find(key, hash);
    if (slot < 0) return false;
    this.#replaced(this.#table[slot + 1] as number);
    this.#free(slot);
    return true;
  }

  /**
   * Gives up the room of the oldest chunk. What is still valid of it is forgotten or, with `keep`, appended anew; large
   * entries then stay where they are. False where there is only the chunk that is being filled.
   */
  retireOldest(keep: boolean): boolean {
    const place = this.#order.find((each) => !keep || this.#isShared(each));
    if (place === undefined || place === this.#order.at(-1)) return false;
    const chunk = this.#chunks[place] as Chunk;
    for (let at = 0; at < chunk.used;) {
      const bytes = entryBytesAt(chunk, at);
      if (isValid(chunk, at)) {
        const slot = this.#slotOf(chunk.words[at >> 2] as number, referenceTo(place, at));
        this.#liveBytes -= bytes;
        if (keep) this.#table[slot + 1] = this.#copy(chunk.bytes.subarray(at, at + bytes));
        else this.#free(slot);
      }
      at += bytes;
    }
    this.#release(place);
    return true;
  }

  /** Gives up the room of what was replaced, bit by bit: to be called after each `put`. */
  tidy(): void {
    if (this.#usedBytes > 2 * this.#liveBytes + GARBAGE_BYTES) this.retireOldest(true);
  }

  /** All entries, in the order in which they lie in memory. They are valid until something is written. */
  *all(): Generator<Entry, undefined> {
    for (const place of this.#order) {
      const chunk = this.#chunks[place] as Chunk;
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

  /** The keys whose first characters have one of these codes, in no order. */
  keys(firstCodes: ReadonlySet<number>): StateKey[] {
    const keys: StateKey[] = [];
    for (const place of this.#order) {
      const chunk = this.#chunks[place] as Chunk;
      const text = bufferOf(chunk.bytes);
      for (let at = 0; at < chunk.used; at += entryBytesAt(chunk, at)) {
        const keyAt = at + HEAD_BYTES;
        if (!isValid(chunk, at) || !firstCodes.has(chunk.bytes[keyAt] as number)) continue;
        keys.push(text.toString('latin1', keyAt, keyAt + keyBytesAt(chunk, at)));
      }
    }
    return keys;
  }

  /** The place in the table where the key's slot begins, or -1. */
  #find(key: StateKey, hash: number): number {
    if (key === this.#lastKey) return this.#lastSlot;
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
    this.#lastSlot = found;
    return found;
  }

  #isKey(reference: number, key: StateKey): boolean {
    const chunk = this.#chunkOf(reference);
    const at = startOf(reference);
    if (keyBytesAt(chunk, at) !== key.length) return false;
    const { bytes } = chunk;
    for (let i = 0; i < key.length; i++) {
      if (bytes[at + HEAD_BYTES + i] !== key.charCodeAt(i)) return false;
    }
    return true;
  }

  /** The slot of a valid entry. */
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

  /** Frees a slot, and moves up those behind it that would not be found any more (Knuth, volume 3, 6.4, algorithm R). */
  #free(place: number): void {
    const table = this.#table;
    const mask = this.#mask;
    this.#size--;
    this.#forgetLast();
    let hole = place >> 1;
    for (let slot = (hole + 1) & mask; table[2 * slot + 1] !== 0; slot = (slot + 1) & mask) {
      const home = (table[2 * slot] as number) & mask;
      // It stays where its home lies behind the hole.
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

  /** Returns whether the entry has this value now. */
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

  #append(key: StateKey, hash: number, value: Layered): number {
    const bytes = entryBytes(key.length, value === null ? DELETED : value.length);
    const place = this.#reserve(bytes);
    const chunk = this.#chunks[place] as Chunk;
    const at = chunk.used;
    const word = at >> 2;
    chunk.words[word] = hash;
    chunk.words[word + 1] = value === null ? DELETED : value.length;
    chunk.words[word + 2] = key.length;
    const keyAt = at + HEAD_BYTES;
    for (let i = 0; i < key.length; i++) chunk.bytes[keyAt + i] = key.charCodeAt(i);
    if (value !== null) chunk.bytes.set(value, keyAt + key.length);
    return this.#take(place, bytes);
  }

  #copy(entry: Uint8Array): number {
    const place = this.#reserve(entry.length);
    const chunk = this.#chunks[place] as Chunk;
    chunk.bytes.set(entry, chunk.used);
    return this.#take(place, entry.length);
  }

  #take(place: number, bytes: number): number {
    const chunk = this.#chunks[place] as Chunk;
    const reference = referenceTo(place, chunk.used);
    chunk.used += bytes;
    this.#usedBytes += bytes;
    this.#liveBytes += bytes;
    return reference;
  }

  /** The place of a chunk that has room for so many bytes. */
  #reserve(bytes: number): number {
    if (bytes > SHARED_ENTRY_BYTES_MAX) {
      // It may go before all others, and then its memory does.
      const place = this.#addChunk(Buffer.allocUnsafeSlow(bytes));
      // Before the one that is being filled, which goes on being filled.
      this.#order.splice(-1, 0, place);
      return place;
    }
    const last = this.#order.at(-1);
    const chunk = last === undefined ? null : (this.#chunks[last] as Chunk | null);
    if (last !== undefined && chunk !== null && chunk.used + bytes <= chunk.bytes.length) return last;
    // Small maps have small chunks, so that what they hold for nothing is a part of what they hold. Two such entries fit
    // into each: so who retires a chunk with every write gets ahead of what is replaced.
    const share = Math.max(CHUNK_BYTES_MIN, Math.min(CHUNK_BYTES, this.#liveBytes / 4) & ~7);
    const place = this.#addChunk(this.slabs.allocate(Math.max(2 * bytes, share)));
    this.#order.push(place);
    return place;
  }

  #addChunk(memory: Buffer): number {
    const place = this.#freePlaces.pop() ?? this.#chunks.length;
    assert(place < PLACES, 'references reach all chunks');
    this.#chunks[place] = chunkOf(memory);
    return place;
  }

  #chunkOf(reference: number): Chunk {
    return this.#chunks[placeOf(reference)] as Chunk;
  }

  #replaced(reference: number): void {
    const chunk = this.#chunkOf(reference);
    const at = startOf(reference);
    const bytes = entryBytesAt(chunk, at);
    this.#liveBytes -= bytes;
    if (bytes > SHARED_ENTRY_BYTES_MAX) this.#release(placeOf(reference));
    else setBit(chunk, at, REPLACED);
  }

  #isShared(place: number): boolean {
    return entryBytesAt(this.#chunks[place] as Chunk, 0) <= SHARED_ENTRY_BYTES_MAX;
  }

  /** Lets go of a chunk, which stays in memory for as long as somebody keeps a view of it. */
  #release(place: number): void {
    this.#usedBytes -= (this.#chunks[place] as Chunk).used;
    this.#chunks[place] = null;
    this.#freePlaces.push(place);
    this.#order.splice(this.#order.indexOf(place), 1);
  }
}

export const keyOf = ({ bytes, keyBytes }: Entry): StateKey =>
  bufferOf(bytes).toString('latin1', 0, keyBytes);

export const valueOf = ({ bytes, keyBytes, isDeleted }: Entry): Layered =>
  isDeleted ? null : bytes.subarray(keyBytes);

function chunkOf({ buffer, byteOffset: start, length }: Buffer): Chunk {
  const words = new Int32Array(buffer, start, length >> 2);
  return { buffer, start, bytes: new Uint8Array(buffer, start, length), words, used: 0 };
}

/** Exported for tests: a map with as many chunks takes gigabytes. */
export const referenceTo = (place: number, at: number): number => (place << UNITS_BITS) | (at >> UNIT_BITS);

export const placeOf = (reference: number): number => reference >>> UNITS_BITS;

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

/** Bytes of an entry, up to where the next one may begin. */
const entryBytes = (keyBytes: number, valueBytes: number): number =>
  (HEAD_BYTES + keyBytes + Math.max(0, valueBytes) + 7) & ~7;
