import type { Chunks } from './storage.ts';

/** S3 accepts this many parts in an upload. All but the last must have between 5 MiB and 5 GiB. */
export const PARTS_MAX = 10_000;
const PART_BYTES_MIN = 8 * 2 ** 20;
const PART_BYTES_MAX = 2 ** 30;
const PARTS_PER_SIZE = 1_000;

export interface Part {
  readonly bytes: Buffer;
  readonly isLast: boolean;
}

/**
 * The size of the part with this index, counted from 0. A stream's length is unknown, so parts start small to
 * save memory, and grow so that 4 TB fit.
 */
export const partBytes = (index: number): number =>
  Math.min(PART_BYTES_MAX, PART_BYTES_MIN * 2 ** Math.floor(index / PARTS_PER_SIZE));

/** Splits a stream into at least one part. */
export async function* partsOf(chunks: Chunks): AsyncGenerator<Part> {
  let index = 0;
  let bytes = Buffer.allocUnsafe(partBytes(index));
  let length = 0;
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length;) {
      if (length === bytes.length) {
        yield { bytes, isLast: false };
        bytes = Buffer.allocUnsafe(partBytes(++index));
        length = 0;
      }
      const slice = chunk.subarray(at, at + bytes.length - length);
      bytes.set(slice, length);
      length += slice.length;
      at += slice.length;
    }
  }
  yield { bytes: bytes.subarray(0, length), isLast: true };
}
