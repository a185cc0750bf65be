/** Finds the home and temporary directories, either of which a container may lack. */
import { randomUUID } from 'node:crypto';
import { accessSync, constants, openSync, statSync, unlinkSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { KvraftError } from './errors.ts';
import { PRIVATE_FILE } from '../base/private-files.ts';

/** Returns the path of a file in the user's home directory, or null if the user has no home directory that it can enter. */
export function inHome(name: string): string | null {
  try {
    // This throws for a user ID without a passwd entry, unless HOME is set.
    const home = homedir();
    return isDirectory(home, constants.X_OK) ? join(home, name) : null;
  } catch {
    return null;
  }
}

/**
 * Returns a directory for temporary files. A container with a read-only root can still write to its data volume and to
 * /dev/shm. The latter comes last, because it is small and counts towards the memory limit.
 */
export function temporaryDirectory(): string {
  const candidates = [tmpdir(), process.env['KVRAFT_PATH'] ?? '', '/dev/shm'];
  const found = candidates.find((path) => isDirectory(path, constants.W_OK | constants.X_OK));
  if (found !== undefined) return found;
  const message = `this command needs a temporary file, but cannot write to ${tmpdir()}: set TMPDIR to a writable directory`;
  throw new KvraftError('INVALID_CONFIG', message);
}

export class TemporaryDirectoryFull extends KvraftError {
  constructor(cause: unknown) {
    super(
      'NO_SPACE',
      `the temporary directory ${temporaryDirectory()} is full: free some space, or set TMPDIR`,
      { cause },
    );
  }
}

/** Explains the error of a write to a temporary file. Node.js names no path if an open file runs out of space. */
export function temporaryWriteError(error: unknown): unknown {
  const { code } = error as NodeJS.ErrnoException;
  return code === 'ENOSPC' || code === 'EDQUOT' ? new TemporaryDirectoryFull(error) : error;
}

export function failTemporaryWrite(error: unknown): never {
  throw temporaryWriteError(error);
}

function isDirectory(path: string, access: number): boolean {
  try {
    accessSync(path, access);
    return statSync(path).isDirectory();
  } catch {
    return false;
  }
}

/** Returns the descriptor of a new file for appending and reading. It has no name, so it disappears even if the process is killed. */
export function openTemporaryFile(): number {
  const path = join(temporaryDirectory(), `kvraft-${randomUUID()}`);
  const file = openSync(path, 'ax+', PRIVATE_FILE);
  unlinkSync(path);
  return file;
}
