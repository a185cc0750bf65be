import {
  diskError,
  type BackendInstall,
  type BackendSnapshot,
  type BackendWrite,
  type Done,
  type StoreBackend,
} from '#dist/storage/store/backend.js';
import { readRecords } from '#dist/storage/store/batch-format.js';
import { Generation } from '#dist/storage/store/generation.js';
import { LAST_KEY } from '#dist/storage/store/keys.js';
import { ZERO_POSITION } from '#dist/storage/store/position-record.js';
import type { Position, RangeOptions, StateKey } from '#dist/storage/store/store.js';

interface PendingWrite {
  readonly keys: readonly StateKey[];
  readonly position: Position;
  /** Completes the write. If `error` is set, nothing is written. */
  finish(error: Error | null): void;
}

export const diskFull = (): Error =>
  diskError(Object.assign(new Error('no space left'), { code: 'ENOSPC' }), 'cannot write');

/** A backend that lets the test decide when and how each write completes. */
export class FakeBackend implements StoreBackend {
  position: Position = ZERO_POSITION;
  installedIndex = 0;
  isInterrupted = false;
  bytesOnDisk = 0;
  entryBytesOnDisk = 0;
  readonly files = null;
  onFatal: (error: Error) => void = () => undefined;
  /** The write in progress. */
  pending: PendingWrite | null = null;
  /** The number of entries visited by scans. */
  visited = 0;
  /** The number of `get` calls. */
  gets = 0;
  installs: string[] = [];
  commitError: Error | null = null;
  closed = false;
  /** The entries of an interrupted write, returned by `unwritten`. */
  leftover: Generation | null = null;
  readonly #state = new Generation();

  /** Seeds the backend with existing data. */
  put(key: StateKey, value: Uint8Array): void {
    this.#state.put(key, value);
  }

  get(key: StateKey): Uint8Array | undefined {
    this.gets++;
    return this.#state.get(key) ?? undefined;
  }

  has(key: StateKey): boolean {
    return this.#state.get(key) !== undefined;
  }

  *range({ start, end, reverse = false }: RangeOptions): Generator<[StateKey, Uint8Array], undefined> {
    for (const [key, value] of this.#state.range(start, end, reverse)) {
      this.visited++;
      if (value !== null) yield [key, value];
    }
    return undefined;
  }

  unwritten(): Generation | null {
    return this.leftover;
  }

  beginWrite(): BackendWrite {
    const entries: [StateKey, Uint8Array | null][] = [];
    return {
      add: (records) => readRecords(records, (key, value) => void entries.push([key, value])),
      commit: (position, done) => {
        const finish = (error: Error | null): void => {
          this.pending = null;
          if (error === null) {
            for (const [key, value] of entries) {
              if (value === null) this.#state.remove(key);
              else this.#state.put(key, value);
            }
            this.position = position;
          }
          done(error);
        };
        this.pending = { keys: entries.map(([key]) => key), position, finish };
      },
    };
  }

  shrink(done: Done): void {
    done(null);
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

  beginInstall(): BackendInstall {
    return {
      write: () => this.installs.push('write'),
      finish: (done) => {
        this.installs.push('finish');
        done(null);
      },
      commit: () => {
        this.installs.push('commit');
        if (this.commitError !== null) throw this.commitError;
      },
      abort: () => this.installs.push('abort'),
    };
  }

  close(done: Done): void {
    this.closed = true;
    done(null);
  }
}
