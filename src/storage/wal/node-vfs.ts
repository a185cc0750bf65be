import * as fs from 'node:fs';
import { dirname, resolve } from 'node:path';
import { nodeClock } from '../../base/node-clock.ts';
import { orNull } from '../../base/or-null.ts';
import { PRIVATE_FILE, PRIVATE_DIRECTORY } from '../../base/private-files.ts';
import { remainder } from '../../base/remainder.ts';
import { replaceFile } from '../../base/replace-file.ts';
import { DIRECTORIES_ARE_SYNCED, syncDirectory } from '../../base/sync-directory.ts';
import { freeBytes } from '../../common/free-space.ts';
import { BLOCK_BYTES } from './format.ts';
import type { Done, FileReader, Vfs, VfsFile, VfsDirectory } from './vfs.ts';

/** A new segment is zeroed in chunks of this size, which is small enough not to delay the log's syncs. */
const PREALLOCATE_CHUNK_BYTES = 1024 * 1024;

/** A removed file is freed in chunks of this size. */
const FREED_CHUNK_BYTES = 4 * 1024 * 1024;

/**
 * On Linux, O_DSYNC makes a write durable before it returns, so a log write and its sync take one call and
 * one trip through the thread pool. (macOS also has the flag, but leaves such writes in the disk's cache.)
 */
const WRITES_ARE_DURABLE = process.platform === 'linux';
const LOG_FLAGS = fs.constants.O_RDWR | (WRITES_ARE_DURABLE ? fs.constants.O_DSYNC : 0);

const DIRECT_FLAG = process.platform === 'linux' ? fs.constants.O_DIRECT : 0;

/** The real file system. It throws Node.js errors with their `code` (`ENOSPC` for a full disk). */
export const nodeVfs: Vfs = {
  makeDirectory,
  list: (path) =>
    fs
      .readdirSync(path, { withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ name }) => name)
      .sort(),
  entries: (path) => fs.readdirSync(path).sort(),
  exists: (path) => fs.existsSync(path),
  open: (path, create) =>
    new LogFile(fs.openSync(path, create ? LOG_FLAGS | fs.constants.O_CREAT : LOG_FLAGS, PRIVATE_FILE)),
  createPreallocated(path, size, done) {
    checkSpace(dirname(path), size, (spaceError) => {
      if (spaceError !== null) {
        done(spaceError, null);
        return;
      }
      createZeroed(path, size, (error) => {
        if (error !== null) return done(error, null);
        fs.open(path, LOG_FLAGS, (openError, descriptor) => {
          done(openError, openError === null ? new LogFile(descriptor) : null);
        });
      });
    });
  },
  readFile: (path) => fs.readFileSync(path),
  openReader,
  replace: (path, text) => replaceFile(path, text, PRIVATE_FILE),
  rename(from, to) {
    fs.renameSync(from, to);
  },
  remove(path) {
    fs.unlinkSync(path);
  },
  removeAll: (path) => fs.rmSync(path, { recursive: true, force: true }),
  detach(path, onShrunk) {
    // This can fail, for example when the process is out of file descriptors.
    const descriptor = orNull(() => fs.openSync(path, 'r+'));
    try {
      fs.unlinkSync(path);
    } catch (error) {
      if (descriptor !== null) fs.closeSync(descriptor);
      throw error;
    }
    // The file could not be opened, so the unlink has already freed it.
    if (descriptor === null) return (done) => nodeClock.defer(done);
    const { size } = fs.fstatSync(descriptor);
    return (done, keepsContent = false) => shrink(descriptor, keepsContent ? 0 : size, done, onShrunk);
  },
  syncDirectory,
  openDirectory,
};

/**
 * Opens a file for bulk sequential writes, which become durable with the next sync. With O_DSYNC, every write
 * would durably extend the file and delay the log's syncs.
 */
export const openBulkFile = (path: string, create: boolean): VfsFile =>
  new BulkFile(
    fs.openSync(
      path,
      create ? fs.constants.O_RDWR | fs.constants.O_CREAT : fs.constants.O_RDWR,
      PRIVATE_FILE,
    ),
  );

/** Syncs the parent even if the directory exists, because its creator may have been killed before doing so. */
function makeDirectory(path: string): void {
  const first = fs.mkdirSync(path, { recursive: true, mode: PRIVATE_DIRECTORY }) ?? path;
  for (let made = resolve(path); made.length >= resolve(first).length; made = dirname(made)) {
    try {
      syncDirectory(dirname(made));
    } catch (error) {
      // The process may be allowed to create directories in the parent but not to read it.
      if (!(error instanceof Error && 'code' in error && error.code === 'EACCES')) throw error;
    }
  }
}

