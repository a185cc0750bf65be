import { dirname } from 'node:path';
import { crc32 } from 'node:zlib';
import { assert } from '../../base/assert.ts';
import { damageOfRead, type Scrub } from '../../common/damage.ts';
import { KvraftError } from '../../common/errors.ts';
import { InFlight } from '../../base/in-flight.ts';
import {
  FILES,
  FILE_CHUNK_BYTES,
  chunkKey,
  type FileSums,
  type StateFile,
  type StateFiles,
} from '../../common/state-files.ts';
import { nodeVfs, openBulkFile } from '../wal/node-vfs.ts';
import type { FileReader, Vfs, VfsFile, VfsDirectory } from '../wal/vfs.ts';
import type { BackendFiles, Done } from './backend.ts';
import { freeIn } from './lmdb-failures.ts';
import type { DiskPrefetcher } from './prefetch/disk-prefetcher.ts';
import type { RangeOptions, StateKey } from './store.ts';

/** Sync after this many bytes. A larger sync would delay the log's syncs: 16 MiB takes 50 ms or more. */
const SYNC_BYTES = 1024 * 1024;

const DIRECTORY = 'files';

/** Returns the files of the state whose environment is in this directory. */
export const filesIn = (directory: string): VfsFiles => new VfsFiles(nodeVfs, `${directory}/${DIRECTORY}`);

/** Like `filesIn`, but read-only. */
export function readOnlyFiles(directory: string, refuse: () => never): StateFiles & { close(): void } {
  const path = `${directory}/${DIRECTORY}`;
  const readers: FileReader[] = [];
  return {
    names: () => (nodeVfs.exists(path) ? nodeVfs.list(path) : []),
    open(name, bytes) {
      if (!nodeVfs.exists(`${path}/${name}`)) return null;
      const reader = nodeVfs.openReader(`${path}/${name}`);
      readers.push(reader);
      const read = (offset: number, length: number): Uint8Array => {
        const target = Buffer.allocUnsafe(Math.max(0, Math.min(length, bytes - offset)));
        return target.subarray(0, reader.read(target, offset));
      };
      return reader.size() < bytes ? null : { bytes, read, append: refuse };
    },
    remove: refuse,
    close() {
      for (const reader of readers.splice(0)) reader.close();
    },
  };
}

/** Scans a state in key order, with the chunks of its files merged in as entries. */
export function* withFiles(
  { start, end }: Pick<RangeOptions, 'start' | 'end'>,
  range: (part: Pick<RangeOptions, 'start' | 'end'>) => Iterable<[StateKey, Uint8Array]>,
  files: HeldFiles,
): Generator<[StateKey, Uint8Array], undefined> {
  const next = String.fromCharCode(FILES.charCodeAt(0) + 1);
  yield* range({ start, end: end < FILES ? end : FILES });
  if (start <= FILES && end >= next) yield* files.entries();
  yield* range({ start: start > next ? start : next, end });
  return undefined;
}

/** The files of a state at one point in time, for sending to another server. */
export interface HeldFiles {
  /** All file chunks, in the layout of `EntryFiles`. Throws `STORE_DAMAGED`. */
  entries(): Generator<[StateKey, Uint8Array], undefined>;
  /** Like `StateFile.read`. A missing file reads as empty. */
  read(name: string, offset: number, length: number): Uint8Array;
  /** Lets removed files be deleted. Idempotent. */
  release(): void;
}

/**
 * Stores the files of a state in a directory. Data is written as it arrives and synced periodically, so that
 * a checkpoint has little to wait for.
 */
