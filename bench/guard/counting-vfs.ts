import type { Vfs, VfsFile } from '#dist/storage/wal/vfs.js';

/** The system calls that a log makes while serving requests. */
export interface LogWork {
  /** Calls of writev. */
  writes: number;
  writtenBytes: number;
  /** Calls of fdatasync. */
  syncs: number;
}

/** Wraps a file system and counts the I/O on files below `folder`. */
export function countingVfs(vfs: Vfs, folder: string, work: LogWork): Vfs {
  const counted = (path: string, file: VfsFile): VfsFile =>
    path.startsWith(`${folder}/`) ? countingFile(file, work) : file;
  return {
    ...vfs,
    open: (path, create) => counted(path, vfs.open(path, create)),
    createPreallocated: (path, size, done) =>
      vfs.createPreallocated(path, size, (error, file) =>
        done(error, file === null ? null : counted(path, file)),
      ),
  };
}

function countingFile(file: VfsFile, work: LogWork): VfsFile {
  const countWrite = (buffers: readonly Uint8Array[]): void => {
    work.writes++;
    for (const { length } of buffers) work.writtenBytes += length;
  };
  return {
    size: () => file.size(),
    read: (position, length) => file.read(position, length),
    write(buffers, position, done) {
      countWrite(buffers);
      file.write(buffers, position, done);
    },
    sync(done) {
      work.syncs++;
      file.sync(done);
    },
    writeSync(buffers, position) {
      countWrite(buffers);
      file.writeSync(buffers, position);
    },
    syncSync() {
      work.syncs++;
      file.syncSync();
    },
    truncate: (size, done) => file.truncate(size, done),
    truncateSync: (size) => file.truncateSync(size),
    close: () => file.close(),
  };
}
