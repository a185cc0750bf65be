import { HEAD_BYTES, type Reference } from './reference.ts';

/** Reads a value from its file, or only the bytes of a part. */
export type ValueReader = (reference: Reference, part?: readonly [from: number, to: number]) => Uint8Array;

/**
 * A value in a file that is read only when its contents are needed. It has the value's `length`, but holds only its first
 * `HEAD_BYTES`, which contain a record's header. Whether a value is in a file differs between servers, so code that needs more than
 * the head must call `wholeOf` or `startOf`, as the functions in `keys/records.ts` do.
 *
 * A stand-in is valid until the end of the log entry or the read, because a checkpoint can move the value.
 */
export class StandIn extends Uint8Array {
  readonly reference: Reference;
  readonly #read: ValueReader;
  /** As much of the value as has been asked for. */
  #known: Uint8Array | null = null;

  /** The head is copied from `source`, where it starts at `at`. */
  constructor(reference: Reference, source: Uint8Array, at: number, read: ValueReader) {
    super(HEAD_BYTES);
    for (let i = 0; i < HEAD_BYTES; i++) this[i] = source[at + i] as number;
    this.reference = reference;
    this.#read = read;
  }

  /** The length of the value. `byteLength` is that of the head. */
  override get length(): number {
    return this.reference.bytes;
  }

  /** Returns a part of the value, which is read unless it lies within the head. Offsets must not be negative. */
  override subarray(start = 0, end = this.length): Uint8Array<ArrayBuffer> {
    const bytes = end <= HEAD_BYTES ? new Uint8Array(this.buffer) : this.start(Math.min(end, this.length));
    return bytes.subarray(start, Math.min(end, this.length)) as Uint8Array<ArrayBuffer>;
  }

  /** Returns at least the first `bytes` of the value, and keeps no more than those in memory. Throws `STORE_DAMAGED`. */
  start(bytes: number): Uint8Array {
    if (this.#known !== null && this.#known.length >= bytes) return this.#known;
    const value = this.#read(this.reference);
    return (this.#known = bytes < value.length ? Buffer.from(value.subarray(0, bytes)) : value);
  }

  /** Frees what has been read. */
  release(): void {
    this.#known = null;
  }

  /** Throws `STORE_DAMAGED`. */
  part(from: number, to: number): Uint8Array {
    return this.#read(this.reference, [from, to]);
  }
}

/** Returns the value itself for a stand-in. */
export const wholeOf = (value: Uint8Array): Uint8Array =>
  value instanceof StandIn ? value.start(value.length) : value;

/** Returns bytes whose first `bytes` are those of the value. */
export const startOf = (value: Uint8Array, bytes: number): Uint8Array =>
  bytes > HEAD_BYTES && value instanceof StandIn ? value.start(bytes) : value;

/** Returns a part of the value, without reading all of it. */
export const partOf = (value: Uint8Array, from: number, to: number): Uint8Array =>
  value instanceof StandIn ? value.part(from, to) : value.subarray(from, to);
