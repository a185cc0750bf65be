import fs from 'node:fs';
import { assert } from '../../base/assert.ts';
import type { Clock } from '../../base/clock.ts';
import type { Scrub } from '../../common/damage.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { InFlight } from '../../base/in-flight.ts';
import {
  diskError,
  stateClosed,
  type BackendInstall,
  type BackendSnapshot,
  type BackendWrite,
  type Done,
  type StoreBackend,
} from './backend.ts';
import { removeRuns, Runs } from './bulk/runs.ts';
import type { Generation } from './generation.ts';
import {
  heldBytesOf,
  HOLD_PAUSE_MS,
  HOLD_STEP_BYTES,
  LEFT_BYTES_MIN,
  PLENTY_BYTES,
  REFILL_SHARE,
  sizeOf,
  type Allocation,
} from './lmdb-held-space.ts';
import { POSITION_KEY } from './keys.ts';
import { removeCopy } from './lmdb-copy.ts';
import { LmdbDirectory } from './lmdb-directory.ts';
import { openEnv, pagedBytes, usedBytes } from './lmdb-env.ts';
import { errorOf, failureOf, freeIn } from './lmdb-failures.ts';
import { DATA_FILE, dataFileBytes, LOCK_BYTES, restoreLockFiles, SPARE_LOCK_FILE } from './lmdb-file.ts';
import { LmdbInstall } from './lmdb-install.ts';
import { journalPath, readJournal } from './lmdb-journal.ts';
import { commitMove, type MovedTree } from './lmdb-move.ts';
import { EnvReader } from './lmdb-reader.ts';
import { verifyPages, type VerifiedPages } from './lmdb-scrub.ts';
import { EnvStates } from './lmdb-states.ts';
import type { EntryTree } from './lmdb-tree.ts';
import { LmdbWriter, startWriterThread, type WriterThread } from './lmdb-writer.ts';
import { OverlayStore } from './overlay-store.ts';
import { encodePosition, nextRecord, ZERO_POSITION, type PositionRecord } from './position-record.ts';
import { DiskPrefetcher } from './prefetch/disk-prefetcher.ts';
import { diskReadsOfProcess } from './prefetch/disk-waits.ts';
import { FetchThreads, startFetchThread } from './prefetch/fetch-threads.ts';
import type { Position, RangeOptions, StateKey, Store, StoreOptions } from './store.ts';
import { filesIn, withFiles, type VfsFiles } from './vfs-files.ts';

const MIB = 1024 * 1024;
/** A requested shrink does nothing unless at least this many bytes, and this share of the file, are free. */
const SHRINK_BYTES_MIN = MIB;
const SHRINK_SHARE_MIN = 1 / 8;
/** The space that a copy needs, in multiples of the pages in use. Checkpoints continue meanwhile. */
const COPY_SHARE = 9 / 8;
/** The file is shrunk automatically when at least this many bytes, and half of it, are free. */
const AUTOMATIC_SHRINK_BYTES_MIN = 64 * MIB;
/** The number of checkpoints between automatic attempts, unless one has replaced the file. */
const SHRINK_RETRY_CHECKPOINTS = 100;
/** A server with small checkpoints has little memory, so less can wait for its value files. */
const WAITING_PER_CHECKPOINTED = 4;
const WAITING_BYTES_MIN = 8 * MIB;
const SCRUB_STEP_BYTES = 64 * 1024;
/** Windows cannot replace a file that is mapped into memory. */
const CAN_SHRINK = process.platform !== 'win32';

/** Opens or creates the state in a directory. Throws `STORE_DAMAGED`. Only one process may have it open at a time. */
export function openLmdbStore(
  directory: string,
  options: StoreOptions,
  startThread = startWriterThread,
  prefetcher = newPrefetcher(options),
): Store {
  const backend = new LmdbBackend(directory, options.clock, startThread, prefetcher);
  const { files } = backend;
  const waitingBytes = Math.max(
    WAITING_PER_CHECKPOINTED * (options.checkpointBytes ?? Infinity),
    WAITING_BYTES_MIN,
  );
  files.waitingBytesMax = Math.min(files.waitingBytesMax, waitingBytes);
  return new OverlayStore(backend, options);
}

