import type { Clock } from '../../../base/clock.ts';
import { KvraftError, messageOf } from '../../../common/errors.ts';
import type { Vfs } from '../../../storage/wal/vfs.ts';
import {
  diskError,
  type BackendInstall,
  type BackendSnapshot,
  type BackendWrite,
  type Done,
  type StoreBackend,
} from '../../../storage/store/backend.ts';
import { entryRecordBytes, readRecords, writeEntry } from '../../../storage/store/batch-format.ts';
import { Generation } from '../../../storage/store/generation.ts';
import { LAST_KEY } from '../../../storage/store/keys.ts';
import { OverlayStore } from '../../../storage/store/overlay-store.ts';
import { nextRecord, ZERO_POSITION, type PositionRecord } from '../../../storage/store/position-record.ts';
import type { SimDisk } from '../disk.ts';
import { SimFile } from './file.ts';
import { SimDirectory } from './directory.ts';
import { encodeFrames, recoverFile } from './log.ts';
import type { Position, RangeOptions, StateKey, Store, StoreOptions } from '../../../storage/store/store.ts';

const REWRITE_BYTES_MIN = 64 * 1024;

export interface SimStoreOptions extends StoreOptions {
  readonly vfs: Vfs;
  /** The disk behind `vfs`, if the store is to know its free space. */
  readonly disk?: Pick<SimDisk, 'freeBytes' | 'holeBytes'> | undefined;
}

/** Opens or creates a store on a simulated disk. Throws `STORE_DAMAGED`. */
export function openSimStore(directory: string, options: SimStoreOptions): Store {
  return new OverlayStore(new SimBackend(directory, options), options);
}

/**
 * An in-memory state that is persisted on a simulated disk. Batches are appended to a file. When that grows
 * to several times the size of the state, the next batch goes into a new file along with the whole state.
 *
 * LMDB reuses the space of replaced entries and needs no such copies, so a disk of known size does not count either.
 */
class SimBackend implements StoreBackend {
  readonly files = null;
  onFatal: (error: Error) => void = () => undefined;
  readonly #vfs: Vfs;
  readonly #directory: SimDirectory;
  readonly #clock: Clock;
  readonly #disk: SimStoreOptions['disk'];
  #record: PositionRecord = { position: ZERO_POSITION, installedIndex: 0, hasJournal: false };
  #state = new Generation();
  #file: SimFile;
  /** The new file that is being written to replace the current one. */
  #rewritten: SimFile | null = null;

