import { basename } from 'node:path';
import { crc32 } from 'node:zlib';
import { assert } from '../../base/assert.ts';
import { damageOfRead, type Scrub } from '../../common/damage.ts';
import { KvraftError } from '../../common/errors.ts';
import { InFlight } from '../../base/in-flight.ts';
import { orNull } from '../../base/or-null.ts';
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
import { isDiskFull, type BackendFiles, type Done } from './backend.ts';
import { heldBytesOf, isFullAt, spareBytesOf, type Allocation } from './lmdb-held-space.ts';
import { freeIn } from './lmdb-failures.ts';
import type { DiskPrefetcher } from './prefetch/disk-prefetcher.ts';
import { isSpare, needsSpares, SpareFiles } from './spare-files.ts';
import type { RangeOptions, StateKey } from './store.ts';

/** Sync after this many bytes. A larger sync would delay the log's syncs: 16 MiB takes 50 ms or more. */
const SYNC_BYTES = 1024 * 1024;

const DIRECTORY = 'files';

/** Returns the files of the state whose environment is in this directory. */
export const filesIn = (directory: string): VfsFiles =>
  new VfsFiles({ ...nodeVfs, open: openBulkFile }, `${directory}/${DIRECTORY}`, () => freeIn(directory));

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
  readonly #measure: () => number;
  #directory: VfsDirectory | null = null;
  readonly #files = new Map<string, WrittenFile>();
  readonly #spares: SpareFiles;
  isFull = false;
  /** Removed files that a snapshot may still be reading. */
  readonly #removed = new Map<string, WrittenFile | undefined>();
  /** The files of each hold. A hold keeps no later file, or a slow reader would let the disk fill up. */
  readonly #holds = new Set<ReadonlyMap<string, WrittenFile>>();
  /** The files that were created after the last durable write of the state. */
  readonly #created = new Set<string>();
  /** The size of each file that the next write refers to, or null if it refers to everything. */
  #frozen: ReadonlyMap<string, number> | null = null;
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
  /** Whether files that are removed on a full disk become spares. Otherwise the rest of the state may need their space. */
  keepsSpares = false;

  /** `measure` returns the free space of the disk. */
  constructor(vfs: Vfs, path: string, measure: () => number) {
    this.#vfs = vfs;
    this.#path = path;
    this.#measure = measure;
    this.#spares = new SpareFiles(vfs, path);
    this.freeBytes();
  }

  get spareSizes(): number[] {
    return this.#spares.sizes;
  }

  get spareBytes(): number {
    return this.#spares.bytes;
  }

  /** Returns the next spare file that the caller should create and pass to `addSpare`. `heldBytes` is a result of `heldBytesOf`. */
  missingSpare(heldBytes: number): Allocation | null {
    return this.#files.size === 0 ? null : this.#spares.missing(this.#wantedSpareBytes(heldBytes));
  }

  /** Ignores a file that is not a spare. */
  addSpare(path: string): void {
    if (!this.#isClosed) this.#spares.add(path);
  }

  /** Frees a spare file that could not be completed. Ignores any other file. */
  discardSpare(path: string): void {
    if (!this.#isClosed && isSpare(basename(path))) this.#detach(path, 0);
  }

  /** Frees the spare files that are not needed. Once the disk has space again, it also frees the unused end of those that are in use. */
  trimSpares(heldBytes: number): void {
    for (const path of this.#spares.takeSurplus(this.#wantedSpareBytes(heldBytes))) this.#detach(path, 0);
    if (!this.isFull) for (const file of this.#files.values()) file.trim();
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

  drop(name: string): void {
    const file = this.#files.get(name);
    if (file !== undefined) file.isDropped = true;
  }

  noteFreeze(): void {
    const files = [...this.#files].filter(([, { isDropped }]) => !isDropped);
    this.#frozen = new Map(files.map(([name, { bytes }]) => [name, bytes]));
  }

  /** Notes a durable write of the state, which can refer to any current file. */
  noteWrite(): void {
    this.#created.clear();
  }

  names(): string[] {
    if (!this.#vfs.exists(this.#path)) return [];
    return this.#vfs.list(this.#path).filter((name) => !this.#removed.has(name) && !isSpare(name));
  }

  open(name: string, bytes: number, sums?: () => FileSums): StateFile | null {
    const path = `${this.#path}/${name}`;
    this.#files.get(name)?.close();
    this.#files.delete(name);
    const file = bytes === 0 ? () => this.#create(path) : this.#openExisting(name, bytes);
    return file && this.#add(name, file, bytes, sums);
  }

  openSpare(name: string, sums?: () => FileSums): StateFile | null {
    const path = `${this.#path}/${name}`;
    if (!this.#spares.takeAs(path)) return null;
    this.#hasNewNames = true;
    const file = orNull(() => this.#vfs.open(path, false));
    return file && this.#add(name, file, 0, sums);
  }

  remove(name: string): void {
    this.#removed.set(name, this.#files.get(name));
    this.#files.delete(name);
    this.#free();
  }

  freeBytes(): number {
    const isStuck = this.#files.values().some((file) => file.isStuck);
    const bytes = this.#freeNow();
    this.isFull = isStuck || isFullAt(bytes, this.isFull);
    return this.#afterRemovals(bytes) - this.waitingBytes;
  }

  #wantedSpareBytes(heldBytes: number): number {
    return spareBytesOf(
      [...this.#files].flatMap(([name, { bytes }]) => (needsSpares(name) ? bytes : [])),
      heldBytes,
    );
  }

  #add(name: string, file: VfsFile | (() => VfsFile), bytes: number, sums?: () => FileSums): StateFile {
    const opened = new WrittenFile(this, this.#operations, `${this.#path}/${name}`, file, bytes);
    opened.sums = sums;
    if (bytes === 0) this.#created.add(name);
    this.#files.set(name, opened);
    return opened;
  }

  #afterRemovals(freeBytes: number): number {
    return Math.max(freeBytes, Math.min(freeBytes + this.#freeingBytes, this.#freedBytesMax));
  }

  /** If the space is unknown, only a failed write can show that the disk is full. */
  #freeNow(): number {
    return orNull(this.#measure) ?? Infinity;
  }

  /**
   * Calls back when everything appended before the last `noteFreeze`, or without one so far, is durable, or cannot be written now; the
   * next call then retries. Does not call back after `close`.
   */
  settle(done: Done): void {
    const files = [...this.#files].filter(([name]) => this.#frozen?.has(name) !== false);
    let left = files.length;
    let failure: Error | null = null;
    if (left === 0) return this.#syncNames(done);
    for (const [name, file] of files) {
      file.settle(this.#frozen?.get(name) ?? Infinity, (error) => {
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
    return truncated(this.#vfs.open(path, true), 0);
  }

  #openExisting(name: string, bytes: number): VfsFile | null {
    const path = `${this.#path}/${name}`;
    if (!this.#vfs.exists(path)) return null;
    const file = this.#vfs.open(path, false);
    // A full disk would not give the rest of a former spare back.
    if (file.size() >= bytes) return this.isFull && needsSpares(name) ? file : truncated(file, bytes);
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
      const path = `${this.#path}/${name}`;
      // A write in progress would damage the next user of the file.
      const isWanted =
        this.isFull &&
        this.keepsSpares &&
        file?.isWriting !== true &&
        this.#spares.bytes < this.#wantedSpareBytes(heldBytesOf(this.bytes, true));
      if (!isWanted || !this.#spares.keep(path)) this.#detach(path, file?.bytes ?? 0);
    }
  }

  #detach(path: string, fileBytes: number): void {
    let remainingBytes = 0;
    const setRemaining = (bytes: number): void => {
      this.#freeingBytes += bytes - remainingBytes;
      remainingBytes = bytes;
    };
    this.#freedBytesMax = this.#afterRemovals(this.#freeNow()) + fileBytes;
    try {
      const free = this.#vfs.detach(path, setRemaining);
      this.#operations.start();
      setRemaining(fileBytes);
      free(() => {
        setRemaining(0);
        this.#operations.finish();
      });
    } catch {
      // Ignore the error: the file is either gone, or the next start finds it again.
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

/** What all files of a state have in common. */
type Shared = Pick<VfsFiles, 'waitingBytes' | 'waitingBytesMax' | 'prefetcher' | 'isFull'>;

class WrittenFile implements StateFile {
  readonly #all: Shared;
  readonly #operations: InFlight;
  readonly #path: string;
  /**
   * The open file, or a function that creates it if it does not exist yet. Like a failed write, a failed creation is
   * retried.
   */
  #file: VfsFile | (() => VfsFile);
  bytes: number;
  allocatedBytes: number;
  isStuck = false;
  /** See `StateFiles.drop`. */
  isDropped = false;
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
  /** The size up to which the callers in `#settling` need the file. */
  #neededBytes = Infinity;

  constructor(
    all: Shared,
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
    this.allocatedBytes = typeof file === 'function' ? 0 : file.size();
    this.#write();
  }

  get isWriting(): boolean {
    return this.#isWriting;
  }

  /** Frees the allocated space after the end. If that fails, the next start does it. */
  trim(): void {
    const file = this.#file;
    if (this.allocatedBytes <= this.bytes || typeof file === 'function' || this.#isClosed) return;
    this.allocatedBytes = 0;
    orNull(() => file.truncateSync(this.bytes));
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

  settle(bytes: number, done: Done): void {
    if (this.#syncError !== null) return done(this.#syncError);
    const isDurable =
      typeof this.#file !== 'function' && this.#writes.length === 0 && this.#unsyncedBytes === 0;
    if (isDurable || this.#isClosed) return done(null);
    this.#neededBytes = this.#settling.length > 0 ? Math.max(this.#neededBytes, bytes) : bytes;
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
    const hasNeeded = this.#settling.length > 0 && (next === undefined || next.offset >= this.#neededBytes);
    const isDue = this.#unsyncedBytes >= SYNC_BYTES || hasNeeded;
    const syncedBytes = this.#unsyncedBytes;
    if (isDue && syncedBytes > 0) {
      const waiters = hasNeeded ? this.#settling.length : 0;
      return file.sync(this.#begin((error) => this.#synced(syncedBytes, waiters, error)));
    }
    if (hasNeeded) {
      this.#settled(null);
      return this.#write();
    }
    if (next === undefined) return;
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

  #written({ bytes, offset, written }: Write, error: Error | null): void {
    this.isStuck = isDiskFull(error);
    this.#all.isFull ||= this.isStuck;
    if (error !== null)
      return this.#settling.length > 0 && offset >= this.#neededBytes ? this.#write() : this.#settled(error);
    this.#writes.shift();
    this.#all.waitingBytes -= bytes.length;
    this.#unsyncedBytes += bytes.length;
    written();
    this.#write();
  }

  /** A sync does not cover the blocking writes since it began. The first `waiters` callers in `#settling` do not need those. */
  #synced(bytes: number, waiters: number, error: Error | null): void {
    if (error !== null) {
      this.#syncError = new Error(`cannot sync a state file: ${error.message}`);
      return this.#settled(this.#syncError);
    }
    this.#unsyncedBytes -= bytes;
    for (const done of this.#settling.splice(0, waiters)) done(null);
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
