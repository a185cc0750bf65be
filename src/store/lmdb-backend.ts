import { assert } from '../base/assert.ts';
import {
  diskError,
  type BackendInstall,
  type BackendSnapshot,
  type BackendWrite,
  type Done,
  type StoreBackend,
} from './backend.ts';
import type { Generation } from './generation.ts';
import { readJournal } from './lmdb-journal.ts';
import { POSITION_KEY } from './keys.ts';
import { EnvReader, openEnv, type Env, type ReadTransaction } from './lmdb-env.ts';
import { dataFileBytes } from './lmdb-file.ts';
import { errorOf, failureOf } from './lmdb-failures.ts';
import { LmdbFolder } from './lmdb-folder.ts';
import { LmdbInstall } from './lmdb-install.ts';
import { LmdbWriter, startWriterThread, type WriterThread } from './lmdb-writer.ts';
import { OverlayStore, type StoreOptions } from './overlay-store.ts';
import { encodePosition, ZERO_POSITION, type PositionRecord } from './position-record.ts';
import type { Position, RangeOptions, StateKey, Store } from './store.ts';
import { filesIn, type VfsFiles, withFiles } from './vfs-files.ts';

/** Opens, or creates, the state in a folder. Throws `STORE_DAMAGED`. One process at a time may have it open. */
export function openLmdbStore(folder: string, options: StoreOptions, startThread = startWriterThread): Store {
  return new OverlayStore(new LmdbBackend(folder, startThread), options);
}

/**
 * A state in LMDB. The main thread reads, through transactions that are renewed every turn of the event loop and
 * after every write; a thread of its own writes.
 */
class LmdbBackend implements StoreBackend {
  onFatal: (error: Error) => void = () => undefined;
  readonly #folder: LmdbFolder;
  readonly #writer: LmdbWriter;
  #name: string;
  #env: Env;
  #reader: EnvReader;
  #record: PositionRecord;
  files: VfsFiles;
  /** The write under way. */
  #writeId: number | null = null;

  constructor(folder: string, startThread: () => WriterThread) {
    this.#folder = new LmdbFolder(folder);
    const current = this.#folder.current();
    this.#name = current ?? this.#folder.createFirst();
    this.#env = openEnv(this.#path, false);
    this.files = filesIn(this.#path);
    this.#reader = this.#readerOf(this.#env);
    if (current === null) this.#initialize();
    this.#record = this.#reader.positionRecord(this.#path);
    this.#folder.removeLeftovers(this.#name);
    this.#writer = new LmdbWriter(startThread, (error) => this.onFatal(error));
  }

  get position(): Position {
    return this.#record.position;
  }

  get installedIndex(): number {
    return this.#record.installedIndex;
  }

  get bytesOnDisk(): number {
    return dataFileBytes(this.#path) + this.files.bytes;
  }

  unwritten(): Generation | null {
    return this.#record.hasJournal ? readJournal(this.#path) : null;
  }

  get(key: StateKey): Uint8Array | undefined {
    return this.#reader.get(key);
  }

  has(key: StateKey): boolean {
    return this.#env.doesExist(key);
  }

  range(options: RangeOptions): Generator<[StateKey, Uint8Array], undefined> {
    return this.#reader.range(options, true);
  }

  beginWrite(): BackendWrite {
    assert(this.#writeId === null, 'one write at a time');
    const folder = this.#path;
    return {
      add: (records) => this.#writer.notify({ type: 'collect', folder, records }),
      commit: (position, done) => {
        this.files.settle((error) => {
          // Another state may have taken the place of this one meanwhile.
          if (folder !== this.#path) return;
          if (error === null) this.#commit(folder, position, done);
          else done(errorOf(failureOf(error, folder), 'cannot write the state'));
        });
      },
    };
  }

  openSnapshot(): BackendSnapshot {
    const transaction = this.#env.useReadTransaction();
    const reader = this.#readerOf(this.#env, transaction);
    const files = this.files.hold();
    let open = true;
    // It may be ahead of what this thread was told of, never behind, so it is read where the data is.
    const { position, hasJournal } = reader.positionRecord(this.#path);
    return {
      position,
      isWhole: !hasJournal,
      get: (key) => reader.get(key),
      range: (options) => withFiles(options, (part) => reader.range(part), files),
      close: () => {
        files.release();
        if (open) transaction.done();
        open = false;
      },
    };
  }

  beginInstall(position: Position): BackendInstall {
    const record = { position, installedIndex: position.index, hasJournal: false };
    return new LmdbInstall(this.#folder, this.#writer, record, (name, files) =>
      this.#switchTo(name, record, files),
    );
  }

  close(done: Done): void {
    this.files.close();
    this.#writer.stop(() => closeEnv(this.#env, done));
  }

  #commit(folder: string, position: Position, done: Done): void {
    const record = { position, installedIndex: 0, hasJournal: false };
    const request = { type: 'write', folder, position: encodePosition(record) } as const;
    this.#writeId = this.#writer.request(request, 'cannot write the state', (error) => {
      this.#writeId = null;
      if (error === null) {
        // Else reads of this turn would go on in the transaction from before the write.
        this.#env.resetReadTxn();
        this.#record = record;
      }
      done(error);
    });
  }

  get #path(): string {
    return this.#folder.path(this.#name);
  }

  #readerOf(env: Env, transaction?: ReadTransaction): EnvReader {
    return new EnvReader(env, (error) => this.onFatal(error), transaction);
  }

  /** Gives a new environment its first position. One that has more already has lost its pointer. */
  #initialize(): void {
    const record = { position: ZERO_POSITION, installedIndex: 0, hasJournal: false };
    if (!this.#env.doesExist(POSITION_KEY)) {
      this.#env.transactionSync(() => void this.#env.put(POSITION_KEY, encodePosition(record)));
    } else if (this.#reader.positionRecord(this.#path).position.index > 0) {
      closeEnv(this.#env, () => undefined);
      throw this.#folder.missingPointer(this.#name);
    }
    this.#folder.preparePointer(this.#name);
    this.#folder.switchPointer(this.#name);
  }

  #switchTo(name: string, record: PositionRecord, files: VfsFiles): void {
    const old = { name: this.#name, env: this.#env };
    this.files.close();
    this.files = files;
    if (this.#writeId !== null) this.#writer.forget(this.#writeId);
    this.#writeId = null;
    this.#folder.switchPointer(name);
    this.#name = name;
    this.#env = openEnv(this.#path, false);
    this.#reader = this.#readerOf(this.#env);
    this.#record = record;
    const release = { type: 'release', folder: this.#folder.path(old.name) } as const;
    this.#writer.request(release, 'cannot close the old state', () => {
      closeEnv(old.env, () => {
        const remove = { type: 'remove', folder: this.#folder.path(old.name) } as const;
        // What cannot be removed now is removed when the state is opened the next time.
        this.#writer.request(remove, 'cannot remove the old state', () => undefined);
      });
    });
  }
}

function closeEnv(env: Env, done: Done): void {
  env.close().then(
    () => done(null),
    (error: unknown) => done(diskError(error, 'cannot close the state')),
  );
}