  constructor(directory: string, { vfs, clock, disk }: SimStoreOptions) {
    this.#disk = disk;
    this.#vfs = vfs;
    this.#clock = clock;
    this.#directory = new SimDirectory(vfs, directory);
    const name = this.#directory.current() ?? this.#createFirst();
    const path = this.#directory.path(name);
    const file = vfs.open(path, false);
    const { record, end } = recoverFile(file, path, (part) => applyRecords(this.#state, part));
    if (end < file.size()) file.truncateSync(end);
    // Rewrite the file: a failed sync in the previous process may have left cached pages that are wrongly marked clean.
    file.writeSync([file.read(0, end)], 0);
    file.syncSync();
    this.#record = record;
    this.#file = new SimFile(name, file, end);
    this.#punchHoles();
  }

  get position(): Position {
    return this.#record.position;
  }

  get installedIndex(): number {
    return this.#record.installedIndex;
  }

  get bytesOnDisk(): number {
    return this.#file.bytes - (this.#disk?.holeBytes ?? 0);
  }

  freeBytes(): number {
    return this.#disk?.freeBytes ?? Infinity;
  }

  get entryBytesOnDisk(): number {
    return this.#state.bytes;
  }

  get(key: StateKey): Uint8Array | undefined {
    return this.#state.get(key) ?? undefined;
  }

  has(key: StateKey): boolean {
    return this.#state.get(key) !== undefined;
  }

  *range({ start, end, reverse = false }: RangeOptions): Generator<[StateKey, Uint8Array], undefined> {
    for (const [key, value] of this.#state.range(start, end, reverse)) {
      if (value !== null) yield [key, value];
    }
    return undefined;
  }

  unwritten(): null {
    return null;
  }

  beginWrite(): BackendWrite {
    const batch: Uint8Array[] = [];
    return {
      add: (records) => void batch.push(records),
      commit: (position, done) => this.#commit(batch, position, done),
    };
  }

  /** The file is rewritten often enough. */
  shrink(done: Done): void {
    this.#clock.defer(() => done(null));
  }

  openSnapshot(): BackendSnapshot {
    const entries = new Map(this.range({ start: '', end: LAST_KEY }));
    return {
      position: this.position,
      isWhole: true,
      get: (key) => entries.get(key),
      range: ({ start, end }) => [...entries].filter(([key]) => key >= start && key < end).values(),
      close: () => undefined,
    };
  }

  beginInstall(position: Position): BackendInstall {
    const record = { position, installedIndex: position.index, hasJournal: false };
    const staged = this.#create();
    const state = new Generation();
    const report = (done: Done) => (error: unknown) =>
      done(error === null ? null : diskError(error, 'cannot stage a state'));
    return {
      write: (records, done) => {
        applyRecords(state, records);
        staged.append(encodeFrames([records], null), false, report(done));
      },
      finish: (done) => {
        staged.append(encodeFrames([], record), true, (error) => report(done)(error ?? this.#point(staged)));
      },
      commit: () => {
        this.#directory.switchPointer(staged.name);
        if (this.#rewritten !== null) this.#drop(this.#rewritten);
        this.#rewritten = null;
        this.#replaceFile(staged);
        this.#state = state;
        this.#record = record;
        this.#punchHoles();
      },
      abort: () => this.#drop(staged),
    };
  }

  close(done: Done): void {
    this.#file.close(() => this.#clock.defer(() => done(null)));
  }

  #commit(batch: readonly Uint8Array[], position: Position, done: Done): void {
    const record = nextRecord(this.#record, position);
    const written = (error: unknown): void => {
      if (error === null) {
        for (const part of batch) applyRecords(this.#state, part);
        this.#record = record;
      }
      this.#punchHoles();
      done(error === null ? null : diskError(error, 'cannot write the state'));
    };
    if (this.#file.bytes < Math.max(REWRITE_BYTES_MIN, 4 * this.#state.bytes)) {
      this.#file.append(encodeFrames(batch, record), true, written);
    } else {
      if (this.#disk !== undefined) this.#disk.holeBytes = this.#file.bytes;
      this.#rewrite(encodeFrames([encodeAll(this.#state), ...batch], record), written);
    }
  }

  #punchHoles(): void {
    if (this.#disk !== undefined) this.#disk.holeBytes = Math.max(0, this.#file.bytes - this.#state.bytes);
  }

  #createFirst(): string {
    const file = this.#create();
    file.appendSync(encodeFrames([], this.#record));
    file.close(() => undefined);
    this.#directory.preparePointer(file.name);
    this.#directory.switchPointer(file.name);
    return file.name;
  }

  #create(): SimFile {
    const name = this.#directory.nextName();
    const file = this.#vfs.open(this.#directory.path(name), true);
    try {
      return SimFile.create(name, file);
    } catch (error) {
      file.close();
      this.#directory.remove(name);
      throw error;
    }
  }

  /** Writes a whole state into a new file and switches to it. */
  #rewrite(frames: readonly Uint8Array[], written: (error: unknown) => void): void {
    let file: SimFile;
    try {
      file = this.#create();
    } catch (error) {
      return this.#clock.defer(() => written(error));
    }
    this.#rewritten = file;
    file.append(frames, true, (error) => {
      this.#rewritten = null;
      const failed: unknown = error ?? this.#point(file);
      if (failed !== null) {
        this.#drop(file);
        return written(failed);
      }
      try {
        this.#directory.switchPointer(file.name);
      } catch (error) {
        // It is unknown which of the two files a restart will find, so neither may be appended to.
        return written(new KvraftError('STORE_DAMAGED', messageOf(error), { cause: error }));
      }
      this.#replaceFile(file);
      written(null);
    });
  }

  /** Prepares the pointer to a synced file. Returns the error, or null. */
  #point(file: SimFile): unknown {
    try {
      this.#directory.preparePointer(file.name);
      return null;
    } catch (error) {
      return error;
    }
  }

  #replaceFile(file: SimFile): void {
    const old = this.#file;
    this.#file = file;
    this.#drop(old);
  }

  #drop(file: SimFile): void {
    file.close(() => this.#directory.remove(file.name));
  }
}

function applyRecords(state: Generation, bytes: Uint8Array): void {
  readRecords(bytes, (key, value) => {
    if (value === null) state.remove(key);
    else state.put(key, value);
  });
}

function encodeAll(state: Generation): Uint8Array {
  const entries = [...state.entries.all()];
  const target = Buffer.alloc(entries.reduce((sum, entry) => sum + entryRecordBytes(entry), 0));
  let offset = 0;
  for (const entry of entries) offset = writeEntry(target, offset, entry);
  return target;
}
