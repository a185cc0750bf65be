import { assert } from '../../base/assert.ts';
import { bufferOf } from '../../base/buffer-of.ts';
import type { StateFile } from '../../base/state-files.ts';
import { entryBytes, writeEntry } from '../keyed-entry.ts';
import type { ChangeType } from '../change-event.ts';

/**
 * What the history says happened, by number. An entry is as in keyed-entry.ts: its key is one of the storage, its value what stood
 * there before, and is empty where nothing did.
 */
export const entryType = {
  /** Changes, each of which takes the next version. A flush has neither key nor value. */
  put: 0,
  delete: 1,
  expire: 2,
  flush: 3,
  /** A record was removed that a flush had ended. */
  purge: 4,
  /** A lease was revoked, or removed. */
  lease: 5,
  /** See `encodeMark`. */
  mark: 6,
} as const;

export type EntryType = keyof typeof entryType;

const changes: readonly ChangeType[] = ['put', 'delete', 'expire', 'flush'];

/** Of an entry that takes a version. */
export const changeTypeOf = (type: number): ChangeType => changes[type] as ChangeType;

export const takesVersion = (type: number): boolean => type <= entryType.flush;

/** Whether the key was there before, and is not any more. */
export const removesKey = (type: number): boolean =>
  type === entryType.delete || type === entryType.expire || type === entryType.purge;

/** Large enough that a disk is asked rarely, small enough to be in the processor's cache still when it is written. */
const BUFFER_BYTES = 256 * 1024;
/** So many wait to be used again: others are being written meanwhile. */
const SPARE_MAX = 8;

/** Buffers of `BUFFER_BYTES` that are used again: fresh memory costs more than what is written to it. */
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
 * Entries one after the other: the last ones in a buffer outside of the heap, those before in a file of the state. Places are counted in
 * bytes from the first entry on. No entry is in two buffers.
 */
export class EntryLog {
  readonly #file: StateFile;
  readonly #buffers: Buffers;
  #buffer: Buffer = NO_BUFFER;
  /** The place where the buffer begins. */
  #start: number;
  #used = 0;
  /** Of the buffer, what the file has. */
  #filed = 0;

  /** So many bytes of entries are in the file already. */
  constructor(file: StateFile, buffers: Buffers, bytes: number) {
    this.#file = file;
    this.#buffers = buffers;
    this.#start = bytes;
  }

  /** Where the next entry begins. */
  get end(): number {
    return this.#start + this.#used;
  }

  append(type: number, key: string, value: Uint8Array | null): void {
    const bytes = entryBytes(key, value);
    if (this.#used + bytes > this.#buffer.length) this.#begin(bytes);
    this.#used = writeEntry(this.#buffer, this.#used, type, key, value);
  }

  /** So many bytes from a place on, or fewer: but the entry that begins there is whole if it has no more. They are the caller's to keep. */
  read(place: number, length: number): Buffer {
    assert(place < this.end, 'an entry begins there');
    // The buffer is used again.
    if (place >= this.#start)
      return Buffer.from(
        this.#buffer.subarray(place - this.#start, Math.min(place - this.#start + length, this.#used)),
      );
    return bufferOf(this.#file.read(place, Math.min(length, this.#start - place)));
  }

  /** Has the file take all entries. */
  save(): void {
    if (this.#filed === this.#used) return;
    this.#file.append(this.#buffer.subarray(this.#filed, this.#used));
    this.#filed = this.#used;
  }

  /** Has the file take all entries, and lets go of the buffer. */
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
    this.#buffer = bytes > BUFFER_BYTES ? Buffer.allocUnsafeSlow(bytes) : this.#buffers.take();
  }
}

const NO_BUFFER = Buffer.alloc(0);
