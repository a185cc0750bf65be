/**
 * The space that a state holds for its checkpoints (docs/adr/0042-space-reserve.md). Another program can take any block that is free,
 * even for a moment, so this space is inside files: the journal, the end of LMDB's file, a second lock file, and spare files that
 * become value files. No format changes, because readers ignore what follows the recorded end of each file.
 */
import fs from 'node:fs';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { writeWhole } from './write-whole.ts';

const MIB = 1024 * 1024;

/** Deleting a smaller state would not free the smallest reserve, so it holds no space. */
const STATE_BYTES_MIN = 8 * MIB;
/** The journal and LMDB's file each hold this share of the state. The minimum fits the checkpoints of a full disk. */
const STATE_SHARE = 1 / 16;
const BYTES_MIN = 4 * MIB;
const BYTES_MAX = 32 * MIB;
/** One spare file takes the next changes, and one the copies of garbage collection. The others let garbage build up, so that less is copied. */
export const SPARE_FILES = 4;
const SPARE_BYTES_MAX = 256 * MIB;
/** A disk counts as full from less than the first amount of free space, until it has the second. */
const FULL_BELOW_BYTES = 2 * MIB;
const FULL_UNTIL_BYTES = 8 * MIB;
/** Holding more space must leave this much free, so that it causes no refusals. */
export const LEFT_BYTES_MIN = 12 * MIB;
/** Space is held again once less than this share of it is left. */
export const REFILL_SHARE = 3 / 4;
/** Checkpoints and a shutdown wait while a file is extended, so it grows by at most this much at a time. */
export const HOLD_STEP_BYTES = 4 * MIB;
/**
 * The pause after a failure, as under a quota, which the free space does not show. A disk with the given free space also pauses
 * after a success, or all growth of LMDB's file would be written twice.
 */
export const HOLD_PAUSE_MS = 60_000;
export const PLENTY_BYTES = 4 * 1024 * MIB;

/** The space that files free on a full disk is visible for a moment before another program takes it. */
export const isFullAt = (freeBytes: number, wasFull: boolean): boolean =>
  freeBytes < (wasFull ? FULL_UNTIL_BYTES : FULL_BELOW_BYTES);

/** The space to hold in the journal, and again in LMDB's file. A state that shrinks on a full disk still needs it. */
export const heldBytesOf = (stateBytes: number, isFull: boolean): number =>
  stateBytes < STATE_BYTES_MIN && !isFull
    ? 0
    : Math.round(Math.min(Math.max(STATE_SHARE * stateBytes, BYTES_MIN), BYTES_MAX));

/** The total size of the spare files for files of these sizes. `heldBytes` is the result of `heldBytesOf`. */
export function spareBytesOf(sizes: readonly number[], heldBytes: number): number {
  if (heldBytes === 0) return 0;
  const totalBytes = sizes.reduce((sum, bytes) => sum + bytes, 0);
  return Math.max(BYTES_MIN, Math.min(SPARE_FILES * Math.max(0, ...sizes), totalBytes, SPARE_BYTES_MAX));
}

/** A file, and the size to which it is extended. */
export interface Allocation {
  readonly path: string;
  readonly bytes: number;
}

/**
 * Extends a file with zeroes, creating it if needed. It syncs in steps, because one large sync would delay the log's. On failure the file
 * returns to its earlier size, so that it does not take the last free space.
 */
export function allocate({ path, bytes }: Allocation): void {
  const file = fs.openSync(path, fs.constants.O_WRONLY | fs.constants.O_CREAT, PRIVATE_FILE);
  const { size } = fs.fstatSync(file);
  try {
    const zeroes = new Uint8Array(MIB);
    for (let at = size; at < bytes;) {
      at = writeWhole(file, zeroes.subarray(0, bytes - at), at);
      fs.fdatasyncSync(file);
    }
  } catch (error) {
    truncateTo(path, size);
    throw error;
  } finally {
    fs.closeSync(file);
  }
}

/** A missing file has the size 0. */
export const sizeOf = (path: string): number => fs.statSync(path, { throwIfNoEntry: false })?.size ?? 0;

export function truncateTo(path: string, bytes: number): void {
  if (sizeOf(path) > bytes) fs.truncateSync(path, bytes);
}