export class VfsFiles implements BackendFiles {
  readonly #vfs: Vfs;
  readonly #path: string;
  #directory: VfsDirectory | null = null;
  readonly #files = new Map<string, WrittenFile>();
  /** Removed files that a snapshot may still be reading. */
  readonly #removed = new Map<string, WrittenFile | undefined>();
  /** The files of each hold. A hold keeps no later file, or a slow reader would let the disk fill up. */
  readonly #holds = new Set<ReadonlyMap<string, WrittenFile>>();
  /** The files that were created after the last durable write of the state. */
  readonly #created = new Set<string>();
  /** True if the directory has new entries that are not durable yet. */
  #hasNewNames = false;
  /** The directory is missing, or its creation is not known to be durable. */
  #lacksDirectory = false;
  #isClosed = false;
  readonly #operations = new InFlight();
  /** Bytes in memory that are waiting to be written. */
  waitingBytes = 0;
  /**
   * While this much is waiting to be written, appends block. The queue only advances between turns of the event loop, and one log entry
   * can append gigabytes.
   */
  waitingBytesMax = 64 * 1024 * 1024;
  /** The remaining size of the removed files whose blocks are being freed. */
  #freeingBytes = 0;
  /** The free space that they lead to. The disk shows a freed block before its callback runs, so adding them can count it twice. */
  #freedBytesMax = Infinity;
  reportDamage: (error: Error) => void = () => undefined;
  prefetcher: DiskPrefetcher | null = null;

  constructor(vfs: Vfs, path: string) {
    this.#vfs = vfs;
    this.#path = path;
  }

