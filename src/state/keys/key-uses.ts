/**
 * When and how often the keys under evicting quotas were used. This is not replicated state: each server keeps its own table in
 * memory, and sends its reads to the others. Time is measured in versions of the store, so a key's record shows when it was written.
 *
 * A key takes the least recently used slot of its bucket. One that has lost its slot counts as unused since its last write.
 */
import { hashText } from '../../api/redis/encoding.ts';
import type { Quotas } from './quotas.ts';

const SLOTS_MIN = 1 << 12;
/** The remaining 8 bits of a hash distinguish the keys of a bucket. */
const SLOTS_CEILING = 1 << 24;
const SLOT_BYTES = 6;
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
  /** The low 32 bits of the version at the last use. */
  #stamps = new Uint32Array(0);
  /** The highest byte of the key's hash, and then the number of uses, which is 0 in an empty slot. */
  #tags = new Uint16Array(0);
  #untilResize = 0;
  readonly #unsent = new Set<number>();

  constructor(quotas: Quotas, version: () => number, bytesMax: number) {
    this.#quotas = quotas;
    this.#version = version;
    this.#slotsMax = Math.min(SLOTS_CEILING, bytesMax / SLOT_BYTES);
  }

  get bytes(): number {
    return this.#tags.length * SLOT_BYTES;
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
    const slot = this.#slotFor(hash);
    const count = this.#countIn(slot, hash);
    return {
      age: Math.min(count === 0 ? Infinity : this.#ageOf(slot), this.#version() - version),
      count: count + 1,
    };
  }

  /** The slot that has this hash, or else the one to replace. */
  #slotFor(hash: number): number {
    const first = hash & (this.#tags.length - BUCKET_SLOTS);
    let oldest = first;
    for (let slot = first; slot < first + BUCKET_SLOTS; slot++) {
      if (this.#countIn(slot, hash) > 0) return slot;
      if (this.#ageOf(slot) > this.#ageOf(oldest)) oldest = slot;
    }
    return oldest;
  }

  #ageOf(slot: number): number {
    return this.#tags[slot] === 0 ? Infinity : (this.#version() - (this.#stamps[slot] ?? 0)) >>> 0;
  }

  #countIn(slot: number, hash: number): number {
    const tag = this.#tags[slot] ?? 0;
    return tag >>> 8 === hash >>> 24 ? tag & USES_MAX : 0;
  }

  #stamp(hash: number): void {
    if (this.#untilResize-- === 0) this.#resize();
    const slot = this.#slotFor(hash);
    this.#tags[slot] = ((hash >>> 24) << 8) | Math.min(this.#countIn(slot, hash) + 1, USES_MAX);
    this.#stamps[slot] = this.#version();
  }

  /** A larger table repeats the old one, because each key's new bucket has the same low bits. */
  #resize(): void {
    this.#untilResize = RESIZE_INTERVAL;
    const keys = this.#quotas.evicting.reduce((sum, { eviction }) => sum + eviction.evictable.keys, 0);
    let slots = Math.max(this.#tags.length, SLOTS_MIN);
    while (slots < SLOTS_PER_KEY * keys && 2 * slots <= this.#slotsMax) slots *= 2;
    if (slots === this.#tags.length) return;
    const [stamps, tags] = [new Uint32Array(slots), new Uint16Array(slots)];
    for (let at = 0; at < slots; at += this.#tags.length || slots) {
      stamps.set(this.#stamps, at);
      tags.set(this.#tags, at);
    }
    [this.#stamps, this.#tags] = [stamps, tags];
  }
}
