/**
 * The narrow view of a file system that kvraft's own files are written through: Node's in production, a faulty
 * one in the simulator. What runs at start-up is synchronous; what runs while requests are served takes a
 * callback, which is never called inside the call. No promises: the simulator steps through callbacks in an
 * order of its own.
 */
export type Done = (error: Error | null) => void;

export interface VfsFile {
  /** Bytes in the file, preallocated ones included. */
  size(): number;
  /** Reads up to `length` bytes; shorter at the end of the file. */
  read(position: number, length: number): Uint8Array;
  /** Writes all buffers one after the other from `position` (bytes). Partial writes are finished or fail. */
  write(buffers: readonly Uint8Array[], position: number, done: Done): void;
  /** fdatasync: all writes that were done before it are durable when it calls back without an error. */
  sync(done: Done): void;
  /** The same two, blocking, for start-up and identity files. Throw on error. */
  writeSync(buffers: readonly Uint8Array[], position: number): void;
  syncSync(): void;
  truncateSync(size: number): void;
  close(): void;
}

/** A file that is only read, blocking. */
export interface FileReader {
  size(): number;
  /** Fills `bytes` with what stands from `position` on. Returns how many there were: fewer only at the end of the file. */
  read(bytes: Uint8Array, position: number): number;
  close(): void;
}

/** A folder that is kept open: to sync it needs nothing that the system may have run out of. */
export interface VfsFolder {
  readonly path: string;
  /** Makes creations, renames and removals in it durable. */
  sync(done: Done): void;
  close(): void;
}

export interface Vfs {
  /** Creates the folder and those above it where missing, durably. */
  makeFolder(path: string): void;
  /** Names of the files in the folder, sorted. */
  list(path: string): string[];
  exists(path: string): boolean;
  /** Opens for reading and writing; `create` makes it when absent, else absence throws. */
  open(path: string, create: boolean): VfsFile;
  /** Creates a file of exactly `size` zero bytes with its blocks reserved, synced; ENOSPC comes back as an error. */
  createPreallocated(
    path: string,
    size: number,
    done: (error: Error | null, file: VfsFile | null) => void,
  ): void;
  readFile(path: string): Uint8Array;
  /** For a large file of which not all is wanted. */
  openReader(path: string): FileReader;
  /** Replaces `to` atomically; durable only after `syncFolder`. */
  rename(from: string, to: string): void;
  remove(path: string): void;
  /**
   * Takes a large file its name. What comes back frees its blocks, by and by, as that may take a disk long, and calls back when
   * they are free. If the removal could not be made durable, the name may return after a crash: `keepsContent` then only closes the file.
   */
  detach(path: string): (done: () => void, keepsContent?: boolean) => void;
  /** Makes creations, renames and removals in the folder durable. */
  syncFolder(path: string): void;
  /** For syncs without blocking, while requests are served. */
  openFolder(path: string): VfsFolder;
}
