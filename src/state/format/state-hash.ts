import { crc32 } from 'node:zlib';
import { bytesOfKey, WORD_BYTES } from '../../base/key-bytes.ts';
import type { StateKey, StateStorage } from '../../storage/store/store.ts';
import { readUint32 } from './binary.ts';
import { namespaces } from './namespaces.ts';
import { headerBytes } from './records.ts';
import { type OpResult, statusCode } from '../../api/replies.ts';

/** The fields of a session that the state hash covers. */
export interface HashedSession {
  readonly id: number;
  readonly lastActivityMs: number;
  readonly lowest: number;
  /** The id of the user who owns the session, or 0 if it has no owner yet. */
  readonly owner: number;
  /** See `Holder`. */
  readonly acknowledgedMs: number;
  /** A request up to this number that has no recorded reply may have had one evicted. It is 0 until an eviction. */
  readonly evictedThrough: number;
}

/** The recorded results of a batch: none if all operations were deferred, and null if only the execution was recorded. */
export type RecordedResults = readonly OpResult[] | null;

/** The contribution of one part of the state to the sums. */
export interface Share {
  readonly a: number;
  readonly b: number;
}

/** Each kind of share has its own seed, so that shares of different kinds do not collide. */
const TAG = { record: 1, session: 2, reply: 3, entry: 4, counters: 5 } as const;

/**
 * A digest of the whole state: the sum, in two 32-bit lanes, of one share for each record, session, recorded
 * reply and lease. A sum is independent of order and is updated by subtracting one share and adding another,
 * so its cost does not grow with the state. It detects diverged replicas and disk corruption, but does not
 * resist deliberate collisions.
 */
export class StateHash {
  #a = 0;
  #b = 0;
  readonly #mixer = new Mixer();

  /** The two lanes, which are saved with the state. */
  get sums(): readonly [number, number] {
    return [this.#a >>> 0, this.#b >>> 0];
  }

  restore([a, b]: readonly [number, number]): void {
    this.#a = a | 0;
    this.#b = b | 0;
  }

  /** Updates the hash after the record at a `recordKey` changed from `old` to `next` (undefined if absent). */
  replaceRecord(key: StateKey, old: Uint8Array | undefined, next: Uint8Array | undefined): void {
    const mixer = this.#mixer;
    mixer.start(TAG.record);
    mixer.key(key, namespaces.record.length);
    const { a, b } = mixer;
    if (old !== undefined) {
      mixRecord(mixer, old);
      this.#subtract();
      mixer.a = a;
      mixer.b = b;
    }
    if (next !== undefined) {
      mixRecord(mixer, next);
      this.#add();
    }
  }

  addSession(session: HashedSession): void {
    this.#mixSession(session);
    this.#add();
  }

  removeSession(session: HashedSession): void {
    this.#mixSession(session);
    this.#subtract();
  }

  /** Returns a recorded reply's share. The caller adds it, and keeps it in order to remove it later. */
  shareOfReply(session: number, number: number, results: RecordedResults): Share {
    const mixer = this.#mixer;
    this.#mixReply(session, number, results);
    mixer.finish();
    return { a: mixer.a, b: mixer.b };
  }

  add({ a, b }: Share): void {
    this.#a = (this.#a + a) | 0;
    this.#b = (this.#b + b) | 0;
  }

  remove({ a, b }: Share): void {
    this.#a = (this.#a - a) | 0;
    this.#b = (this.#b - b) | 0;
  }

  /** Adds state that is hashed exactly as it is stored: leases, users and roles. */
  addEntry(key: string, value: Uint8Array): void {
    this.#mixEntry(key, value);
    this.#add();
  }

  removeEntry(key: string, value: Uint8Array): void {
    this.#mixEntry(key, value);
    this.#subtract();
  }

  /** Writes such an entry, or removes it if `value` is undefined. Returns whether it existed. */
  replaceEntry(storage: StateStorage, key: string, value: Uint8Array | undefined): boolean {
    const old = storage.get(key);
    if (old !== undefined) this.removeEntry(key, old);
    if (value === undefined) storage.delete(key);
    else {
      storage.put(key, value);
      this.addEntry(key, value);
    }
    return old !== undefined;
  }

  /** Returns the digest of the sums and counters as 16 hexadecimal digits. */
  digest(counters: readonly number[]): string {
    const mixer = this.#mixer;
    mixer.start(TAG.counters);
    for (const counter of counters) mixer.long(counter);
    mixer.finish();
    return hex(this.#a + mixer.a) + hex(this.#b + mixer.b);
  }

  #mixSession({ id, lastActivityMs, lowest, owner, acknowledgedMs, evictedThrough }: HashedSession): void {
    const mixer = this.#mixer;
    mixer.start(TAG.session);
    mixer.long(id);
    mixer.long(lastActivityMs);
    mixer.long(lowest);
    if (owner !== 0) mixer.long(owner);
    if (acknowledgedMs === 0 && evictedThrough === 0) return;
    mixer.long(acknowledgedMs);
    mixer.long(evictedThrough);
  }

  #mixReply(session: number, number: number, results: RecordedResults): void {
    const mixer = this.#mixer;
    mixer.start(TAG.reply);
    mixer.long(session);
    mixer.long(number);
    if (results === null) return;
    mixer.word(results.length);
    // The operations of a Redis pipeline often share one reply.
    let lastValue: Uint8Array | undefined;
    let checksum = 0;
    for (const { status, version, value, flags = 0, lease = 0, expiresAtMs, marks = 0 } of results) {
      mixer.word(statusCode(status));
      mixer.long(version);
      if (lease !== 0) mixer.long(lease);
      if (expiresAtMs !== undefined) {
        mixer.long(expiresAtMs);
        mixer.word(marks);
      }
      if (value === undefined) continue;
      if (value !== lastValue) checksum = crc32((lastValue = value));
      mixer.word(checksum);
      mixer.word(value.length);
      mixer.word(flags);
    }
  }

