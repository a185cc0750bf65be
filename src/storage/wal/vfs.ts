/**
 * The minimal file system interface for kvraft's own files: Node.js in production, and a fault-injecting one
 * in the simulator. Startup operations are synchronous. Operations that run while requests are served take a
 * callback, which is never called synchronously. There are no promises, because the simulator controls the
 * order of callbacks.
 */
export type Done = (error: Error | null) => void;

export interface VfsFile {
  /** If present, a write that covers only part of a block of this size first reads that block, unless it is cached. */
  readonly blockBytes?: number;
  /** The size of the file in bytes, including preallocated space. */
  size(): number;
  /** Reads up to `length` bytes; shorter at the end of the file. The result can be a view of `scratch`, which must be large enough. */
  read(position: number, length: number, scratch?: Buffer): Uint8Array;
  /**
   * Writes the buffers consecutively, starting at byte `position`. A short write is continued or reported as an error.
   */
  write(buffers: readonly Uint8Array[], position: number, done: Done): void;
  /** fdatasync: if it succeeds, all writes that completed before the call are durable. */
  sync(done: Done): void;
  /** Shortens the file durably. Its blocks are freed gradually, because that can be slow. */
  truncate(size: number, done: Done): void;
  /** Blocking versions of `write` and `sync`, for startup and identity files. They throw on error. */
  writeSync(buffers: readonly Uint8Array[], position: number): void;
  syncSync(): void;
  truncateSync(size: number): void;
  close(): void;
}

/** A read-only file with blocking reads. */
export interface FileReader {
  size(): number;
  /** Fills `bytes` from `position`. Returns the number of bytes read, which is smaller only at the end of the file. */
  read(bytes: Uint8Array, position: number): number;
  close(): void;
}

/** A directory that is kept open, so that it can be synced even when the process is out of file descriptors. */
export interface VfsDirectory {
  readonly path: string;
  /** Makes creations, renames and removals in the directory durable. */
  sync(done: Done): void;
  close(): void;
}

export interface Vfs {
  /** Durably creates the directory and any missing parents. */
  makeDirectory(path: string): void;
  /** Returns the sorted names of the files in the directory. */
  list(path: string): string[];
  /** Like `list`, but also returns the names of subdirectories. */
  entries(path: string): string[];
  exists(path: string): boolean;
  /** Opens a file for reading and writing. A missing file is created if `create` is set, and throws otherwise. */
  open(path: string, create: boolean): VfsFile;
  /** Creates and syncs a file of exactly `size` zero bytes with its blocks allocated. A full disk fails with ENOSPC. */
  createPreallocated(
    path: string,
    size: number,
    done: (error: Error | null, file: VfsFile | null) => void,
  ): void;
  readFile(path: string): Uint8Array;
  /** Opens a large file for partial reads. */
  openReader(path: string): FileReader;
  /** Creates or replaces a small private file durably and in one step. */
  replace(path: string, text: string): void;
  /** Moves a file or a directory, and replaces a file at `to` atomically; durable only after `syncDirectory`. */
  rename(from: string, to: string): void;
  remove(path: string): void;
  /** Removes a file or a whole directory, if it exists. A crash can leave any part of it. */
  removeAll(path: string): void;
  /**
   * Unlinks a large file. The returned function frees its blocks gradually, because that can be slow, and
   * calls back when done. If the unlink could not be made durable, the name may reappear after a crash; pass
   * `keepsContent` to only close the file. `onShrunk` receives the remaining size after each step but the last.
   */
  detach(path: string, onShrunk?: (size: number) => void): (done: () => void, keepsContent?: boolean) => void;
  /** Makes creations, renames and removals in the directory durable. */
  syncDirectory(path: string): void;
  /** Opens a directory for non-blocking syncs while requests are served. */
  openDirectory(path: string): VfsDirectory;
}

export const readTextOn = (vfs: Vfs, path: string): string => Buffer.from(vfs.readFile(path)).toString();

/** Replaces a small file, so that a crash leaves either its old or its new text. Blocks. Durable only after `syncDirectory`. */
export function replaceFileOn(vfs: Vfs, path: string, text: string): void {
  const file = vfs.open(`${path}.new`, true);
  try {
    file.truncateSync(0);
    file.writeSync([Buffer.from(text, 'utf8')], 0);
    file.syncSync();
  } finally {
    file.close();
  }
  vfs.rename(`${path}.new`, path);
}
