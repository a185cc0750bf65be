import * as fs from 'node:fs';
import { dirname, resolve } from 'node:path';
import { nodeClock } from '../base/node-clock.ts';
import { PRIVATE_FILE, PRIVATE_DIRECTORY } from '../base/private-files.ts';
import { freeBytes } from './free-space.ts';
import type { Done, FileReader, Vfs, VfsFile, VfsFolder } from './vfs.ts';

/** How much of a new segment is written at a time: little enough that syncs of the log hardly wait for it. */
const PREALLOCATE_PIECE_BYTES = 1024 * 1024;

/** How much of a file is given back to the disk at a time. */
const FREED_PIECE_BYTES = 4 * 1024 * 1024;

/**
 * Linux can make a write durable before it says that it is done: then the log's write and its sync are one call, and one trip
 * through the thread pool. (macOS has the flag, too, but leaves such writes in the disk's own cache.)
 */
const WRITES_ARE_DURABLE = process.platform === 'linux';
const LOG_FLAGS = fs.constants.O_RDWR | (WRITES_ARE_DURABLE ? fs.constants.O_DSYNC : 0);

/** The machine's file system. Errors are Node's own, with their `code` (`ENOSPC` where the disk is full). */
export const nodeVfs: Vfs = {
  makeFolder,
  list: (path) =>
    fs
      .readdirSync(path, { withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ name }) => name)
      .sort(),
  exists: (path) => fs.existsSync(path),
  open: (path, create) =>
    new LogFile(fs.openSync(path, create ? LOG_FLAGS | fs.constants.O_CREAT : LOG_FLAGS, PRIVATE_FILE)),
  createPreallocated(path, size, done) {
    checkSpace(dirname(path), size, (spaceError) => {
      if (spaceError !== null) {
        done(spaceError, null);
        return;
      }
      fs.open(path, 'w+', PRIVATE_FILE, (error, descriptor) => {
        if (error !== null) {
          done(error, null);
          return;
        }
        const file = new NodeFile(descriptor);
        preallocate(file, size, (fillError) => {
          file.close();
          if (fillError !== null) {
            done(fillError, null);
            return;
          }
          fs.open(path, LOG_FLAGS, (openError, logDescriptor) => {
            done(openError, openError === null ? new LogFile(logDescriptor) : null);
          });
        });
      });
    });
  },
  readFile: (path) => fs.readFileSync(path),
  openReader,
  rename(from, to) {
    fs.renameSync(from, to);
  },
  remove(path) {
    fs.unlinkSync(path);
  },
  detach(path) {
    const descriptor = openIfPossible(path);
    try {
      fs.unlinkSync(path);
    } catch (error) {
      if (descriptor !== null) fs.closeSync(descriptor);
      throw error;
    }
    // What is not open any more was freed with its name.
    if (descriptor === null) return (done) => nodeClock.defer(done);
    const { size } = fs.fstatSync(descriptor);
    return (done, keepsContent = false) => shrink(descriptor, keepsContent ? 0 : size, done);
  },
  syncFolder,
  openFolder,
};

/**
 * For much that is written one after the other: it is durable with the next sync. Each write by itself would have the file grow durably, which
 * keeps the disk from the log's own syncs.
 */
export const openBulkFile = (path: string, create: boolean): VfsFile =>
  new NodeFile(
    fs.openSync(
      path,
      create ? fs.constants.O_RDWR | fs.constants.O_CREAT : fs.constants.O_RDWR,
      PRIVATE_FILE,
    ),
  );

/** Syncs the folder above it even if it was there: whoever made it may have been killed before he did. */
function makeFolder(path: string): void {
  const first = fs.mkdirSync(path, { recursive: true, mode: PRIVATE_DIRECTORY }) ?? path;
  for (let made = resolve(path); made.length >= resolve(first).length; made = dirname(made)) {
    try {
      syncFolder(dirname(made));
    } catch (error) {
      // One may have the right to make folders there, but not to read what there is.
      if (!(error instanceof Error && 'code' in error && error.code === 'EACCES')) throw error;
    }
  }
}

/** What was made or renamed in a folder is durable then. Windows cannot sync folders, and its file system need not. */
const FOLDERS_ARE_SYNCED = process.platform !== 'win32';

function syncFolder(path: string): void {
  if (!FOLDERS_ARE_SYNCED) return;
  const descriptor = fs.openSync(path, 'r');
  try {
    fs.fsyncSync(descriptor);
  } finally {
    fs.closeSync(descriptor);
  }
}

function openFolder(path: string): VfsFolder {
  const descriptor = fs.openSync(path, 'r');
  return {
    path,
    sync: (done) => (FOLDERS_ARE_SYNCED ? fs.fsync(descriptor, done) : nodeClock.defer(() => done(null))),
    close: () => fs.closeSync(descriptor),
  };
}

function openReader(path: string): FileReader {
  const descriptor = fs.openSync(path, 'r');
  return {
    size: () => fs.fstatSync(descriptor).size,
    read: (bytes, position) => readFully(descriptor, bytes, position),
    close: () => fs.closeSync(descriptor),
  };
}

