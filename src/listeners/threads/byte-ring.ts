/*
 * A ring of records in memory that two threads share: one writes, one reads, and neither waits for the other.
 *
 * The first 256 bytes hold the words of `word`, each in a cache line of its own. Behind them stand the records, each at a multiple
 * of eight bytes, in whole: where one does not fit before the end of the memory, `SKIP` stands in its place, and it begins anew.
 *
 *     length of the payload × 16 + kind   32 bits
 *     connection                          32 bits
 *     payload                             up to the next multiple of eight bytes
 *
 * Places are counted from the start of the ring on, and run over at 2^32.
 */
import { copyShared } from '../../base/copy-shared.ts';

const word = {
  /** Up to where there are records to be read. */
  written: 0,
  /** Up to where they were read: what is before may be written over. */
  read: 16,
  /** 1: the reader looks for records only when it is woken. */
  readerSleeps: 32,
  /** 1: the writer has no room, and wants to be woken when there is some. */
  writerWaits: 48,
} as const;

const CONTROL_BYTES = 256;
const HEAD_BYTES = 8;
/** A power of two. */
const RING_BYTES = 1_024 * 1_024;
const MASK = RING_BYTES - 1;

/** A record has no longer payload. */
export const PAYLOAD_BYTES_MAX: number = RING_BYTES / 16;

/** So much is kept free where what is written can wait. */
export const SPARE_BYTES: number = RING_BYTES / 2;

const SKIP = 0;

const sizeOf = (payloadBytes: number): number => HEAD_BYTES + ((payloadBytes + 7) & ~7);

/** Memory for a ring, whose reader is to be woken for the first record. */
export function ringMemory(): SharedArrayBuffer {
  const memory = new SharedArrayBuffer(CONTROL_BYTES + RING_BYTES);
  new Int32Array(memory)[word.readerSleeps] = 1;
  return memory;
}

class RingEnd {
  protected readonly control: Int32Array;
  protected readonly words: Int32Array;
  protected readonly bytes: Buffer;

  constructor(memory: SharedArrayBuffer) {
    this.control = new Int32Array(memory, 0, CONTROL_BYTES / 4);
    this.words = new Int32Array(memory, CONTROL_BYTES);
    this.bytes = Buffer.from(memory, CONTROL_BYTES);
  }
}

export class RingWriter extends RingEnd {
  #at = Atomics.load(this.control, word.written);
  /** Up to where the reader was when that was looked at last. */
  #read = Atomics.load(this.control, word.read);

  /**
   * Writes a record, which is read after the next `publish`. False: there is no room, or less than `spareBytes` would be left, and the
   * reader will say when there is.
   */
  write(kind: number, connection: number, payload: Uint8Array, spareBytes = 0): boolean {
    const size = sizeOf(payload.length);
    let place = this.#at & MASK;
    const left = RING_BYTES - place;
    if (!this.#hasCapacity((size > left ? left + size : size) + spareBytes)) return false;
    if (size > left) {
      this.words[place >> 2] = SKIP;
      this.#at = (this.#at + left) | 0;
      place = 0;
    }
    this.words[place >> 2] = payload.length * 16 + kind;
    this.words[(place >> 2) + 1] = connection;
    if (payload.length > 0) copyShared(payload, this.bytes, place + HEAD_BYTES);
    this.#at = (this.#at + size) | 0;
    return true;
  }

  /** Shows the reader what was written. Returns whether it has to be woken. */
  publish(): boolean {
    Atomics.store(this.control, word.written, this.#at);
    return Atomics.exchange(this.control, word.readerSleeps, 0) === 1;
  }

  #hasCapacity(bytes: number): boolean {
    if (this.#free() >= bytes) return true;
    this.#read = Atomics.load(this.control, word.read);
    if (this.#free() >= bytes) return true;
    Atomics.store(this.control, word.writerWaits, 1);
    // The reader may have made room just before it could see that.
    this.#read = Atomics.load(this.control, word.read);
    return this.#free() >= bytes;
  }

  #free(): number {
    return RING_BYTES - ((this.#at - this.#read) | 0);
  }
}

/** Takes a record; the payload is the receiver's own. */
export type TakeRecord = (kind: number, connection: number, payload: Buffer) => void;

const NO_BYTES = Buffer.alloc(0);

/** Payloads up to this size share pieces of memory, as those of `Buffer.allocUnsafe` do. */
const SHORT_BYTES_MAX = 1_024;
const PIECE_BYTES = 8 * 1_024;

export class RingReader extends RingEnd {
  #at = Atomics.load(this.control, word.read);
  /** Where short payloads are copied to, and the first word there that is free. */
  #piece = NO_BYTES;
  #pieceWords = new Int32Array(0);
  #free = 0;

  /** Reads what was published before. Returns whether the writer waits for the room, and has to be woken. */
  read(take: TakeRecord): boolean {
    const end = Atomics.load(this.control, word.written);
    while (this.#at !== end) {
      const place = this.#at & MASK;
      const head = this.words[place >> 2] ?? SKIP;
      if (head === SKIP) {
        this.#at = (this.#at + RING_BYTES - place) | 0;
        continue;
      }
      const length = head >>> 4;
      this.#at = (this.#at + sizeOf(length)) | 0;
      take(head & 15, this.words[(place >> 2) + 1] ?? 0, this.#copy(place + HEAD_BYTES, length));
    }
    Atomics.store(this.control, word.read, end);
    return Atomics.exchange(this.control, word.writerWaits, 0) === 1;
  }

  /** Has the writer wake this end for the next record. False: there is one already. */
  sleep(): boolean {
    Atomics.store(this.control, word.readerSleeps, 1);
    if (Atomics.load(this.control, word.written) === this.#at) return true;
    Atomics.store(this.control, word.readerSleeps, 0);
    return false;
  }

  #copy(start: number, length: number): Buffer {
    if (length === 0) return NO_BYTES;
    if (length <= SHORT_BYTES_MAX) return this.#copyWords(start >> 2, length);
    const payload = Buffer.allocUnsafe(length);
    copyShared(this.bytes.subarray(start, start + length), payload, 0);
    return payload;
  }

  /** Word by word: for a usual request, that takes a fraction of the time of `copy`. */
  #copyWords(start: number, length: number): Buffer {
    const count = (length + 3) >> 2;
    if (this.#free + count > this.#pieceWords.length) {
      const memory = new ArrayBuffer(PIECE_BYTES);
      this.#piece = Buffer.from(memory);
      this.#pieceWords = new Int32Array(memory);
      this.#free = 0;
    }
    const at = this.#free;
    for (let i = 0; i < count; i++) this.#pieceWords[at + i] = this.words[start + i] ?? 0;
    this.#free += count;
    return this.#piece.subarray(at * 4, at * 4 + length);
  }
}
