import { assert } from '../../../base/assert.ts';
import type { VfsFile } from '../../../storage/wal/vfs.ts';
import type { Done } from '../../../storage/store/backend.ts';
import { bytesOf, encodeFileHeader } from './log.ts';

/** A file of the simulated store, to which batches are appended one at a time. */
export class SimFile {
  readonly name: string;
  readonly #file: VfsFile;
  #end: number;
  #busy = false;
  #onIdle: (() => void) | null = null;

  /** `end` is where the next batch goes. */
  constructor(name: string, file: VfsFile, end: number) {
    this.name = name;
    this.#file = file;
    this.#end = end;
  }

  /** Initializes a new file that contains only its header. */
  static create(name: string, file: VfsFile): SimFile {
    const header = encodeFileHeader();
    file.writeSync([header], 0);
    return new SimFile(name, file, header.length);
  }

  get bytes(): number {
    return this.#end;
  }

  /** Writes the frames and optionally syncs the file. After an error, the next append reuses the same offset. */
  append(frames: readonly Uint8Array[], sync: boolean, done: Done): void {
    assert(!this.#busy && this.#onIdle === null, 'one write at a time');
    this.#busy = true;
    const finish = (error: Error | null): void => {
      this.#busy = false;
      if (error === null) this.#end += bytesOf(frames);
      if (this.#onIdle !== null) this.#onIdle();
      else done(error);
    };
    this.#file.write(frames, this.#end, (error) => {
      if (error !== null || !sync || this.#onIdle !== null) finish(error);
      else this.#file.sync(finish);
    });
  }

  /** Writes and syncs the frames synchronously. */
  appendSync(frames: readonly Uint8Array[]): void {
    this.#file.writeSync(frames, this.#end);
    this.#file.syncSync();
    this.#end += bytesOf(frames);
  }

  /** Closes the file once no write is in flight, then calls `closed`. A pending append's `done` is never called. */
  close(closed: () => void): void {
    const close = (): void => {
      this.#file.close();
      closed();
    };
    if (this.#busy) this.#onIdle = close;
    else close();
  }
}
