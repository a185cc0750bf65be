import { existsSync, readFileSync, statSync } from 'node:fs';

/** The unit of the kernel's block statistics, regardless of the device's sector size. */
const SECTOR_BYTES = 512;
const SECTORS_WRITTEN_FIELD = 6;

/**
 * The bytes that all processes have written to the block device that holds a directory. Returns null if the file
 * system has no single device, like tmpfs, overlayfs and Btrfs.
 */
export function deviceBytes(folder: string): number | null {
  const file = `/sys/dev/block/${deviceName(statSync(folder).dev)}/stat`;
  return existsSync(file) ? parseWrittenBytes(readFileSync(file, 'latin1')) : null;
}

/** Formats a Linux device number as `major:minor`. */
export const deviceName = (device: number): string =>
  `${(device >>> 8) & 0xfff}:${(device & 0xff) | ((device >>> 12) & 0xfff00)}`;

export const parseWrittenBytes = (stat: string): number =>
  Number(stat.trim().split(/\s+/)[SECTORS_WRITTEN_FIELD]) * SECTOR_BYTES;
