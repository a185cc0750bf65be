import type { StatsFs } from 'node:fs';
import { assert } from '../base/assert.ts';
import { memoryLeftForFiles } from './memory-files.ts';

/** Returns the bytes available to this process in a file system, or Infinity if that is unknown. */
export const freeBytes = (space: StatsFs): number =>
  Math.min(freeBlockBytes(space), memoryLeftForFiles(space));

/** Like `freeBytes`, but ignores the memory limit. Blocks have `frsize` bytes: on FUSE, virtiofs and ZFS, `bsize` is hundreds of times larger. */
export function freeBlockBytes({ blocks, bavail, frsize }: StatsFs): number {
  // A program that embeds a server does not pass the check of the commands.
  assert(frsize !== undefined, 'Node.js is as new as package.json requires');
  return blocks === 0 ? Infinity : bavail * frsize;
}
