/*
 * A lock-free ring buffer of records in shared memory, with one writer thread and one reader thread.
 *
 * The first 256 bytes hold the control words (`word`), each in its own cache line. The records follow,
 * aligned to eight bytes. A record never wraps: if it does not fit before the end of the memory, `SKIP` is
 * written and the record starts at the beginning.
 *
 *     length of the payload × 16 + kind   32 bits
 *     connection                          32 bits
 *     payload                             padded to a multiple of eight bytes
 *
 * Positions count bytes since the ring was created, and wrap around at 2^32.
 */
import { copyShared } from '../../../base/copy-shared.ts';

const word = {
  /** The position up to which records are published. */
  written: 0,
  /** The position up to which records have been read. Earlier bytes can be overwritten. */
  read: 16,
  /** 1 if the reader checks for records only when it is woken. */
  readerSleeps: 32,
  /** 1 if the writer is out of space and must be woken when some is free. */
  writerWaits: 48,
} as const;

const CONTROL_BYTES = 256;
const HEAD_BYTES = 8;
/** Must be a power of two. */
const RING_BYTES = 1_024 * 1_024;
const MASK = RING_BYTES - 1;

/** The maximum payload size of a record. */
export const PAYLOAD_BYTES_MAX: number = RING_BYTES / 16;

/** The space that low-priority writes leave free. */
export const SPARE_BYTES: number = RING_BYTES / 2;

const SKIP = 0;

const sizeOf = (payloadBytes: number): number => HEAD_BYTES + ((payloadBytes + 7) & ~7);

/** Allocates a ring. Its reader starts asleep, so it is woken for the first record. */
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
  /** The reader's position when it was last checked. */
  #read = Atomics.load(this.control, word.read);

  /**
   * Writes a record, which becomes visible at the next `publish`. Returns false if it does not fit or would
   * leave less than `spareBytes` free. The reader then wakes the writer when it frees space.
   */
  write(kind: number, connection: number, payload: Uint8Array, spareBytes = 0): boolean {
    const size = sizeOf(payload.length);
    let offset = this.#at & MASK;
    const left = RING_BYTES - offset;
    if (!this.#hasCapacity((size > left ? left + size : size) + spareBytes)) return false;
    if (size > left) {
      this.words[offset >> 2] = SKIP;
      this.#at = (this.#at + left) | 0;
      offset = 0;
    }
    this.words[offset >> 2] = payload.length * 16 + kind;
    this.words[(offset >> 2) + 1] = connection;
    if (payload.length > 0) copyShared(payload, this.bytes, offset + HEAD_BYTES);
    this.#at = (this.#at + size) | 0;
    return true;
  }

  /** Makes the written records visible to the reader. Returns true if the reader must be woken. */
  publish(): boolean {
    Atomics.store(this.control, word.written, this.#at);
    return Atomics.exchange(this.control, word.readerSleeps, 0) === 1;
  }

  #hasCapacity(bytes: number): boolean {
    if (this.#free() >= bytes) return true;
    this.#read = Atomics.load(this.control, word.read);
    if (this.#free() >= bytes) return true;
    Atomics.store(this.control, word.writerWaits, 1);
    // The reader may have freed space just before the flag was set.
    this.#read = Atomics.load(this.control, word.read);
    return this.#free() >= bytes;
  }

  #free(): number {
    return RING_BYTES - ((this.#at - this.#read) | 0);
  }
}

/** Receives a record. The receiver owns the payload. */
export type TakeRecord = (kind: number, connection: number, payload: Buffer) => void;

const NO_BYTES = Buffer.alloc(0);

/** Payloads up to this size share pooled memory, as with `Buffer.allocUnsafe`. */
const SHORT_BYTES_MAX = 1_024;
const CHUNK_BYTES = 8 * 1_024;

export class RingReader extends RingEnd {
  #at = Atomics.load(this.control, word.read);
  /** The current pool for small payloads, and the index of its first free word. */
  #part = NO_BYTES;
  #poolWords = new Int32Array(0);
  #free = 0;

  /** Reads all published records. Returns true if the writer is waiting for space and must be woken. */
  read(take: TakeRecord): boolean {
    const end = Atomics.load(this.control, word.written);
    while (this.#at !== end) {
      const offset = this.#at & MASK;
      const head = this.words[offset >> 2] ?? SKIP;
      if (head === SKIP) {
        this.#at = (this.#at + RING_BYTES - offset) | 0;
        continue;
      }
      const length = head >>> 4;
      this.#at = (this.#at + sizeOf(length)) | 0;
      take(head & 15, this.words[(offset >> 2) + 1] ?? 0, this.#copy(offset + HEAD_BYTES, length));
    }
    Atomics.store(this.control, word.read, end);
    return Atomics.exchange(this.control, word.writerWaits, 0) === 1;
  }

  /** Asks the writer to wake this end for the next record. Returns false if a record is already waiting. */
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

  /** Copies word by word, which for a typical request is several times faster than `Buffer.copy`. */
  #copyWords(start: number, length: number): Buffer {
    const count = (length + 3) >> 2;
    if (this.#free + count > this.#poolWords.length) {
      const memory = new ArrayBuffer(CHUNK_BYTES);
      this.#part = Buffer.from(memory);
      this.#poolWords = new Int32Array(memory);
      this.#free = 0;
    }
    const at = this.#free;
    for (let i = 0; i < count; i++) this.#poolWords[at + i] = this.words[start + i] ?? 0;
    this.#free += count;
    return this.#part.subarray(at * 4, at * 4 + length);
  }
}
