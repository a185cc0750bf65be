import { KvraftError } from '../../common/errors.ts';
import { parseBytes } from '../../common/input/parse-bytes.ts';
import type { Chunks } from './storage.ts';

const MIB = 2 ** 20;
/** S3 accepts this many parts in an upload. All but the last must have between 5 MiB and 5 GiB. */
export const PARTS_MAX = 10_000;
const PART_BYTES_MIN = 5 * MIB;
const PART_BYTES_MAX = 1_024 * MIB;
const FIRST_PART_BYTES = 8 * MIB;
/** Cloudflare R2 refuses an upload whose parts grow, so they stay equal for as long as 4 TB still fit. */
const EQUAL_PARTS = 5_000;
const PARTS_PER_DOUBLING = 250;

export interface Part {
  readonly bytes: Buffer;
  readonly isLast: boolean;
}

/**
 * The default size of the part with this index, counted from 0. A stream's length is unknown, so parts are small to
 * save memory, and grow only at the end so that 4 TB fit.
 */
export function defaultPartBytes(index: number): number {
  const doublings = Math.max(0, Math.ceil((index + 1 - EQUAL_PARTS) / PARTS_PER_DOUBLING));
  return Math.min(PART_BYTES_MAX, FIRST_PART_BYTES * 2 ** doublings);
}

/** Returns the size that the user has chosen for all parts, if any. */
export function chosenPartBytes(env: NodeJS.ProcessEnv): number | undefined {
  const text = env['KVRAFT_S3_PART_SIZE'];
  if (text === undefined) return undefined;
  const bytes = parseBytes(text) ?? 0;
  if (bytes >= PART_BYTES_MIN && bytes <= PART_BYTES_MAX) return bytes;
  throw new KvraftError('INVALID_CONFIG', 'KVRAFT_S3_PART_SIZE must be a size from 5MiB to 1GiB');
}

/** Names a part size with which an upload of twice this size fits. */
export function partSizeAdvice(uploadBytes: number): string {
  const bytes = Math.min(PART_BYTES_MAX, (2 * uploadBytes) / PARTS_MAX);
  return `set KVRAFT_S3_PART_SIZE to at least ${Math.ceil(bytes / MIB)}MiB`;
}

/** Splits a stream into at least one part. With `fixedBytes`, all parts but the last have that size. */
export async function* partsOf(chunks: Chunks, fixedBytes?: number): AsyncGenerator<Part> {
  const partBytes = (index: number): number => fixedBytes ?? defaultPartBytes(index);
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