/** Returns how many bytes there were: fewer than asked for only at the end of the file. */
function readFully(descriptor: number, bytes: Uint8Array, position: number): number {
  let done = 0;
  while (done < bytes.length) {
    const count = fs.readSync(descriptor, bytes, done, bytes.length - done, position + done);
    if (count === 0) break;
    done += count;
  }
  return done;
}

/** Null where the process has no descriptor left for it, for one. */
function openIfPossible(path: string): number | null {
  try {
    return fs.openSync(path, 'r+');
  } catch {
    return null;
  }
}

/**
 * Frees a file that has no name any more, from its end on. Where a file system tells the disk what is free, all 64 MiB of a segment
 * at once would keep it from everything else for 40 ms. What cannot be freed now is when the file is closed.
 */
function shrink(descriptor: number, size: number, done: () => void): void {
  const next = size - FREED_PIECE_BYTES;
  const end = (): void => fs.close(descriptor, () => done());
  if (next <= 0) end();
  else fs.ftruncate(descriptor, next, (error) => (error === null ? shrink(descriptor, next, done) : end()));
}

/** Asks first: an attempt that fills the disk to its end would take the last of it from everybody else. */
function checkSpace(folder: string, size: number, done: Done): void {
  fs.statfs(folder, (error, space) => {
    if (error !== null) {
      done(error);
      return;
    }
    // Where the file system does not tell, the attempt does.
    const free = freeBytes(folder, space);
    const message = `ENOSPC: the disk is full: ${folder} has ${free} bytes left, and ${size} are to be reserved`;
    done(free >= size ? null : Object.assign(new Error(message), { code: 'ENOSPC' }));
  });
}

/**
 * Node has no fallocate, and blocks that are allocated but were never written cost every first sync a change of
 * the file's metadata: so zeroes are written. Each piece is synced by itself, because one sync of the whole would
 * keep the disk from the log's own syncs for as long.
 */
function preallocate(file: NodeFile, size: number, done: Done): void {
  const zeroes = Buffer.alloc(Math.min(size, PREALLOCATE_PIECE_BYTES));
  const next = (position: number): void => {
    if (position === size) {
      file.syncAll(done);
      return;
    }
    const piece = zeroes.subarray(0, Math.min(zeroes.length, size - position));
    file.write([piece], position, (writeError) => {
      if (writeError !== null) {
        done(writeError);
        return;
      }
      file.sync((syncError) => {
        if (syncError === null) next(position + piece.length);
        else done(syncError);
      });
    });
  };
  next(0);
}

/** What is left to write after `written` bytes of `buffers`. */
export function remainder(buffers: readonly Uint8Array[], written: number): Uint8Array[] {
  let skip = written;
  const rest: Uint8Array[] = [];
  for (const buffer of buffers) {
    if (skip < buffer.length) rest.push(skip === 0 ? buffer : buffer.subarray(skip));
    skip = Math.max(0, skip - buffer.length);
  }
  return rest;
}

/** A file that is written and synced in the thread pool. */
class NodeFile implements VfsFile {
  readonly #descriptor: number;

  constructor(descriptor: number) {
    this.#descriptor = descriptor;
  }

  size(): number {
    return fs.fstatSync(this.#descriptor).size;
  }

  read(position: number, length: number): Uint8Array {
    const bytes = Buffer.alloc(Math.max(0, Math.min(length, this.size() - position)));
    return bytes.subarray(0, readFully(this.#descriptor, bytes, position));
  }

  write(buffers: readonly Uint8Array[], position: number, done: Done): void {
    fs.writev(this.#descriptor, buffers, position, (error, written) => {
      if (error !== null) {
        done(error);
        return;
      }
      const rest = remainder(buffers, written);
      if (rest.length === 0) done(null);
      else if (written === 0) done(new Error('the system wrote nothing'));
      else this.write(rest, position + written, done);
    });
  }

  sync(done: Done): void {
    fs.fdatasync(this.#descriptor, done);
  }

  /** With the file's metadata: for a new file. */
  syncAll(done: Done): void {
    fs.fsync(this.#descriptor, done);
  }

  writeSync(buffers: readonly Uint8Array[], position: number): void {
    let rest: readonly Uint8Array[] = buffers;
    for (let at = position; rest.length > 0;) {
      const written = fs.writevSync(this.#descriptor, rest, at);
      if (written === 0) throw new Error('the system wrote nothing');
      rest = remainder(rest, written);
      at += written;
    }
  }

  syncSync(): void {
    fs.fdatasyncSync(this.#descriptor);
  }

  truncateSync(size: number): void {
    fs.ftruncateSync(this.#descriptor, size);
  }

  close(): void {
    fs.closeSync(this.#descriptor);
  }
}

/** A file that was opened with `LOG_FLAGS`. */
class LogFile extends NodeFile {
  override sync(done: Done): void {
    if (WRITES_ARE_DURABLE) nodeClock.defer(() => done(null));
    else super.sync(done);
  }
}
