import { execFileSync } from 'node:child_process';
import type { StatsFs } from 'node:fs';
import { memoryLeftForFiles } from '../../common/memory-files.ts';

/** The usual block size. A file system that reports it as `bsize` also counts free blocks in it. */
const USUAL_BLOCK_BYTES = 4_096;

type Space = StatsFs & { readonly frsize?: number };

/** Caches the block size of each directory. */
const blockBytes = new Map<string, number>();

/** Returns the bytes available to this process in the directory's file system, or Infinity if that is unknown. */
export const freeBytes = (directory: string, space: Space): number =>
  Math.min(freeBlockBytes(directory, space), memoryLeftForFiles(space));

/** Like `freeBytes`, but ignores the memory limit. */
export function freeBlockBytes(directory: string, { blocks, bavail, bsize, frsize }: Space): number {
  if (blocks === 0) return Infinity;
  const isUnit = process.platform !== 'linux' || bsize === USUAL_BLOCK_BYTES;
  return bavail === 0 ? 0 : bavail * (frsize ?? (isUnit ? bsize : statBlockBytes(directory)));
}

/**
 * Gets the block size from stat(1). Linux counts free blocks in units of `frsize`, which older versions of
 * Node.js omit. On FUSE, virtiofs and ZFS, `bsize` is hundreds of times larger.
 */
function statBlockBytes(directory: string): number {
  const known = blockBytes.get(directory);
  if (known !== undefined) return known;
  let bytes = Infinity;
  try {
    const answer = execFileSync('stat', ['-f', '-c', '%S', directory], {
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    bytes = Number(answer) || Infinity;
  } catch {
    // stat(1) is unavailable, so a full disk is detected only when a write fails.
  }
  blockBytes.set(directory, bytes);
  return bytes;
}