  /** The total size of the open files. */
  get bytes(): number {
    let sum = 0;
    for (const file of this.#files.values()) sum += file.bytes;
    return sum;
  }

  get pinnedBytes(): number {
    let sum = 0;
    for (const file of this.#removed.values()) sum += file?.bytes ?? 0;
    return sum;
  }

  isNew(name: string): boolean {
    return this.#created.has(name);
  }

  /** Notes a durable write of the state, which can refer to any current file. */
  noteWrite(): void {
    this.#created.clear();
  }

  names(): string[] {
    if (!this.#vfs.exists(this.#path)) return [];
    return this.#vfs.list(this.#path).filter((name) => !this.#removed.has(name));
  }

  open(name: string, bytes: number, sums?: () => FileSums): StateFile | null {
    const path = `${this.#path}/${name}`;
    this.#files.get(name)?.close();
    this.#files.delete(name);
    const file = bytes === 0 ? () => this.#create(path) : this.#openExisting(path, bytes);
    if (file === null) return null;
    const opened = new WrittenFile(this, this.#operations, path, file, bytes);
    opened.sums = sums;
    if (bytes === 0) this.#created.add(name);
    this.#files.set(name, opened);
    return opened;
  }

  remove(name: string): void {
    this.#removed.set(name, this.#files.get(name));
    this.#files.delete(name);
    this.#free();
  }

  freeBytes(): number {
    return this.#freeAfterRemovals() - this.waitingBytes;
  }

  #freeAfterRemovals(): number {
    try {
      // The directory itself does not exist until the first file is written.
      const bytes = freeIn(dirname(this.#path));
      return Math.max(bytes, Math.min(bytes + this.#freeingBytes, this.#freedBytesMax));
    } catch {
      // The space is unknown, so only a failed write can show that the disk is full.
      return Infinity;
    }
  }

  /**
   * Calls back when everything appended so far is durable, or cannot be written now; the next call then retries. Does not call back
   * after `close`.
   */
  settle(done: Done): void {
    const files = [...this.#files.values()];
    let left = files.length;
    let failure: Error | null = null;
    if (left === 0) return this.#syncNames(done);
    for (const file of files) {
      file.settle((error) => {
        failure ??= error;
        if (--left > 0 || this.#isClosed) return;
        if (failure === null) this.#syncNames(done);
        else done(failure);
      });
    }
  }

  /** Keeps the current files readable until the hold is released. */
  hold(): HeldFiles {
    const files = new Map(this.#files);
    this.#holds.add(files);
    const sizes = [...files].map(([name, { bytes, sums }]) => ({ name, bytes, sums: sums?.() }));
    sizes.sort((a, b) => (a.name < b.name ? -1 : 1));
    const read: HeldFiles['read'] = (name, offset, length) => {
      assert(this.#holds.has(files), 'files are read only while they are held');
      return files.get(name)?.readInBackground(offset, length) ?? new Uint8Array(0);
    };
    return {
      read,
      *entries() {
        for (const { name, bytes, sums } of sizes) {
          let index = 0;
          for (const chunk of verifiedChunks(name, bytes, sums, (at, length) => read(name, at, length)))
            yield [chunkKey(name, index++), chunk];
        }
        return undefined;
      },
      release: () => {
        if (this.#holds.delete(files)) this.#free();
      },
    };
  }

  /** Verifies the current files. It holds none of them, so it does not delay freeing their space. */
  *scrub(): Scrub {
    for (const name of Array.from(this.#files.keys())) {
      const file = this.#files.get(name);
      if (file === undefined) continue;
      // An open descriptor still reads a deleted file, but the next start would not find it.
      if (file.isCreated && !this.#vfs.exists(`${this.#path}/${name}`)) throw damaged(name, 'is missing');
      for (const chunk of verifiedChunks(name, file.bytes, file.sums?.(), (...range) =>
        file.readInBackground(...range),
      )) {
        yield chunk.length;
        if (this.#files.get(name) !== file) break;
      }
    }
  }

  /** Drops pending writes. Calls back, possibly inside this call, when nothing uses the directory any more. Idempotent. */
  close(closed: () => void): void {
    this.#isClosed = true;
    for (const file of [...this.#files.values(), ...this.#removed.values()]) file?.close();
    this.#files.clear();
    this.#operations.whenIdle(() => {
      this.#directory?.close();
      this.#directory = null;
      closed();
    });
  }

  #create(path: string): VfsFile {
    this.#lacksDirectory ||= !this.#vfs.exists(this.#path);
    if (this.#lacksDirectory) this.#vfs.makeDirectory(this.#path);
    this.#lacksDirectory = false;
    this.#hasNewNames = true;
    return truncated(openBulkFile(path, true), 0);
  }

  #openExisting(path: string, bytes: number): VfsFile | null {
    if (!this.#vfs.exists(path)) return null;
    const file = openBulkFile(path, false);
    if (file.size() >= bytes) return truncated(file, bytes);
    file.close();
    return null;
  }

  /** Syncs the directory in the thread pool, through a handle that stays open. */
  #syncNames(done: Done): void {
    if (!this.#hasNewNames) return done(null);
    try {
      this.#directory ??= this.#vfs.openDirectory(this.#path);
    } catch (error) {
      return done(error as Error);
    }
    this.#hasNewNames = false;
    this.#operations.start();
    this.#directory.sync((error) => {
      if (error !== null) this.#hasNewNames = true;
      if (!this.#isClosed) done(error);
      this.#operations.finish();
    });
  }

  #free(): void {
    for (const [name, file] of this.#removed) {
      if ([...this.#holds].some((held) => held.has(name))) continue;
      this.#removed.delete(name);
      file?.close();
      let remainingBytes = 0;
      const setRemaining = (bytes: number): void => {
        this.#freeingBytes += bytes - remainingBytes;
        remainingBytes = bytes;
      };
      this.#freedBytesMax = this.#freeAfterRemovals() + (file?.bytes ?? 0);
      try {
        const free = this.#vfs.detach(`${this.#path}/${name}`, setRemaining);
        this.#operations.start();
        setRemaining(file?.bytes ?? 0);
        free(() => {
          setRemaining(0);
          this.#operations.finish();
        });
      } catch {
        // Ignore the error: the file is either gone, or `names` lists it again and its owner removes it at the next
        // start.
      }
    }
  }
}

/** Reads the first `bytes` of a file. Throws `STORE_DAMAGED` instead of returning the last chunk of a damaged block. */
function* verifiedChunks(
  name: string,
  bytes: number,
  expected: FileSums | undefined,
  read: StateFile['read'],
): Generator<Uint8Array, void> {
  const blockBytes = expected?.blockBytes ?? Infinity;
  for (let block = 0, start = 0; start < bytes; block++, start += blockBytes) {
    const end = Math.min(start + blockBytes, bytes);
    let sum = 0;
    for (let offset = start; offset < end; offset += FILE_CHUNK_BYTES) {
      const chunk = read(offset, Math.min(FILE_CHUNK_BYTES, end - offset));
      sum = crc32(chunk, sum);
      if (expected !== undefined && offset + FILE_CHUNK_BYTES >= end && sum !== expected.sums[block])
        throw damaged(name, `is damaged from byte ${start} to ${end}`);
      yield chunk;
    }
  }
}

const damaged = (name: string, problem: string): KvraftError =>
  new KvraftError('STORE_DAMAGED', `state file ${name} ${problem}: rebuild this server from the others`);

/** Closes the file if it cannot be truncated. */
function truncated(file: VfsFile, bytes: number): VfsFile {
  try {
    if (file.size() > bytes) file.truncateSync(bytes);
    return file;
  } catch (error) {
    file.close();
    throw error;
  }
}

interface Write {
  readonly bytes: Uint8Array;
  readonly offset: number;
  readonly written: () => void;
}

class WrittenFile implements StateFile {
  readonly #all: Pick<VfsFiles, 'waitingBytes' | 'waitingBytesMax' | 'prefetcher'>;
  readonly #operations: InFlight;
  readonly #path: string;
  /**
   * The open file, or a function that creates it if it does not exist yet. Like a failed write, a failed creation is
   * retried.
   */
  #file: VfsFile | (() => VfsFile);
  bytes: number;
  /** See `StateFiles.open`. */
  sums: (() => FileSums) | undefined;
  /** Pending writes in order. The first one is in progress. The bytes between them have been written. */
  readonly #writes: Write[] = [];
  #isWriting = false;
  #isClosed = false;
  #unsyncedBytes = 0;
  /** A sync error is permanent, because the kernel may drop the unwritten pages and report success on the next sync. */
  #syncError: Error | null = null;
  #settling: Done[] = [];

  constructor(
    all: Pick<VfsFiles, 'waitingBytes' | 'waitingBytesMax' | 'prefetcher'>,
    operations: InFlight,
    path: string,
    file: VfsFile | (() => VfsFile),
    bytes: number,
  ) {
    this.#all = all;
    this.#operations = operations;
    this.#path = path;
    this.#file = file;
    this.bytes = bytes;
    this.#write();
  }

  get isCreated(): boolean {
    return typeof this.#file !== 'function';
  }

  append(bytes: Uint8Array, written = (): void => undefined): void {
    const offset = this.bytes;
    this.bytes += bytes.length;
    if (this.#all.waitingBytes >= this.#all.waitingBytesMax && this.#writeNow(bytes, offset)) written();
    else {
      this.#writes.push({ bytes, offset, written });
      if (!this.#isClosed) this.#all.waitingBytes += bytes.length;
    }
    this.#write();
  }

  read(offset: number, length: number, scratch?: Buffer): Uint8Array {
    const { prefetcher } = this.#all;
    if (prefetcher === null) return this.readInBackground(offset, length, scratch);
    const startMs = prefetcher.beforeRead(this.#path, offset, length);
    const bytes = this.readInBackground(offset, length, scratch);
    prefetcher.afterRead(startMs, length);
    return bytes;
  }

  expect(offset: number, length: number): void {
    this.#all.prefetcher?.expectRead(this.#path, offset, length);
  }

  /** Like `read`, for scrubs and snapshots. They read data that no client needs, so their waits must not start prefetching. */
  readInBackground(offset: number, length: number, scratch?: Buffer): Uint8Array {
    const end = Math.min(offset + length, this.bytes);
    const [first] = this.#writes;
    if (first === undefined || end <= first.offset) return this.#readWritten(offset, end - offset, scratch);
    const waiting = this.#writes.filter(
      ({ bytes, offset: start }) => start < end && start + bytes.length > offset,
    );
    if (waiting.length === 0) return this.#readWritten(offset, Math.max(0, end - offset));
    // Always copy, because the writer reuses its buffer once it is written.
    const target = Buffer.allocUnsafe(end - offset);
    let at = offset;
    for (const { bytes, offset: start } of waiting) {
      if (at < start) target.set(this.#readWritten(at, start - at), at - offset);
      at = Math.max(at, start);
      target.set(bytes.subarray(at - start, end - start), at - offset);
      at = start + bytes.length;
    }
    if (at < end) target.set(this.#readWritten(at, end - at), at - offset);
    return target;
  }

  settle(done: Done): void {
    if (this.#syncError !== null) return done(this.#syncError);
    const isDurable =
      typeof this.#file !== 'function' && this.#writes.length === 0 && this.#unsyncedBytes === 0;
    if (isDurable || this.#isClosed) return done(null);
    this.#settling.push(done);
    this.#write();
  }

  /** Closes the file and drops pending writes. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const { bytes } of this.#writes) this.#all.waitingBytes -= bytes.length;
    if (!this.#isWriting) this.#end();
  }

  #readWritten(offset: number, length: number, scratch?: Buffer): Uint8Array {
    try {
      return typeof this.#file === 'function' ? new Uint8Array(0) : this.#file.read(offset, length, scratch);
    } catch (error) {
      throw damageOfRead(error) ?? error;
    }
  }

  /** Returns false if the write fails. It then has to wait in the queue, which reports the error and retries. */
  #writeNow(bytes: Uint8Array, offset: number): boolean {
    if (typeof this.#file === 'function' || this.#isClosed || bytes.length === 0) return false;
    try {
      this.#file.writeSync([bytes], offset);
    } catch {
      return false;
    }
    this.#unsyncedBytes += bytes.length;
    return true;
  }

  #write(): void {
    if (this.#isWriting || this.#isClosed) return;
    try {
      if (typeof this.#file === 'function') this.#file = this.#file();
    } catch (error) {
      return this.#settled(error as Error);
    }
    const file = this.#file;
    const [next] = this.#writes;
    const isDue = this.#unsyncedBytes >= SYNC_BYTES || (next === undefined && this.#settling.length > 0);
    const syncedBytes = this.#unsyncedBytes;
    if (isDue && syncedBytes > 0) return file.sync(this.#begin((error) => this.#synced(syncedBytes, error)));
    if (next === undefined) return this.#settled(null);
    const done = this.#begin((error) => this.#written(next, error));
    if (next.bytes.length === 0) file.sync(done);
    else file.write([next.bytes], next.offset, done);
  }

  /** Returns the callback for a write or sync. The file stays open until it is called. */
  #begin(next: Done): Done {
    this.#isWriting = true;
    this.#operations.start();
    return (error) => {
      this.#isWriting = false;
      if (this.#isClosed) this.#end();
      else next(error);
      this.#operations.finish();
    };
  }

  #written({ bytes, written }: Write, error: Error | null): void {
    if (error !== null) return this.#settled(error);
    this.#writes.shift();
    this.#all.waitingBytes -= bytes.length;
    this.#unsyncedBytes += bytes.length;
    written();
    this.#write();
  }

  /** A sync does not cover the blocking writes since it began. */
  #synced(bytes: number, error: Error | null): void {
    if (error !== null) {
      this.#syncError = new Error(`cannot sync a state file: ${error.message}`);
      return this.#settled(this.#syncError);
    }
    this.#unsyncedBytes -= bytes;
    this.#write();
  }

  #end(): void {
    if (typeof this.#file !== 'function') this.#file.close();
    this.#settled(null);
  }

  #settled(error: Error | null): void {
    const settling = this.#settling;
    this.#settling = [];
    for (const done of settling) done(error);
  }
}
