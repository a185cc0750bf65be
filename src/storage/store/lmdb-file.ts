import fs from 'node:fs';
import { isDamage } from '../../common/damage.ts';
import { KvraftError } from '../../common/errors.ts';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { FreePages } from './lmdb-free-list.ts';
import { withPageFile, type PageFile } from './lmdb-page-file.ts';
import { writeWhole } from './write-whole.ts';

/*
 * LMDB trusts its files: if a mapped page cannot be read, a signal kills the process. These functions check
 * and prepare the files as far as possible before LMDB opens them.
 */

export const DATA_FILE = 'data.mdb';
export const LOCK_FILE = 'lock.mdb';
export const SPARE_LOCK_FILE = 'lock.spare';
const OLD_LOCK_FILE = 'lock.old';

/** An upper bound on the size of a new, empty environment. */
const FIRST_BYTES = 64 * 1024;

/** The size of a lock file for 126 readers. */
export const LOCK_BYTES = 8_272;

/** An environment opens its lock file once and its data file twice. */
const ENV_DESCRIPTORS = 3;

/** Returns true if the environment has a data file. Throws `STORE_DAMAGED` if the file is invalid. */
export function checkDataFile(directory: string): boolean {
  const path = `${directory}/${DATA_FILE}`;
  if (!fs.existsSync(path) || dataFileBytes(directory) === 0) return false;
  withPageFile(path, checkLength);
  return true;
}

/** The size of an existing environment's data file. */
export const dataFileBytes = (directory: string): number => fs.statSync(`${directory}/${DATA_FILE}`).size;

/** Checks that the file has all pages in use. The size is read after the meta page, since another thread may be writing. */
function checkLength(file: PageFile): void {
  const meta = file.meta();
  const { bytes } = file;
  const wanted = (meta.lastPage + 1) * meta.pageSize;
  if (bytes >= wanted) return;
  try {
    if (bytes % meta.pageSize === 0 && new FreePages(file).load(meta).coverMissingPages(meta)) return;
  } catch (error) {
    // The list of free pages can be in the missing part.
    if (!isDamage(error)) throw error;
  }
  const message = `${file.path} is truncated: it has only ${bytes} of ${wanted} bytes`;
  throw new KvraftError('STORE_DAMAGED', `${message}; rebuild this server from the others`);
}

/** Throws the system error if a new environment would not fit on the disk. LMDB itself would crash with a signal. */
export function checkDiskSpace(directory: string): void {
  const path = `${directory}/room`;
  try {
    fs.writeFileSync(path, new Uint8Array(FIRST_BYTES));
  } finally {
    fs.rmSync(path, { force: true });
  }
}

/**
 * Allocates the lock file's blocks by writing them, so that a full disk causes an error. LMDB would allocate
 * them on the first memory access, where a full disk kills the process.
 */
export function reserveLockFile(directory: string, name = LOCK_FILE): void {
  const file = fs.openSync(`${directory}/${name}`, fs.constants.O_RDWR | fs.constants.O_CREAT, PRIVATE_FILE);
  try {
    const { size } = fs.fstatSync(file);
    if (size < LOCK_BYTES) writeWhole(file, Buffer.alloc(LOCK_BYTES - size), size);
  } finally {
    fs.closeSync(file);
  }
}

/** Puts the spare lock file in the place of the current one, which becomes the spare if the disk has no space for another. */
export function replaceLockFile(directory: string): void {
  const [lock, spare] = [`${directory}/${LOCK_FILE}`, `${directory}/${SPARE_LOCK_FILE}`];
  const old = `${directory}/${OLD_LOCK_FILE}`;
  fs.renameSync(lock, old);
  fs.renameSync(spare, lock);
  try {
    reserveLockFile(directory, SPARE_LOCK_FILE);
  } catch {
    return fs.renameSync(old, spare);
  }
  fs.rmSync(old);
}

/** Restores both lock files after a crash in `replaceLockFile`, without needing free space. */
export function restoreLockFiles(directory: string): void {
  const [lock, old] = [`${directory}/${LOCK_FILE}`, `${directory}/${OLD_LOCK_FILE}`];
  if (fs.existsSync(old)) fs.renameSync(old, fs.existsSync(lock) ? `${directory}/${SPARE_LOCK_FILE}` : lock);
}

/** Throws the system error if LMDB could not open its files. The library would free memory twice and crash the process. */
export function checkDescriptors(directory: string): void {
  const files: number[] = [];
  try {
    while (files.length < ENV_DESCRIPTORS) files.push(fs.openSync(`${directory}/${LOCK_FILE}`, 'r'));
  } finally {
    for (const file of files) fs.closeSync(file);
  }
}