  #mixEntry(key: string, value: Uint8Array): void {
    const mixer = this.#mixer;
    mixer.start(TAG.entry);
    mixer.key(key, 0);
    mixer.word(value.length);
    for (const byte of value) mixer.word(byte);
  }

  #add(): void {
    this.#mixer.finish();
    this.add(this.#mixer);
  }

  #subtract(): void {
    this.#mixer.finish();
    this.remove(this.#mixer);
  }
}

/** Mixes in the record's length and every header field, including the value's checksum. */
function mixRecord(mixer: Mixer, record: Uint8Array): void {
  const end = headerBytes(record);
  for (let at = 0; at < end; at += 4) mixer.word(readUint32(record, at));
  mixer.word(record.length);
}

const hex = (lane: number): string => (lane >>> 0).toString(16).padStart(8, '0');

/**
 * Mixes each word into two 32-bit lanes with a multiplication and a shift, so that the result depends on the
 * position of every word. The last step is MurmurHash3's finalizer (Austin Appleby, public domain).
 *
 * The lanes are signed, as 32-bit operators produce them, because V8 stores such numbers inline in the
 * object.
 */
class Mixer {
  a = 0;
  b = 0;

  start(tag: number): void {
    this.a = 0x2545f491 ^ tag;
    this.b = 0x6a09e667 + tag;
  }

  word(word: number): void {
    const a = Math.imul(this.a ^ word, 0x9e3779b1);
    this.a = a ^ (a >>> 15);
    const b = Math.imul((this.b + word) | 0, 0x85ebca77);
    this.b = b ^ (b >>> 13);
  }

  /** Mixes in an integer from 0 to 2^53 − 1. */
  long(value: number): void {
    this.word(value | 0);
    this.word(Math.floor(value / 2 ** 32));
  }

  /** Mixes in the bytes of a key from `start` on, four per word, followed by their count. */
  key(key: StateKey, start: number): void {
    const { length } = key;
    const { bytes, view } = bytesOfKey(key);
    let at = start;
    for (; at + WORD_BYTES <= length; at += WORD_BYTES) this.word(view.getInt32(at, true));
    for (; at < length; at++) this.word(bytes[at] as number);
    this.word(length - start);
  }

  finish(): void {
    this.a = avalanche(this.a);
    this.b = avalanche(this.b);
  }
}

function avalanche(lane: number): number {
  let mixed = Math.imul(lane ^ (lane >>> 16), 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
  return mixed ^ (mixed >>> 16);
}