const newPrefetcher = ({ clock, prefetchThreadsMax, logger }: StoreOptions): DiskPrefetcher =>
  new DiskPrefetcher(
    clock,
    new FetchThreads(clock, startFetchThread, prefetchThreadsMax, logger),
    diskReadsOfProcess,
  );

/**
 * Stores the state in LMDB. The main thread reads, using transactions that are renewed in every event-loop
 * iteration and after every write. A dedicated thread writes.
 */
class LmdbBackend implements StoreBackend {
  onFatal: (error: Error) => void = () => undefined;
  readonly prefetcher: DiskPrefetcher;
  readonly #clock: Clock;
  readonly #directory: LmdbDirectory;
  readonly #writer: LmdbWriter;
  #name: string;
  #dataFile: string;
  #states: EnvStates;
  #reader: EnvReader;
  #record: PositionRecord;
  files: VfsFiles;
  /** The request id of the write in progress. */
  #writeId: number | null = null;
  /** What waits for that write or for a move of pages, which must not overlap. Null while neither is in progress. */
  #waiting: (() => void)[] | null = null;
  /** Replaced and aborted states that are being closed and removed. */
  readonly #cleanups = new InFlight();
  /** The open snapshots of `#states`. */
  #snapshots = new InFlight();
  /** The callers that wait for the shrink in progress. Empty if there is none. */
  #shrinking: Done[] = [];
  #checkpointsUntilShrink = 0;
  /** Null except during a bulk load. */
  #runs: Runs | null = null;
  #isAllocating = false;
  /** When space can be held again after a failure, and on a disk with plenty of it. See `HOLD_PAUSE_MS`. */
  #retryHoldAtMs = -Infinity;
  #refillAtMs = -Infinity;
  #isClosed = false;

