import fs from 'node:fs';
import { assert } from '../../base/assert.ts';
import { PRIVATE_DIRECTORY } from '../../base/private-files.ts';
import { FILES, nameOfChunk, type StateFile } from '../../common/state-files.ts';
import { diskError, type BackendInstall, type Done } from './backend.ts';
import { mayHoldFileChunks, readRecords, recordBytes, writeRecord } from './batch-format.ts';
import type { LmdbDirectory } from './lmdb-directory.ts';
import { errorOf, failureOf } from './lmdb-failures.ts';
import type { LmdbWriter } from './lmdb-writer.ts';
import { encodePosition, type PositionRecord } from './position-record.ts';
import type { StateKey } from './store.ts';
import { filesIn, type VfsFiles } from './vfs-files.ts';

/** An incoming snapshot waits for its files only after this many bytes, or a slow disk would take a sync for each chunk. */
const UNSETTLED_BYTES_MAX = 8 * 1024 * 1024;

/** The backend takes over the staged directory and its files when the installation ends. */
interface LmdbInstallEvents {
  onCommit(name: string, files: VfsFiles): void;
  onAbort(name: string, files: VfsFiles): void;
}

/** Stages a received state in a new environment next to the current one. */
export class LmdbInstall implements BackendInstall {
  readonly #directory: LmdbDirectory;
  readonly #writer: LmdbWriter;
  readonly #record: PositionRecord;
  readonly #events: LmdbInstallEvents;
  readonly #name: string;
  readonly #files: VfsFiles;
  /** The file whose chunks are being received. */
  #file: { readonly name: string; readonly file: StateFile } | null = null;
  /** The id of the latest request, whose callback must be suppressed on abort. */
  #requestId = 0;
  #isAborted = false;
  /** The bytes that were appended to files since they were last durable. */
  #unsettledBytes = 0;

  constructor(
    directory: LmdbDirectory,
    writer: LmdbWriter,
    record: PositionRecord,
    events: LmdbInstallEvents,
  ) {
    this.#directory = directory;
    this.#writer = writer;
    this.#record = record;
    this.#events = events;
    this.#name = directory.nextName();
    this.#files = filesIn(this.#path);
    try {
      fs.mkdirSync(this.#path, PRIVATE_DIRECTORY);
    } catch (error) {
      throw diskError(error, 'cannot stage a state');
    }
  }

  write(records: Uint8Array<ArrayBuffer>, done: Done): void {
    const others = this.#takeFiles(records);
    const request = { type: 'stage', directory: this.#path, records: others } as const;
    this.#requestId = this.#writer.request(request, 'cannot stage a state', (error) => {
      if (error === null && this.#unsettledBytes >= UNSETTLED_BYTES_MAX) this.#settleFiles(done);
      else done(error);
    });
  }

  finish(done: Done): void {
    const position = encodePosition(this.#record);
    const request = { type: 'write', directory: this.#path, position } as const;
    this.#requestId = this.#writer.request(request, 'cannot stage a state', (error) => {
      if (error === null) this.#settleFiles((failure) => done(failure ?? this.#preparePointer()));
      else done(error);
    });
  }

  commit(): void {
    this.#events.onCommit(this.#name, this.#files);
  }

  abort(): void {
    this.#isAborted = true;
    this.#writer.forget(this.#requestId);
    this.#directory.discardPointer(this.#name);
    this.#events.onAbort(this.#name, this.#files);
  }

  #settleFiles(done: Done): void {
    this.#unsettledBytes = 0;
    this.#files.settle((failure) => {
      if (this.#isAborted) return;
      done(failure === null ? null : errorOf(failureOf(failure, this.#path), 'cannot stage a state'));
    });
  }

  /** Appends file chunks to their files and returns the remaining entries. The records are sorted by key. */
  #takeFiles(records: Uint8Array<ArrayBuffer>): Uint8Array<ArrayBuffer> {
    if (!mayHoldFileChunks(records)) return records;
    const others: [StateKey, Uint8Array][] = [];
    readRecords(records, (key, value) => {
      if (value === null) return;
      if (!key.startsWith(FILES)) return void others.push([key, value]);
      const name = nameOfChunk(key);
      if (this.#file?.name !== name) {
        const file = this.#files.open(name, 0);
        assert(file !== null, 'opening a new file succeeds');
        this.#file = { name, file };
      }
      this.#file.file.append(value);
      this.#unsettledBytes += value.length;
    });
    const rest = Buffer.from(new ArrayBuffer(others.reduce((sum, entry) => sum + recordBytes(...entry), 0)));
    let offset = 0;
    for (const [key, value] of others) offset = writeRecord(rest, offset, key, value);
    return rest;
  }

  get #path(): string {
    return this.#directory.path(this.#name);
  }

  #preparePointer(): Error | null {
    try {
      this.#directory.preparePointer(this.#name);
      return null;
    } catch (error) {
      return diskError(error, 'cannot stage a state');
    }
  }
}
