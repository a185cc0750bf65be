import type { Clock, Timer } from '../../base/clock.ts';
import type { Durations } from '../../base/durations.ts';
import { entryRecordBytes, writeEntry } from './batch-format.ts';
import { isOutOfSpace, stateClosed, type BackendWrite, type Done, type StoreBackend } from './backend.ts';
import type { Entry } from '../../common/byte-map.ts';
import type { Generation } from './generation.ts';
import type { Position } from './store.ts';

/**
 * The amount of work per slice (a fraction of a millisecond) and the pause after it, which leave most of the
 * event loop to requests. Slices grow under load, so that encoding stays ahead of new writes.
 */
const SLICE_COST = 96 * 1024;
const SLICE_PAUSE_MS = 1;
const ENCODED_PER_WRITTEN = 2;
/** The fixed cost of encoding an entry, expressed as the number of bytes that take as long. */
const ENTRY_COST_BYTES = 128;
const BUFFER_BYTES = 1024 * 1024;
const RETRY_AFTER_MS = 1_000;

/** The cost, in bytes, of encoding `entries` entries whose keys and values total `bytes`. */
export const checkpointCost = (entries: number, bytes: number): number => ENTRY_COST_BYTES * entries + bytes;

export interface CheckpointOptions {
  readonly backend: StoreBackend;
  readonly clock: Clock;
  readonly generation: Generation;
  /** Receives the duration of a successful commit. */
  readonly commitDurations: Durations;
  /** The cumulative cost of all writes to the store. */
  readonly writtenCost: () => number;
  /** The position of the on-disk state once the generation has been written. */
  readonly position: Position;
  /** Called for each entry as it is encoded, and again on each retry. */
  readonly onEntry: (entry: Entry) => void;
  readonly onCheckpoint: () => void;
  /** Called on a full disk or another transient error. The checkpoint retries automatically. */
  readonly onFull: (error: Error) => void;
  /** Called before each retry. It can cancel the checkpoint. */
  readonly beforeRetry: () => void;
  readonly onFatal: (error: Error) => void;
}

/**
 * Writes one frozen generation to the backend. It waits until the generation's last entry is durable in the
 * log, encodes the generation in slices, commits it, and retries while the disk is full.
 *
 * Entries are read in memory order, without a lookup for each. Encoded buffers go to the backend immediately,
 * because holding many megabytes here would trigger needless garbage collections.
 */
export class Checkpoint {
  readonly #options: CheckpointOptions;
  #state: 'waiting for the log' | 'encoding' | 'writing' | 'waiting for space' | 'ended' =
    'waiting for the log';
  #entries: Iterator<Entry> | null = null;
  #batch: BackendWrite | null = null;
  #buffer: Buffer<SharedArrayBuffer> = NO_BUFFER;
  #used = 0;
  /** The value of `writtenCost` at the start of the last slice. */
  #writtenBefore = 0;
  #isAlone = false;
  /** The pause before the next slice, or before a retry. */
  #timer: Timer | null = null;

  constructor(options: CheckpointOptions) {
    this.#options = options;
  }

  get generation(): Generation {
    return this.#options.generation;
  }

  /** True if the checkpoint is encoding or writing, and is not waiting for the log or for disk space. */
  get isInFlight(): boolean {
    return this.#state === 'encoding' || this.#state === 'writing';
  }

  /** Reports how far the local log is durable. The state on disk must never get ahead of the log. */
  setLogDurable(index: number): void {
    if (this.#state === 'waiting for the log' && this.#options.position.index <= index) this.#begin();
  }

  /** Suppresses all further callbacks. A backend write that has already started continues. */
  cancel(): void {
    this.#state = 'ended';
    this.#timer?.cancel();
  }

  #begin(): void {
    this.#state = 'encoding';
    this.#entries = this.#options.generation.entries.all();
    this.#batch = this.#options.backend.beginWrite();
    this.#writtenBefore = this.#options.writtenCost();
    this.#options.clock.defer(() => this.#encodeSlice());
  }

  /** Stops pausing between slices. Call when nothing else needs the event loop. */
  finish(): void {
    this.#isAlone = true;
  }

  #encodeSlice(): void {
    if (this.#state !== 'encoding' || this.#entries === null || this.#batch === null) return;
    const written = this.#options.writtenCost();
    const enough = Math.max(SLICE_COST, ENCODED_PER_WRITTEN * (written - this.#writtenBefore));
    this.#writtenBefore = written;
    for (let cost = 0; cost < enough;) {
      const step = this.#entries.next();
      if (step.done === true) return this.#commit(this.#batch);
      cost += this.#encode(step.value, this.#batch);
    }
    const { clock } = this.#options;
    if (this.#isAlone) clock.nextTurn(() => this.#encodeSlice());
    else this.#timer = clock.setTimer(SLICE_PAUSE_MS, () => this.#encodeSlice());
  }

  #encode(entry: Entry, batch: BackendWrite): number {
    const bytes = entryRecordBytes(entry);
    if (this.#used + bytes > this.#buffer.length) {
      this.#endBuffer(batch);
      const expected = Math.min(BUFFER_BYTES, this.#options.generation.bytes);
      this.#buffer = Buffer.from(new SharedArrayBuffer(Math.max(expected, bytes)));
    }
    this.#used = writeEntry(this.#buffer, this.#used, entry);
    this.#options.onEntry(entry);
    return checkpointCost(1, entry.bytes.length);
  }

  #endBuffer(batch: BackendWrite): void {
    if (this.#used > 0) batch.add(this.#buffer.subarray(0, this.#used));
    this.#buffer = NO_BUFFER;
    this.#used = 0;
  }

  #commit(batch: BackendWrite): void {
    const { clock, commitDurations, position, onCheckpoint, onFull, onFatal } = this.#options;
    this.#endBuffer(batch);
    this.#entries = null;
    this.#state = 'writing';
    const beganMs = clock.monotonicMs();
    batch.commit(position, (error) => {
      if (this.#state !== 'writing') return;
      if (error === null) {
        this.#state = 'ended';
        commitDurations.add(clock.monotonicMs() - beganMs);
        onCheckpoint();
      } else if (isOutOfSpace(error)) {
        this.#retryLater();
        onFull(error);
      } else {
        this.#state = 'ended';
        onFatal(error);
      }
    });
  }

  #retryLater(): void {
    this.#state = 'waiting for space';
    this.#timer = this.#options.clock.setTimer(RETRY_AFTER_MS, () => {
      this.#options.beforeRetry();
      if (this.#state === 'waiting for space') this.#begin();
    });
  }
}

/** The callers of `whenDurable`. Each waits for the first generation that is frozen after its call. */
export class CheckpointWaiters {
  #next: Done[] = [];
  #frozen: Done[] = [];

  get wantsCheckpoint(): boolean {
    return this.#next.length > 0;
  }

  add(done: Done): void {
    this.#next.push(done);
  }

  freeze(): void {
    this.#frozen = [...this.#frozen, ...this.#next.splice(0)];
  }

  durable(): void {
    for (const done of this.#frozen.splice(0)) done(null);
  }

  cancel(): void {
    for (const done of [...this.#frozen.splice(0), ...this.#next.splice(0)]) done(stateClosed());
  }
}

const NO_BUFFER = Buffer.from(new SharedArrayBuffer(0));
