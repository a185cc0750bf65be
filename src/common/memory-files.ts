/** Files on a tmpfs take memory that the kernel cannot reclaim, so they share the memory limit with the process that writes them. */
import { statfsSync, type StatsFs } from 'node:fs';
import { dirname } from 'node:path';
import { orNull } from '../base/or-null.ts';
import { limits } from './limits.ts';
import { groupFileBytes, memoryLimitBytes } from './process-limits.ts';

/** See statfs(2). */
const TMPFS_MAGIC = 0x0102_1994;
/** The process keeps this share of the limit, between the least that it needs and the most that it can use. The files get no less. */
const SHARE = 1 / 4;

type Space = Pick<StatsFs, 'type' | 'bsize' | 'blocks' | 'bfree'>;

export const isTmpfs = ({ type }: Space): boolean => process.platform === 'linux' && type === TMPFS_MAGIC;

/** A tmpfs without a size limit reports no blocks. */
const sizeOf = ({ blocks, bsize }: Space): number => blocks * bsize || Infinity;

function filesShareOf(limitBytes: number): number {
  const processBytes = Math.min(Math.max(SHARE * limitBytes, limits.memoryBytesMin), limits.memoryBytesAmple);
  return Math.max(limitBytes - processBytes, SHARE * limitBytes);
}

/** The most memory that files can take on this file system. */
export const memoryOfFiles = (space: Space, limitBytes: number): number =>
  isTmpfs(space) ? Math.min(sizeOf(space), Math.floor(filesShareOf(limitBytes))) : 0;

/** The same for a directory, which need not exist yet. */
export function memoryOfFilesIn(directory: string, limitBytes: number): number {
  const space = orNull(() => statfsSync(directory));
  if (space !== null) return memoryOfFiles(space, limitBytes);
  return dirname(directory) === directory ? 0 : memoryOfFilesIn(dirname(directory), limitBytes);
}

let ownLimitBytes: number | undefined;

/** The space that the memory limit leaves for more files on this file system, or Infinity if only its size limits them. */
export function memoryLeftForFiles(
  space: Space,
  givenLimitBytes?: number,
  chargedBytes: () => number | null = groupFileBytes,
): number {
  if (!isTmpfs(space)) return Infinity;
  const limitBytes = givenLimitBytes ?? (ownLimitBytes ??= memoryLimitBytes());
  const [bytesMax, size] = [memoryOfFiles(space, limitBytes), sizeOf(space)];
  if (bytesMax === size) return Infinity;
  const usedBytes = (space.blocks - space.bfree) * space.bsize;
  // A tmpfs that is larger than the limit may hold the files of other control groups. In a smaller one, such as the volume of a
  // pod, the files of an earlier container count too, although this one is not charged for them.
  return Math.max(0, bytesMax - (size > limitBytes ? (chargedBytes() ?? usedBytes) : usedBytes));
}
