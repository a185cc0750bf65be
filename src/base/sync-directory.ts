import { closeSync, fsyncSync, openSync } from 'node:fs';

/** Windows cannot sync a directory, and its file system does not need that. */
export const DIRECTORIES_ARE_SYNCED = process.platform !== 'win32';

/** Makes the new and renamed entries of a directory durable. Blocks, and throws every error of the system. */
export function syncDirectory(path: string): void {
  if (!DIRECTORIES_ARE_SYNCED) return;
  const descriptor = openSync(path, 'r');
  try {
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}
