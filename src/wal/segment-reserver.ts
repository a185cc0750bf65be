import { assert } from '../base/assert.ts';
import type { Clock, Timer } from '../base/clock.ts';
import type { Prng } from '../base/prng.ts';
import { SEGMENT_HEADER_BYTES, encodeSegmentHeader } from './format.ts';
import { segmentName, type OpenSegment, type Segment } from './segment.ts';
import type { Vfs, VfsFile, VfsFolder } from './vfs.ts';

/** What a file is called until it is a segment; a crash may leave one, which the next start removes. */
export const UNFINISHED_SUFFIX = '.tmp';

/** What a segment's file is called while it waits for another life as a segment. */
export const SPARE_SUFFIX = '.spare';

/** As many as one compaction lets go under load, and the log needs until the next. */
const SPARES_MAX = 2;

const RETRY_MS = 1_000;

/** The first segments grow up to the full size by this factor: a log that little is written to stays small. */
const GROWTH = 4;
const FULL_FROM = 3;
/** Smaller ones save nothing. */
const GROWN_BYTES_MIN = 64 * 1024;

/** How large a new file is for the segment with this sequence number. */
export function bytesOfSegment(sequence: number, segmentBytes: number): number {
  const share = GROWTH ** -Math.max(0, FULL_FROM - sequence);
  return Math.min(segmentBytes, Math.max(GROWN_BYTES_MIN, Math.floor(share * segmentBytes)));
}

export interface ReserverOptions {
  readonly segmentBytes: number;
  readonly prng: Prng;
  readonly clock: Clock;
  /** What an earlier process left of them: files of `segmentBytes`. */
  readonly spares: readonly string[];
}

export interface ReserverEvents {
  /** An attempt ended: a segment is ready, or it will be tried again. */
  onSettled(): void;
  /** As `WalEvents.onSpace`. */
  onSpace(error: Error | null): void;
  onFatal(error: Error): void;
}

/**
 * Makes the next segment ahead of its use, in the background: its blocks reserved, its header durable, its name
 * durable. So a file with a segment's name always has a whole header, and a full disk is known long before an
 * entry finds no place. Nothing of the log is in such a file yet: when making it fails, it is tried again.
 *
 * Files that the log needs no more are used again. To make one anew means to write it full of zeroes, as much as will ever
 * be written of the log itself, and freeing one keeps some disks busy for tens of milliseconds.
 */
export class SegmentReserver {
  readonly #vfs: Vfs;
  readonly #folder: VfsFolder;
  readonly #options: ReserverOptions;
  readonly #events: ReserverEvents;
  #ready: OpenSegment | null = null;
  /** The sequence number that is being made or waits to be tried again. */
  #wanted: number | null = null;
  #busy = false;
  /** Why the last attempt failed. */
  #error: Error | null = null;
  #retry: Timer | null = null;
  /** Paths of files that wait for another life as a segment. */
  readonly #spares: string[];
  #closed: (() => void) | null = null;

  constructor(vfs: Vfs, folder: VfsFolder, options: ReserverOptions, events: ReserverEvents) {
    this.#vfs = vfs;
    this.#folder = folder;
    this.#options = options;
    this.#events = events;
    this.#spares = [...options.spares];
  }

  /** The segment that waits to be used. */
  get ready(): OpenSegment | null {
    return this.#ready;
  }

  /** Whether a segment is being made at this moment. */
  get busy(): boolean {
    return this.#busy;
  }

  /** Whether there is neither a segment that waits nor one that is wanted. */
  get idle(): boolean {
    return this.#ready === null && this.#wanted === null;
  }

  /** Takes over one that an earlier process has made. */
  adopt(segment: OpenSegment): void {
    this.#ready = segment;
  }

  /** Hands the waiting segment out. */
  take(): OpenSegment {
    const segment = this.#ready;
    assert(segment !== null, 'a segment is taken when one is ready');
    this.#ready = null;
    return segment;
  }

