import { assert } from '../../base/assert.ts';
import { bufferOf } from '../../base/buffer-of.ts';
import { allocateLarge } from '../../common/long-work.ts';
import type { StateFile } from '../../common/state-files.ts';
import { entryBytes, writeEntry } from './keyed-entry.ts';
import type { ChangeType } from './change-event.ts';

/**
 * The type codes of history entries. An entry is encoded as in keyed-entry.ts. Its key is a storage key, and
 * its value is what was stored under that key before, or empty if nothing was.
 */
export const entryType = {
  /** These four are changes, and each takes the next version. A flush has no key or value. */
  put: 0,
  delete: 1,
  expire: 2,
  flush: 3,
  /** A flushed record was removed. */
  purge: 4,
  /** A lease was revoked or removed. */
  lease: 5,
  /** See `encodeMark`. */
  mark: 6,
  /** These three are changes too. An announcement has no key, and its range as JSON or nothing as its value. */
  announcement: 7,
  announcedDelete: 8,
  announcedExpire: 9,
  /** The range tombstones, the cluster's clock or its version changed. */
  note: 10,
  /** Like a mark, and passes the versions that the other log of the history has. */
  jump: 11,
  /** A page of a string was replaced, or any page was removed with its key. See also `redis/past-collections.ts`. */
  page: 12,
} as const;

/**
 * Added to the type code if the value is in a value file. The entry then holds the value's id in `RetainedValues` (u64),
 * its length (u32) and, unless release 3 wrote it, its head (`values/reference.ts`).
 */
export const RETAINED = 0x80;

export type EntryType = keyof typeof entryType;

/** Returns the change type of an entry that takes a version, other than an announcement. */
export const changeTypeOf = (type: number): ChangeType =>
  changes[isAnnounced(type) ? type - entryType.announcement : type] as ChangeType;

const changes: readonly ChangeType[] = ['put', 'delete', 'expire', 'flush'];

export const isAnnounced = (type: number): boolean =>
  type === entryType.announcedDelete || type === entryType.announcedExpire;

export const takesVersion = (type: number): boolean =>
  type <= entryType.flush || type === entryType.announcement || isAnnounced(type);

/** True if an entry of this type removes an existing key. */
export const removesKey = (type: number): boolean =>
  type === entryType.delete || type === entryType.expire || type === entryType.purge || isAnnounced(type);

/** Large enough to make disk writes rare, and small enough to still be in the CPU cache when it is written. */
const BUFFER_BYTES = 256 * 1024;
/** The maximum number of free buffers kept for reuse while others are being written. */
const SPARE_MAX = 8;

/** A pool of buffers of `BUFFER_BYTES`. Touching fresh memory costs more than filling a buffer. */
export class Buffers {
  readonly #spare: Buffer[] = [];

  take(): Buffer {
    return this.#spare.pop() ?? Buffer.allocUnsafeSlow(BUFFER_BYTES);
  }

  give(buffer: Buffer): void {
    if (buffer.length === BUFFER_BYTES && this.#spare.length < SPARE_MAX) this.#spare.push(buffer);
  }
}

/**
 * A sequence of entries. The newest are in an off-heap buffer, and older ones are in a state file. Offsets
 * are in bytes from the first entry. No entry spans two buffers.
 */
export class EntryLog {
  readonly #file: Pick<StateFile, 'append' | 'read'>;
  readonly #buffers: Buffers;
  #buffer: Buffer = NO_BUFFER;
  /** The offset at which the buffer starts. */
  #start: number;
  #used = 0;
  /** The number of buffered bytes that have already been appended to the file. */
  #filed = 0;

  /** `bytes` is the size of the entries already in the file. */
  constructor(file: Pick<StateFile, 'append' | 'read'>, buffers: Buffers, bytes: number) {
    this.#file = file;
    this.#buffers = buffers;
    this.#start = bytes;
  }

  /** The offset of the next entry. */
  get end(): number {
    return this.#start + this.#used;
  }

  append(type: number, key: string, value: Uint8Array | null): void {
    const bytes = entryBytes(key, value);
    if (this.#used + bytes > this.#buffer.length) this.#begin(bytes);
    this.#used = writeEntry(this.#buffer, this.#used, type, key, value);
  }

  /**
   * Reads up to `length` bytes from an entry's offset. The result may be shorter, but includes the whole
   * entry if that fits in `length`. The caller may keep it.
   */
  read(offset: number, length: number): Buffer {
    assert(offset < this.end, 'the offset is within the log');
    // Copy the bytes, because the buffer will be reused.
    if (offset >= this.#start)
      return Buffer.from(
        this.#buffer.subarray(offset - this.#start, Math.min(offset - this.#start + length, this.#used)),
      );
    return bufferOf(this.#file.read(offset, Math.min(length, this.#start - offset)));
  }

  /** Appends all buffered entries to the file. */
  save(): void {
    if (this.#filed === this.#used) return;
    this.#file.append(this.#buffer.subarray(this.#filed, this.#used));
    this.#filed = this.#used;
  }

  /** Appends all buffered entries to the file and returns the buffer to the pool. */
  release(): void {
    const buffer = this.#buffer;
    this.#file.append(buffer.subarray(this.#filed, this.#used), () => this.#buffers.give(buffer));
    this.#start = this.end;
    this.#buffer = NO_BUFFER;
    this.#used = 0;
    this.#filed = 0;
  }

  #begin(bytes: number): void {
    if (this.#used > 0) this.release();
    this.#buffer = bytes > BUFFER_BYTES ? allocateLarge(bytes) : this.#buffers.take();
  }
}

const NO_BUFFER = Buffer.alloc(0);
