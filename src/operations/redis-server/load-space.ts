/** Estimates the disk space of a first load, during which each entry exists twice (docs/adr/0084-the-first-state-is-built-directly.md). */
import { statfsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { freeBlockBytes } from '../../common/free-space.ts';
import { bytesText } from '../../common/input/parse-bytes.ts';
import type { RedisInfo } from '../../migration/redis/redis-info.ts';
import { refused } from '../refused.ts';
import type { Translation } from './translate.ts';

const MEMORY_FACTOR = 2;
/** For the header of a key's record, and its entry in the expiry index. */
const BYTES_PER_KEY = 300;
const BYTES_MIN = 32 * 1024 * 1024;

const freeBytesIn = (directory: string): number => freeBlockBytes(statfsSync(directory));

/** A load that runs out of space has kept the clients out for nothing. Without Redis's figures, the size of its snapshot has to do. */
export function checkSpace({ directory, files }: Translation, info: RedisInfo | null): void {
  const memoryBytes = Number(
    info?.fields.get('used_memory') ??
      statSync(join(directory, files.snapshot), { throwIfNoEntry: false })?.size ??
      0,
  );
  const keyCount = info?.databases.reduce((sum, { keys }) => sum + keys, 0) ?? 0;
  const neededBytes = MEMORY_FACTOR * memoryBytes + BYTES_PER_KEY * keyCount + BYTES_MIN;
  const freeBytes = freeBytesIn(directory);
  if (freeBytes < neededBytes)
    throw refused(
      `loading Redis's data needs about ${bytesText(neededBytes)} in ${directory}, which has ${bytesText(freeBytes)}: add space there (docs/operations.md#size-the-disk)`,
    );
}

/** The advice after a load that has run out of space, and has been removed. */
export const spaceAdvice = (directory: string): string =>
  `Give ${directory} more than its ${bytesText(freeBytesIn(directory))} of free space: a load needs about ${MEMORY_FACTOR} times ` +
  `Redis's used_memory, plus ${BYTES_PER_KEY} bytes for each key, plus ${bytesText(BYTES_MIN)}. Sets of integers need more.`;
