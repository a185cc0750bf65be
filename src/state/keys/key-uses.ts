/**
 * When and how often the keys under evicting quotas were used. This is not replicated state: each server keeps its own table in
 * memory, and sends its reads to the others. Time is measured in versions of the store, so a key's record shows when it was written.
 *
 * A key takes the least recently used slot of its bucket. One that has lost its slot counts as unused since its last write.
 */
import { hashText } from '../../api/redis/encoding.ts';
import type { Quotas } from './quotas.ts';

/** The table consists of chunks, which get their memory at their first write. Filling or copying all of it would be a long pause. */
const CHUNK_BITS = 12;
const CHUNK_SLOTS = 1 << CHUNK_BITS;
/** The remaining 8 bits of a hash distinguish the keys of a bucket. */
const SLOTS_CEILING = 1 << 24;
/**
 * A slot has three words of 16 bits. The tag is the highest byte of the key's hash, and then the number of uses, which is 0 in an empty
 * slot. The others have the low 32 bits of the version at the last use.
 */
const SLOT = { tag: 0, low: 1, high: 2, words: 3 } as const;
const SLOT_BYTES = 2 * SLOT.words;
const BUCKET_SLOTS = 4;
const SLOTS_PER_KEY = 2;
const USES_MAX = 0xff;
/** The number of uses between two checks of the table's size. */
const RESIZE_INTERVAL = 1_024;
/** The most reads that wait to be sent. Keys that are read often are almost certain to be among them. */
const UNSENT_READS_MAX = 32_768;

interface KeyUse {
  /** The number of versions since the last read or write. */
  readonly age: number;
  /** At least 1. */
  readonly count: number;
}

export class KeyUses {
  readonly #quotas: Quotas;
  readonly #version: () => number;
  readonly #slotsMax: number;
  /** Empty until the first use. */
  #chunks: Uint16Array[] = [];
  /** For each chunk, 1 if it has been copied since the table last grew. Otherwise it can be in the table more than once. */
  #isOwn = new Uint8Array(0);
  #untilResize = 0;
  readonly #unsent = new Set<number>();

  constructor(quotas: Quotas, version: () => number, bytesMax: number) {
    this.#quotas = quotas;
    this.#version = version;
    this.#slotsMax = Math.min(SLOTS_CEILING, bytesMax / SLOT_BYTES);
  }

  get bytes(): number {
    return this.#chunks.length * CHUNK_SLOTS * SLOT_BYTES;
  }

  /** Records a use of an existing key. `isLocal` means that the other servers do not see it in the log. */
  note(key: string, isLocal: boolean): void {
    if (!this.#quotas.matching(key).some(({ eviction }) => eviction !== undefined)) return;
    const hash = hashText(key);
    this.#stamp(hash);
    if (isLocal && this.#unsent.size < UNSENT_READS_MAX) this.#unsent.add(hash);
  }

  /** Returns the hashes of the keys that were read here since the last call, for `addReads` on the other servers. */
  takeReads(): Uint32Array {
    const hashes = Uint32Array.from(this.#unsent);
    this.#unsent.clear();
    return hashes;
  }

  addReads(hashes: Iterable<number>): void {
    for (const hash of hashes) this.#stamp(hash);
  }

  /** `version` is that of the key's record. */
  of(key: string, version: number): KeyUse {
    const hash = hashText(key);
    const chunk = this.#chunks[this.#chunkIndexOf(hash)] ?? NO_USES;
    const slot = this.#slotFor(chunk, hash);
    const count = countIn(chunk, slot, hash);
    return {
      age: Math.min(count === 0 ? Infinity : this.#ageOf(chunk, slot), this.#version() - version),
      count: count + 1,
    };
  }

  #chunkIndexOf(hash: number): number {
    return (hash >>> CHUNK_BITS) & (this.#chunks.length - 1);
  }

  /** The offset of the slot that has this hash, or else of the one to replace. */
  #slotFor(chunk: Uint16Array, hash: number): number {
    const first = SLOT.words * (hash & (CHUNK_SLOTS - BUCKET_SLOTS));
    let oldest = first;
    for (let slot = first; slot < first + SLOT.words * BUCKET_SLOTS; slot += SLOT.words) {
      if (countIn(chunk, slot, hash) > 0) return slot;
      if (this.#ageOf(chunk, slot) > this.#ageOf(chunk, oldest)) oldest = slot;
    }
    return oldest;
  }

  #ageOf(chunk: Uint16Array, slot: number): number {
    if (chunk[slot + SLOT.tag] === 0) return Infinity;
    const stamp = (chunk[slot + SLOT.low] ?? 0) + 2 ** 16 * (chunk[slot + SLOT.high] ?? 0);
    return (this.#version() - stamp) >>> 0;
  }

  #stamp(hash: number): void {
    if (this.#untilResize-- === 0) this.#resize();
    const index = this.#chunkIndexOf(hash);
    let chunk = this.#chunks[index] as Uint16Array;
    if (this.#isOwn[index] === 0) {
      chunk = this.#chunks[index] = chunk.slice();
      this.#isOwn[index] = 1;
    }
    const slot = this.#slotFor(chunk, hash);
    const version = this.#version();
    chunk[slot + SLOT.tag] = ((hash >>> 24) << 8) | Math.min(countIn(chunk, slot, hash) + 1, USES_MAX);
    chunk[slot + SLOT.low] = version;
    chunk[slot + SLOT.high] = version >>> 16;
  }

  /** A larger table repeats the old one, because each key's new bucket has the same low bits. */
  #resize(): void {
    this.#untilResize = RESIZE_INTERVAL;
    const keys = this.#quotas.evicting.reduce((sum, { eviction }) => sum + eviction.evictable.keys, 0);
    const old = this.#chunks;
    let slots = CHUNK_SLOTS * Math.max(old.length, 1);
    while (slots < SLOTS_PER_KEY * keys && 2 * slots <= this.#slotsMax) slots *= 2;
    const length = slots / CHUNK_SLOTS;
    if (length === old.length) return;
    this.#chunks = Array.from({ length }, (_, index) => old[index % old.length] ?? NO_USES);
    this.#isOwn = new Uint8Array(length);
  }
}

const NO_USES = /* @__PURE__ */ new Uint16Array(CHUNK_SLOTS * SLOT.words);

function countIn(chunk: Uint16Array, slot: number, hash: number): number {
  const tag = chunk[slot + SLOT.tag] ?? 0;
  return tag >>> 8 === hash >>> 24 ? tag & USES_MAX : 0;
}