function openDirectory(path: string): VfsDirectory {
  const descriptor = fs.openSync(path, 'r');
  return {
    path,
    sync: (done) => (DIRECTORIES_ARE_SYNCED ? fs.fsync(descriptor, done) : nodeClock.defer(() => done(null))),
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

/** Returns the number of bytes read, which is less than requested only at the end of the file. */
function readFully(descriptor: number, bytes: Uint8Array, position: number): number {
  let done = 0;
  while (done < bytes.length) {
    const count = fs.readSync(descriptor, bytes, done, bytes.length - done, position + done);
    if (count === 0) break;
    done += count;
  }
  return done;
}

/**
 * Frees an unlinked file by truncating it in steps. On a file system that issues discards, freeing a 64 MiB
 * segment at once would block the disk for 40 ms. Whatever cannot be truncated is freed on close.
 */
function shrink(descriptor: number, size: number, done: () => void, onShrunk?: (size: number) => void): void {
  const next = size - FREED_CHUNK_BYTES;
  const end = (): void => fs.close(descriptor, () => done());
  if (next <= 0) return end();
  fs.ftruncate(descriptor, next, (error) => {
    if (error !== null) return end();
    onShrunk?.(next);
    shrink(descriptor, next, done, onShrunk);
  });
}

/** Checks the free space first, because a failed preallocation would briefly fill the disk for all other writers. */
function checkSpace(directory: string, size: number, done: Done): void {
  fs.statfs(directory, (error, space) => {
    if (error !== null) {
      done(error);
      return;
    }
    // If the free space is unknown, the preallocation itself detects a full disk.
    const free = freeBytes(space);
    const message = `ENOSPC: the disk is full in ${directory}: it has ${free} bytes left, but ${size} are needed`;
    done(free >= size ? null : Object.assign(new Error(message), { code: 'ENOSPC' }));
  });
}

/**
 * Bypasses the page cache where the file system allows that. Linux would cache each chunk as one unit, which it writes
 * only once at a time, so the log's writes could not overlap.
 */
function createZeroed(
  path: string,
  size: number,
  done: Done,
  directFlag = size % BLOCK_BYTES === 0 ? DIRECT_FLAG : 0,
): void {
  const { O_RDWR, O_CREAT, O_TRUNC } = fs.constants;
  const end: Done = (error) => {
    const isFinal = error === null || directFlag === 0 || ('code' in error && error.code === 'ENOSPC');
    if (isFinal) done(error);
    else createZeroed(path, size, done, 0);
  };
  fs.open(path, O_RDWR | O_CREAT | O_TRUNC | directFlag, PRIVATE_FILE, (error, descriptor) => {
    if (error !== null) return end(error);
    const file = new NodeFile(descriptor);
    preallocate(file, size, (fillError) => {
      file.close();
      end(fillError);
    });
  });
}

/** A direct write needs aligned memory. V8 maps whole pages for a resizable buffer, and reading them takes no memory. */
let alignedZeroes: Uint8Array | undefined;

/**
 * Preallocates by writing zeroes. Node.js has no fallocate, and the first sync of an allocated but unwritten
 * block would update the file's metadata anyway. Each chunk is synced separately, because one large sync
 * would delay the log's syncs.
 */
function preallocate(file: NodeFile, size: number, done: Done): void {
  const zeroes = (alignedZeroes ??= new Uint8Array(
    new ArrayBuffer(PREALLOCATE_CHUNK_BYTES, { maxByteLength: PREALLOCATE_CHUNK_BYTES }),
  ));
  const next = (position: number): void => {
    if (position === size) {
      file.syncAll(done);
      return;
    }
    const chunk = zeroes.subarray(0, Math.min(zeroes.length, size - position));
    file.write([chunk], position, (writeError) => {
      if (writeError !== null) {
        done(writeError);
        return;
      }
      file.sync((syncError) => {
        if (syncError === null) next(position + chunk.length);
        else done(syncError);
      });
    });
  };
  next(0);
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
      else if (written === 0) done(new Error('the write system call wrote 0 bytes'));
      else this.write(rest, position + written, done);
    });
  }

  sync(done: Done): void {
    fs.fdatasync(this.#descriptor, done);
  }

  truncate(size: number, done: Done): void {
    const step = (from: number): void => {
      if (from <= size) return fs.fdatasync(this.#descriptor, done);
      const next = Math.max(size, from - FREED_CHUNK_BYTES);
      fs.ftruncate(this.#descriptor, next, (error) => (error === null ? step(next) : done(error)));
    };
    fs.fstat(this.#descriptor, (error, stats) => (error === null ? step(stats.size) : done(error)));
  }

  /** Syncs the metadata too, as a new file requires. */
  syncAll(done: Done): void {
    fs.fsync(this.#descriptor, done);
  }

  writeSync(buffers: readonly Uint8Array[], position: number): void {
    let rest: readonly Uint8Array[] = buffers;
    for (let at = position; rest.length > 0;) {
      const written = fs.writevSync(this.#descriptor, rest, at);
      if (written === 0) throw new Error('the write system call wrote 0 bytes');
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

/** A file whose owner knows its size, so that a read takes one system call. */
class BulkFile extends NodeFile {
  readonly #descriptor: number;

  constructor(descriptor: number) {
    super(descriptor);
    this.#descriptor = descriptor;
  }

  override read(position: number, length: number, scratch?: Buffer): Uint8Array {
    const bytes = scratch?.subarray(0, Math.max(0, length)) ?? Buffer.allocUnsafe(Math.max(0, length));
    const count = readFully(this.#descriptor, bytes, position);
    return count === bytes.length ? bytes : bytes.subarray(0, count);
  }
}

/** A file that was opened with `LOG_FLAGS`. */
class LogFile extends NodeFile {
  readonly blockBytes = BLOCK_BYTES;

  override sync(done: Done): void {
    if (WRITES_ARE_DURABLE) nodeClock.defer(() => done(null));
    else super.sync(done);
  }
}
