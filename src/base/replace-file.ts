/** Writes whole files, so that a failed write leaves no truncated one. The linter refuses the other ways. */
import {
  closeSync,
  fchmodSync,
  fchownSync,
  fsyncSync,
  lstatSync,
  openSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { syncDirectory } from './sync-directory.ts';

export interface FileOwner {
  readonly uid: number;
  readonly gid: number;
}

export interface NewFile {
  readonly path: string;
  readonly text: string | Uint8Array;
  /** By default, the umask decides. */
  readonly mode?: number | undefined;
  readonly owner?: FileOwner | undefined;
}

/** Creates or replaces a file durably and in one step, so that a reader gets the old contents or the new ones. It follows no link. */
export const replaceFile = (path: string, text: NewFile['text'], mode?: number, owner?: FileOwner): void =>
  replaceFiles([{ path, text, mode, owner }]);

/** Like `replaceFile`, for files that belong together. If one cannot be written, as on a full disk, none is replaced. */
export function replaceFiles(files: readonly NewFile[]): void {
  const temporaryOf = (path: string): string => join(dirname(path), `.new-${process.pid}-${basename(path)}`);
  try {
    for (const file of files) {
      rmSync(temporaryOf(file.path), { force: true });
      write({ ...file, path: temporaryOf(file.path) });
    }
    for (const { path } of files) renameSync(temporaryOf(path), path);
  } catch (error) {
    for (const path of files.map((file) => temporaryOf(file.path)))
      if (lstatSync(path, { throwIfNoEntry: false })?.isFile() === true) rmSync(path);
    throw error;
  }
  for (const directory of new Set(files.map((file) => dirname(file.path)))) syncIfPossible(directory);
}

/** Creates a file durably. Throws `EEXIST` if the name is taken. A failed write leaves no file that would later count as complete. */
export function createFile(path: string, text: NewFile['text'], mode?: number): void {
  write({ path, text, mode });
  syncIfPossible(dirname(path));
}

/** Some shared file systems, and directories without read permission, do not allow a sync. */
const CANNOT_SYNC = ['EACCES', 'EPERM', 'EISDIR', 'EINVAL', 'ENOTSUP'];

function syncIfPossible(directory: string): void {
  try {
    syncDirectory(directory);
  } catch (error) {
    if (!CANNOT_SYNC.includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
  }
}

function write({ path, text, mode, owner }: NewFile): void {
  const file = openSync(path, 'wx', mode);
  try {
    if (mode !== undefined) fchmodSync(file, mode);
    if (owner !== undefined) fchownSync(file, owner.uid, owner.gid);
    writeFileSync(file, text);
    fsyncSync(file);
  } catch (error) {
    rmSync(path);
    throw error;
  } finally {
    closeSync(file);
  }
}
