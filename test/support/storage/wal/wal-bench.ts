import assert from 'node:assert/strict';
import type { Clock } from '#dist/base/clock.js';
import { createPrng, type Prng } from '#dist/base/prng.js';
import { NO_MEMBER, type Entry, type HardState } from '#dist/common/log-records.js';
import { readerOf } from '#dist/verification/sim/disk-file.js';
import { SimDisk, type CrashChoices, type SimDiskOptions } from '#dist/verification/sim/disk.js';
import { Scheduler } from '#dist/verification/sim/scheduler.js';
import type { Vfs } from '#dist/storage/wal/vfs.js';
import type { RecoveredLog, Wal, WalBatch } from '#dist/storage/wal/wal-types.js';
import { openWal } from '#dist/storage/wal/wal.js';

export const DIRECTORY = 'data/log';

export const entry = (index: number, term = 1, text = `entry ${index} of term ${term}`): Entry => ({
  index,
  term,
  type: 'normal',
  stampMs: index * 10,
  data: Buffer.from(text),
});

/** Returns the entries from `first` to `last`, inclusive. */
export const entries = (first: number, last: number, term = 1): Entry[] =>
  Array.from({ length: last - first + 1 }, (_, at) => entry(first + at, term));

export const hardState = (term: number, votedFor = NO_MEMBER, commitIndex = 0): HardState => ({
  term,
  votedFor,
  commitIndex,
});

export const batch = (list: readonly Entry[], state: HardState | null = null, mustSync = true): WalBatch => ({
  hardState: state,
  entries: list,
  mustSync,
});

export interface LoadedLog extends RecoveredLog {
  readonly entries: readonly Entry[];
}

/** Reads all entries of a recovered log. */
export const withEntries = ({
  recovered,
  entries,
}: {
  recovered: RecoveredLog;
  entries: Wal['entries'];
}): LoadedLog => ({
  ...recovered,
  entries: [...entries.read(recovered.baseIndex + 1, recovered.lastIndex + 1)],
});

/** Summarizes a recovered log for comparison, with each entry as `index/term`. */
export function summary({ baseIndex, baseTerm, entries, hardState }: LoadedLog): {
  base: string;
  entries: string[];
  hardState: HardState;
} {
  return {
    base: `${baseIndex}/${baseTerm}`,
    entries: entries.map(({ index, term, data }) => {
      const text = Buffer.from(data).toString();
      assert.ok(!text.startsWith('entry') || text === `entry ${index} of term ${term}`, `${index}: ${text}`);
      return `${index}/${term}`;
    }),
    hardState,
  };
}

/** Asserts that the result is an error message, and returns it. */
export function textOf(result: unknown): string {
  assert.ok(typeof result === 'string', 'there is a message');
  return result;
}

/** A read-only Vfs over a disk image. */
export function imageVfs(image: ReadonlyMap<string, Uint8Array>): Vfs {
  const read = (path: string): Uint8Array => image.get(path) ?? assert.fail(`${path} is there`);
  const reading: Pick<Vfs, 'list' | 'exists' | 'readFile' | 'openReader'> = {
    list: (directory) =>
      [...image.keys()]
        .filter((path) => path.startsWith(`${directory}/`))
        .map((path) => path.slice(directory.length + 1))
        .sort(),
    exists: (path) => image.has(path),
    readFile: read,
    openReader: (path) => readerOf(read(path)),
  };
  return reading as Vfs;
}

export interface Incarnation {
  readonly vfs: Vfs;
  readonly wal: Wal;
  readonly recovered: LoadedLog;
  /** Ends the incarnation, so that none of its timers fire. */
  readonly end: () => void;
  /** The errors reported through `onFatal`. */
  readonly fatal: Error[];
  /** The error codes reported through `onSpace`, with null for a recovery. */
  readonly space: (string | null)[];
}

/** A simulated disk and virtual time, on which a log can be opened, crashed and reopened. */
export class WalBench {
  readonly scheduler = new Scheduler();
  readonly prng: Prng;
  readonly disk: SimDisk;
  readonly segmentBytes: number;
  incarnation: Incarnation;

  constructor(
    options: {
      seed?: number;
      segmentBytes?: number;
      image?: ReadonlyMap<string, Uint8Array>;
    } & Partial<SimDiskOptions> = {},
  ) {
    const { seed = 1, segmentBytes = 4_096, image, ...diskOptions } = options;
    this.prng = createPrng(seed);
    this.segmentBytes = segmentBytes;
    this.disk = new SimDisk({
      prng: this.prng,
      schedule: (delayMs, callback) => this.scheduler.schedule(delayMs, callback),
      ...diskOptions,
    });
    if (image !== undefined) this.disk.load(image);
    this.incarnation = this.start();
  }

  get wal(): Wal {
    return this.incarnation.wal;
  }

  /** Appends and waits for the acknowledgement. */
  append(list: readonly Entry[], state: HardState | null = null, mustSync = true): void {
    let done = false;
    this.wal.append(batch(list, state, mustSync), () => (done = true));
    this.until(() => done);
  }

  reset(index: number, term: number, state: HardState): void {
    let done = false;
    this.wal.reset(index, term, state, () => (done = true));
    this.until(() => done);
  }

  until(condition: () => boolean): void {
    assert.ok(
      this.scheduler.runUntil(condition, this.scheduler.nowMs + 60_000),
      'the condition holds within a minute',
    );
  }

  /** Runs until background work is done: markers are written, segments reserved and files removed. */
  rest(): void {
    this.scheduler.runFor(500);
  }

  close(): void {
    let done = false;
    this.wal.close((error) => {
      assert.equal(error, null);
      done = true;
    });
    this.until(() => done);
    this.incarnation.end();
  }

  /** Kills the process and starts the next one. */
  killed(): LoadedLog {
    this.incarnation.end();
    this.disk.crashProcess();
    return this.restart();
  }

  powerLost(choices?: CrashChoices): LoadedLog {
    this.incarnation.end();
    this.disk.losePower(choices);
    return this.restart();
  }

  restart(): LoadedLog {
    this.incarnation = this.start();
    return this.incarnation.recovered;
  }

  /** Creates the virtual clock for one incarnation. */
  clock(): { clock: Clock; end: () => void } {
    let alive = true;
    const setTimer: Clock['setTimer'] = (delayMs, callback) =>
      this.scheduler.schedule(delayMs, () => {
        if (alive) callback();
      });
    const clock: Clock = {
      monotonicMs: () => this.scheduler.nowMs,
      wallMs: () => 0,
      setTimer,
      defer: (callback) => void setTimer(0, callback),
      nextTurn: (callback) => void setTimer(0, callback),
    };
    return { clock, end: () => (alive = false) };
  }

  start(): Incarnation {
    const { clock, end } = this.clock();
    const vfs = this.disk.mount();
    const fatal: Error[] = [];
    const space: (string | null)[] = [];
    const { wal, recovered } = openWal(
      vfs,
      DIRECTORY,
      { segmentBytes: this.segmentBytes, prng: this.prng, clock },
      {
        onFatal: (error) => fatal.push(error),
        onSpace: (error: NodeJS.ErrnoException | null) => space.push(error?.code ?? null),
      },
    );
    return { vfs, wal, recovered: withEntries({ recovered, entries: wal.entries }), end, fatal, space };
  }
}