  constructor(directory: string, clock: Clock, startThread: () => WriterThread, prefetcher: DiskPrefetcher) {
    this.#clock = clock;
    this.prefetcher = prefetcher;
    this.#directory = new LmdbDirectory(directory);
    const current = this.#directory.current();
    this.#name = current ?? this.#directory.createFirst();
    this.#dataFile = `${this.#path}/${DATA_FILE}`;
    restoreLockFiles(this.#path);
    this.#states = openStates(this.#path);
    this.files = filesIn(this.#path);
    this.files.prefetcher = prefetcher;
    this.files.reportDamage = (error) => this.onFatal(error);
    this.#reader = this.#readerOf(this.#states.current);
    try {
      if (current === null) this.#initialize();
      this.#record = this.#reader.positionRecord(this.#path);
    } catch (error) {
      closeEnv(this.#states, () => undefined);
      throw error;
    }
    this.files.keepsSpares = this.holdsPages;
    this.#directory.removeLeftovers(this.#name);
    removeCopy(this.#path);
    removeRuns(this.#path);
    this.#writer = new LmdbWriter(startThread, (error) => this.onFatal(error));
  }

  get position(): Position {
    return this.#record.position;
  }

  get installedIndex(): number {
    return this.#record.installedIndex;
  }

  get bytesOnDisk(): number {
    return this.#pagedBytes + this.files.bytes + (this.#runs?.bytes ?? 0);
  }

  get entryBytesOnDisk(): number {
    return usedBytes(this.#states.env);
  }

  get freePageBytes(): number {
    return this.#pagedBytes - usedBytes(this.#states.env);
  }

  get mappedBytes(): number {
    return dataFileBytes(this.#path);
  }

  get heldBytes(): number {
    return this.#heldPageBytes + sizeOf(journalPath(this.#path)) + this.files.spareBytes;
  }

  get holdsPages(): boolean {
    return this.#heldPageBytes > 0;
  }

  get isInterrupted(): boolean {
    return this.#record.hasJournal;
  }

  unwritten(): Generation | null {
    return this.#record.hasJournal ? readJournal(this.#path) : null;
  }

  get(key: StateKey): Uint8Array | undefined {
    if (this.#runs?.isEmpty === false) return this.#runs.get(key);
    const startMs = this.prefetcher.beforeLookup(this.#dataFile, key);
    const value = this.#reader.get(key);
    this.prefetcher.afterRead(startMs, value?.length ?? 0);
    return value;
  }

  has(key: StateKey): boolean {
    return (this.#runs?.isEmpty === false ? this.#runs : this.#reader).get(key) !== undefined;
  }

  range(options: RangeOptions): Generator<[StateKey, Uint8Array], undefined> {
    return this.#runs?.isEmpty === false ? this.#runs.range(options) : this.#reader.range(options, true);
  }

  sampleKeys(range: Pick<RangeOptions, 'start' | 'end'>, count: number): StateKey[] {
    return this.#reader.sampleKeys(range, count);
  }

  beginWrite(): BackendWrite {
    assert(this.#writeId === null, 'one write at a time');
    const directory = this.#path;
    return {
      add: (records) => this.#writer.notify({ type: 'collect', directory, records }),
      commit: (position, done) => {
        this.files.settle((error) => {
          if (error === null) return this.#inTurn(() => this.#commit(directory, position, done));
          // The next attempt sends all entries again.
          this.#writeId = this.#writer.request(
            { type: 'discard', directory },
            'cannot write the state',
            () => {
              this.#writeId = null;
              done(errorOf(failureOf(error, directory), 'cannot write the state'));
            },
          );
        });
      },
    };
  }

  beginBulk(): void {
    this.#runs = new Runs(this.#path, this.#writer);
  }

  endBulk(): void {
    if (this.#runs !== null) this.#runs.isEnding = true;
  }

  holdSpace(): void {
    if (!this.#canHold) return;
    this.files.keepsSpares = this.holdsPages;
    this.files.trimSpares(this.#wantedHeldBytes);
    const nowMs = this.#clock.monotonicMs();
    if (this.#isAllocating || nowMs < this.#retryHoldAtMs) return;
    if (nowMs >= this.#refillAtMs || this.files.freeBytes() < PLENTY_BYTES) this.#holdNext();
  }

  shrink(done: Done, spareBytes: number, erases = false): void {
    if (this.#runs !== null) return queueMicrotask(() => done(isLoading()));
    if (this.#isClosed) return queueMicrotask(() => done(stateClosed()));
    // The shrink in progress may work in place, or may have copied an entry before its deletion.
    if (erases && this.#shrinking.length > 0)
      return void this.#shrinking.push(() => this.shrink(done, spareBytes, erases));
    if (this.#shrinking.push(done) > 1) return;
    const directory = this.#path;
    const pageBytes = this.#wantedHeldBytes;
    // The journal and the spare files can contain deleted values.
    const releases = erases && !this.files.isFull;
    const request = { type: 'trim', directory, journalBytes: releases ? 0 : pageBytes, pageBytes } as const;
    this.#writer.request(request, 'cannot shrink the state', (error) =>
      this.#continueShrink(directory, error, () => {
        this.files.trimSpares(releases ? 0 : pageBytes);
        if ((erases ? releases : this.#isWorthShrinking) && this.#fitsCopy(spareBytes)) this.#copy();
        else if (erases) this.#endShrink(new Error('the disk has no space for a copy of the database'));
        else this.#pack('', spareBytes);
      }),
    );
  }

  *scrubEntries(): Scrub {
    // Reads would not notice that the open file has been removed.
    fs.statSync(this.#dataFile);
    let tree: EntryTree | null = null;
    for (let from: StateKey | null = ''; from !== null && !this.#isClosed;) {
      tree = this.#states.forPass(tree);
      const verified: VerifiedPages = verifyPages(tree, from, SCRUB_STEP_BYTES);
      from = verified.next;
      yield verified.bytes;
    }
  }

  /** The journal needs no scrub: it matters only during a checkpoint, which writes it first and has its entries in memory. */
  *scrubFiles(): Scrub {
    if (this.#directory.current() !== this.#name)
      throw new KvraftError('STORE_DAMAGED', `the pointer to ${this.#path} is missing or damaged`);
    yield* this.files.scrub();
  }

  openSnapshot(): BackendSnapshot {
    if (this.#runs !== null) throw isLoading();
    const { reader, release, position, hasJournal } = this.#holdLatest();
    const files = this.files.hold();
    let open = true;
    const snapshots = this.#snapshots;
    snapshots.start();
    return {
      position,
      isWhole: !hasJournal,
      get: (key) => reader.get(key),
      range: (options) => withFiles(options, (part) => reader.range(part), files),
      readFile: (name, offset, length) => files.read(name, offset, length),
      close: () => {
        if (!open) return;
        open = false;
        files.release();
        release();
        snapshots.finish();
      },
    };
  }

  beginInstall(position: Position): BackendInstall {
    const record = { position, installedIndex: position.index, hasJournal: false };
    return new LmdbInstall(this.#directory, this.#writer, record, {
      onCommit: (name, files) => this.#switchTo(name, record, files),
      onAbort: (name, files) => this.#remove(name, files, null),
    });
  }

  close(done: Done): void {
    this.#isClosed = true;
    this.#runs?.close();
    this.#closeFiles();
    this.#cleanups.whenIdle(() => this.#writer.stop(() => closeEnv(this.#states, done)));
  }

  /** The state may be newer than the last write reported to this thread, so this returns its position too. */
  #holdLatest(): PositionRecord & { readonly reader: EnvReader; readonly release: () => void } {
    try {
      const tree = this.#states.forPass(null);
      const reader = this.#readerOf(() => tree);
      return { ...reader.positionRecord(this.#path), reader, release: this.#states.hold() };
    } catch (error) {
      this.onFatal(error as Error);
      throw error;
    }
  }

  /** Runs a write or a move once no other is in progress. It must call `#endTurn`. */
  #inTurn(start: () => void): void {
    if (this.#waiting !== null) return void this.#waiting.push(start);
    this.#waiting = [];
    start();
  }

  #endTurn(): void {
    const next = this.#waiting?.shift();
    if (next === undefined) this.#waiting = null;
    else next();
  }

  #commit(directory: string, position: Position, done: Done): void {
    if (directory !== this.#path) return;
    const record = nextRecord(this.#record, position);
    if (this.#runs !== null) return this.#commitToRuns(this.#runs, record, done);
    const request = { type: 'write', directory, position: encodePosition(record) } as const;
    this.#writeId = this.#writer.request(request, 'cannot write the state', (error, details) => {
      this.#writeId = null;
      if (error === null || details?.isJournaled === true) {
        this.#states.noteWrite(position.index);
        this.files.noteWrite();
        this.#record = { ...record, hasJournal: error !== null };
      }
      if (error === null) this.#shrinkIfSparse();
      this.#endTurn();
      done(error);
    });
  }

  #commitToRuns(runs: Runs, record: PositionRecord, done: Done): void {
    const end: Done = (error) => {
      this.#endTurn();
      done(error);
    };
    const written = (isBuilt: boolean): void => {
      this.files.noteWrite();
      this.#record = record;
      if (isBuilt) {
        this.#reopen(null);
        this.#runs = null;
        runs.close();
      }
      end(null);
    };
    // An exception in a callback must be as fatal as after any other write.
    runs.write(encodePosition(record)).then(
      (isBuilt) => queueMicrotask(() => written(isBuilt)),
      (error: unknown) =>
        queueMicrotask(() =>
          end(error instanceof KvraftError ? error : diskError(error, 'cannot write the state')),
        ),
    );
  }

  /** The size of LMDB's file without the space that it holds for new pages. */
  get #pagedBytes(): number {
    return Math.min(dataFileBytes(this.#path), pagedBytes(this.#states.env));
  }

  get #heldPageBytes(): number {
    return dataFileBytes(this.#path) - this.#pagedBytes;
  }

  get #wantedHeldBytes(): number {
    return heldBytesOf(this.bytesOnDisk, this.files.isFull);
  }

  get #canHold(): boolean {
    return this.#runs === null && !this.#isClosed && this.#shrinking.length === 0;
  }

  /** Extends the files that hold too little space, one after another. */
  #holdNext(): void {
    const file = this.#canHold ? this.#missingSpace() : undefined;
    if (file === undefined) return;
    const { files } = this;
    this.#isAllocating = true;
    this.#extend(this.#path, file, (error) => {
      this.#isAllocating = false;
      if (files !== this.files) return;
      this.#refillAtMs = this.#clock.monotonicMs() + HOLD_PAUSE_MS;
      if (error === null) {
        files.addSpare(file.path);
        this.#holdNext();
      } else {
        // On a disk that is filling up, the part that a spare file has already taken would not come back.
        if (files.freeBytes() < LEFT_BYTES_MIN) files.addSpare(file.path);
        else files.discardSpare(file.path);
        this.#retryHoldAtMs = this.#refillAtMs;
      }
    });
  }

  /** Takes one turn for each step, so that checkpoints run in between. Ends early if space can no longer be held. */
  #extend(directory: string, file: Allocation, done: Done): void {
    const end = (error: Error | null, isComplete: boolean): void => {
      if (directory !== this.#path) return done(null);
      this.#endTurn();
      if (error !== null || isComplete) done(error);
      else this.#extend(directory, file, done);
    };
    this.#inTurn(() => {
      if (directory !== this.#path || !this.#canHold) return end(null, true);
      const step = { ...file, bytes: Math.min(file.bytes, sizeOf(file.path) + HOLD_STEP_BYTES) };
      this.#writer.request({ type: 'allocate', directory, file: step }, 'cannot hold disk space', (error) =>
        end(error, step.bytes === file.bytes),
      );
    });
  }

  /** Returns a file that holds too little space, and that the disk can afford to extend. */
  #missingSpace(): Allocation | undefined {
    const bytes = this.#wantedHeldBytes;
    if (bytes === 0) return undefined;
    const affordableBytes = this.files.freeBytes() - LEFT_BYTES_MIN;
    const isMissing = (file: Allocation, slackBytes: number): boolean => {
      const missingBytes = file.bytes - sizeOf(file.path);
      return slackBytes < missingBytes && missingBytes <= affordableBytes;
    };
    const lock = { path: `${this.#path}/${SPARE_LOCK_FILE}`, bytes: LOCK_BYTES };
    const pages = { path: this.#dataFile, bytes: this.#pagedBytes + bytes };
    const journal = { path: journalPath(this.#path), bytes };
    return (
      [pages, journal].find((file) => isMissing(file, (1 - REFILL_SHARE) * bytes)) ??
      [lock, this.files.missingSpare(bytes) ?? []].flat().find((file) => isMissing(file, 0))
    );
  }

  /** Whether the file can be shrunk, and its free pages take at least this many bytes and this share of it. */
  #hasFree(bytesMin: number, shareMin: number): boolean {
    return CAN_SHRINK && this.freePageBytes >= Math.max(bytesMin, shareMin * this.#pagedBytes);
  }

  #shrinkIfSparse(): void {
    // An open snapshot would keep the old file, so shrinking would only take more space.
    if (--this.#checkpointsUntilShrink > 0 || this.#shrinking.length > 0 || !this.#snapshots.isIdle) return;
    if (!this.#hasFree(AUTOMATIC_SHRINK_BYTES_MIN, 1 / 2)) return;
    this.#checkpointsUntilShrink = SHRINK_RETRY_CHECKPOINTS;
    this.shrink(() => undefined, this.entryBytesOnDisk);
  }

  get #isWorthShrinking(): boolean {
    return this.#hasFree(SHRINK_BYTES_MIN, SHRINK_SHARE_MIN);
  }

  #fitsCopy(spareBytes: number): boolean {
    return freeIn(this.#path) >= COPY_SHARE * this.entryBytesOnDisk + this.#heldPageBytes + spareBytes;
  }

  /** Runs the next step of a shrink, unless the last one has failed or the state has been closed or replaced. */
  #continueShrink(directory: string, error: Error | null, step: () => void): void {
    if (directory !== this.#path || this.#isClosed) return this.#endShrink(stateClosed());
    if (error !== null) return this.#endShrink(error);
    try {
      step();
    } catch (failure) {
      this.#endShrink(diskError(failure, 'cannot shrink the state'));
    }
  }

  #endShrink(error: Error | null): void {
    for (const done of this.#shrinking.splice(0)) done(error);
  }

  /** Frees the unused part of sparse pages, and then shrinks the file if that has become worthwhile. */
  #pack(from: StateKey | null, spareBytes: number): void {
    // An open snapshot would keep the old pages.
    if (from === null ? !this.#isWorthShrinking : !this.#snapshots.isIdle) return this.#endShrink(null);
    const directory = this.#path;
    if (from === null)
      return this.#fitsCopy(spareBytes) ? this.#copy() : this.#inTurn(() => this.#move(directory));
    this.#writer.request({ type: 'pack', directory, from }, 'cannot shrink the state', (error, details) =>
      this.#continueShrink(directory, error, () => {
        this.#states.env.resetReadTxn();
        this.#pack(details?.next ?? null, spareBytes);
      }),
    );
  }

  #move(directory: string): void {
    const end = (error: Error | null): void => {
      if (directory === this.#path) this.#endTurn();
      this.#endShrink(error);
    };
    const isObsolete = (): boolean => directory !== this.#path || this.#isClosed;
    if (isObsolete()) return end(stateClosed());
    // Pages of an earlier state are about to be overwritten. Later readers see only the current one.
    if (!this.#snapshots.isIdle) return end(null);
    this.#states.env.resetReadTxn();
    this.#writer.request(
      { type: 'move', directory },
      'cannot shrink the state',
      (error, { moved = null } = {}) => {
        if (isObsolete()) end(stateClosed());
        else if (moved === null || !this.#snapshots.isIdle) end(error);
        else this.#commitMove(moved, end);
      },
    );
  }

  /** Switches to the moved tree in one step. Closing takes effect at once, because no transaction is open. */
  #commitMove(moved: MovedTree, done: Done): void {
    const dataFile = this.#dataFile;
    const keptBytes = Math.min(moved.bytes + this.#wantedHeldBytes, dataFileBytes(this.#path));
    this.#cleanups.start();
    closeEnv(this.#states, this.#cleanups.finish);
    try {
      commitMove(this.#path, moved);
      this.#states = openStates(this.#path);
    } catch (error) {
      // This is no damage, which the server would try to survive without its state.
      const failure = new KvraftError('INTERNAL', `cannot shrink the state: ${messageOf(error)}`, {
        cause: error,
      });
      this.onFatal(failure);
      return this.#endShrink(failure);
    }
    this.#reader = this.#readerOf(this.#states.current);
    this.#cleanups.start();
    // Freeing blocks is slow, and is left to the thread pool.
    fs.truncate(dataFile, keptBytes, (error) => {
      done(error && diskError(error, 'cannot shrink the state'));
      this.#cleanups.finish();
    });
  }

  #copy(): void {
    const directory = this.#path;
    // The last close frees the old file, which is slow. This descriptor moves that work to the thread pool.
    const oldFile = fs.openSync(`${directory}/${DATA_FILE}`, 'r');
    this.#writer.request({ type: 'shrink', directory }, 'cannot shrink the state', (error) => {
      const isCurrent = directory === this.#path && !this.#isClosed;
      if (error === null && isCurrent) this.#reopen(oldFile);
      else fs.closeSync(oldFile);
      this.#endShrink(isCurrent ? error : stateClosed());
    });
  }

  /** Switches to the file that has replaced `oldFile`, which is null if it is small. Open snapshots continue to read the old one. */
  #reopen(oldFile: number | null): void {
    const states = this.#states;
    const snapshots = this.#snapshots;
    try {
      this.#states = openStates(this.#path);
    } catch (error) {
      if (oldFile !== null) fs.closeSync(oldFile);
      return this.onFatal(error as Error);
    }
    this.#reader = this.#readerOf(this.#states.current);
    this.#snapshots = new InFlight();
    this.#checkpointsUntilShrink = 0;
    this.#cleanups.start();
    snapshots.whenIdle(() =>
      closeEnv(states, () =>
        oldFile === null ? this.#cleanups.finish() : fs.close(oldFile, this.#cleanups.finish),
      ),
    );
  }

  get #path(): string {
    return this.#directory.path(this.#name);
  }

  #readerOf(tree: () => EntryTree): EnvReader {
    return new EnvReader(tree, (error) => this.onFatal(error));
  }

  /**
   * Writes the initial position to a new environment. An environment already past position 0 has lost its pointer file.
   */
  #initialize(): void {
    const record = { position: ZERO_POSITION, installedIndex: 0, hasJournal: false };
    if (!this.has(POSITION_KEY)) {
      this.#states.env.transactionSync(() => void this.#states.env.put(POSITION_KEY, encodePosition(record)));
    } else if (this.#reader.positionRecord(this.#path).position.index > 0) {
      throw this.#directory.missingPointer(this.#name);
    }
    this.#directory.preparePointer(this.#name);
    this.#directory.switchPointer(this.#name);
  }

  #switchTo(name: string, record: PositionRecord, files: VfsFiles): void {
    const old = { name: this.#name, states: this.#states, files: this.files };
    this.#closeFiles();
    this.files = files;
    files.noteWrite();
    files.prefetcher = this.prefetcher;
    files.reportDamage = old.files.reportDamage;
    files.waitingBytesMax = old.files.waitingBytesMax;
    if (this.#writeId !== null) this.#writer.forget(this.#writeId);
    this.#writeId = null;
    const waiting = this.#waiting ?? [];
    this.#waiting = null;
    this.#directory.switchPointer(name);
    this.#name = name;
    this.#dataFile = `${this.#path}/${DATA_FILE}`;
    this.#states = openStates(this.#path);
    this.#reader = this.#readerOf(this.#states.current);
    this.#record = record;
    this.#remove(old.name, old.files, old.states);
    // Each finds that its state is gone.
    for (const start of waiting) queueMicrotask(start);
  }

  #closeFiles(): void {
    this.#cleanups.start();
    this.files.close(this.#cleanups.finish);
  }

  /** Removes a state after its last operation has finished. If that fails, the next start removes it. */
  #remove(name: string, files: VfsFiles, states: EnvStates | null): void {
    const directory = this.#directory.path(name);
    const remove = (): void =>
      void this.#writer.request(
        { type: 'remove', directory },
        'cannot remove a state',
        this.#cleanups.finish,
      );
    this.#cleanups.start();
    files.close(() => {
      if (states === null) remove();
      else
        this.#writer.request({ type: 'release', directory }, 'cannot close a state', () =>
          closeEnv(states, remove),
        );
    });
  }
}

const isLoading = (): KvraftError =>
  new KvraftError('OVERLOADED', 'the state is being loaded', { retryable: true });

const openStates = (directory: string): EnvStates => new EnvStates(directory, openEnv(directory, false));

function closeEnv(states: EnvStates, done: Done): void {
  states.close().then(
    () => done(null),
    (error: unknown) => done(diskError(error, 'cannot close the state')),
  );
}