  /** Starts to make the segment with this sequence number. */
  reserve(sequence: number): void {
    assert(this.#ready === null && this.#wanted === null, 'one segment is reserved at a time');
    this.#wanted = sequence;
    this.#create();
  }

  /** Space may have become free. */
  tryAgain(): void {
    if (this.#retry !== null) this.#create();
  }

  /** Bytes of all files that wait, as a segment or to become one. */
  get bytes(): number {
    return (this.#ready?.size ?? 0) + this.#spares.length * this.#options.segmentBytes;
  }

  /**
   * Takes a segment that the log needs no more its name. What comes back is to be called once that is durable: it keeps the
   * file as a spare, or frees it, and then calls back.
   */
  retire({ path, size }: Segment): ReturnType<Vfs['detach']> {
    if (size !== this.#options.segmentBytes || this.#spares.length >= SPARES_MAX)
      return this.#vfs.detach(path);
    const spare = path + SPARE_SUFFIX;
    this.#vfs.rename(path, spare);
    return (done) => {
      this.#spares.push(spare);
      done();
    };
  }

  /** Calls back once nothing is under way. */
  close(done: () => void): void {
    this.#retry?.cancel();
    this.#retry = null;
    this.#closed = done;
    this.#ready?.file.close();
    if (!this.#busy) done();
  }

  #create(): void {
    this.#retry?.cancel();
    this.#retry = null;
    assert(this.#wanted !== null && !this.#busy, 'a segment is wanted and none is being made');
    const sequence = this.#wanted;
    const path = `${this.#folder.path}/${segmentName(sequence)}`;
    const { prng, segmentBytes } = this.#options;
    const id = 1 + prng.below(2 ** 32 - 1);
    // The newest: the system is most likely to have it in memory.
    const spare = this.#spares.pop();
    const size = spare === undefined ? bytesOfSegment(sequence, segmentBytes) : segmentBytes;
    const from = spare ?? path + UNFINISHED_SUFFIX;
    this.#busy = true;
    const made = (error: Error | null, file: VfsFile | null): void => {
      const renameError = error ?? this.#attempt(() => this.#vfs.rename(from, path));
      if (renameError !== null || file === null) {
        file?.close();
        this.#failed(renameError ?? new Error('no file'), from);
        return;
      }
      this.#folder.sync((syncError) => {
        this.#busy = false;
        const segment = { sequence, id, path, size, file };
        this.#finish(syncError, { ...segment, end: SEGMENT_HEADER_BYTES, lastCrc: 0, lastIndex: 0 });
      });
    };
    const opened = (error: Error | null, file: VfsFile | null): void => {
      if (file === null) made(error, null);
      else writeHeader(file, encodeSegmentHeader({ id, sequence, size }), made);
    };
    if (spare === undefined) this.#vfs.createPreallocated(from, size, opened);
    else this.#openSpare(spare, opened);
  }

  #openSpare(path: string, done: (error: Error | null, file: VfsFile | null) => void): void {
    let file: VfsFile | null = null;
    const error = this.#attempt(() => (file = this.#vfs.open(path, false)));
    this.#options.clock.defer(() => done(error, file));
  }

  #finish(syncError: Error | null, segment: OpenSegment): void {
    if (this.#closed !== null) {
      segment.file.close();
      this.#closed();
      return;
    }
    if (syncError !== null) {
      // The folder's other names may be lost with this one.
      segment.file.close();
      this.#events.onFatal(syncError);
      return;
    }
    this.#ready = segment;
    this.#wanted = null;
    this.#tell(null);
    this.#events.onSettled();
  }

  #failed(error: Error, leftover: string): void {
    this.#busy = false;
    this.#attempt(() => {
      if (this.#vfs.exists(leftover)) this.#vfs.remove(leftover);
    });
    if (this.#closed !== null) {
      this.#closed();
      return;
    }
    this.#retry = this.#options.clock.setTimer(RETRY_MS, () => this.#create());
    this.#tell(error);
    this.#events.onSettled();
  }

  #tell(error: Error | null): void {
    const isNews = codeOf(error) !== codeOf(this.#error);
    this.#error = error;
    if (isNews) this.#events.onSpace(error);
  }

  #attempt(action: () => unknown): Error | null {
    try {
      action();
      return null;
    } catch (error) {
      return error instanceof Error ? error : new Error(String(error));
    }
  }
}

/** Null where there is no error. */
const codeOf = (error: Error | null): unknown => error && ('code' in error ? error.code : error.message);

function writeHeader(
  file: VfsFile,
  header: Uint8Array,
  done: (error: Error | null, file: VfsFile) => void,
): void {
  file.write([header], 0, (writeError) => {
    if (writeError === null) file.sync((syncError) => done(syncError, file));
    else done(writeError, file);
  });
}
