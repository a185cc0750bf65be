import { assert } from '../../base/assert.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Prng } from '../../base/prng.ts';
import { SEGMENT_HEADER_BYTES, encodeSegmentHeader } from './format.ts';
import type { SegmentSizes } from './segment-sizes.ts';
import { segmentName, type OpenSegment, type Segment } from './segment.ts';
import type { Vfs, VfsFile, VfsDirectory } from './vfs.ts';

/** The suffix of a segment file that is still being created. The next start removes any that a crash left behind. */
export const UNFINISHED_SUFFIX = '.tmp';

/** The suffix of a retired segment file that is kept for reuse. */
export const SPARE_SUFFIX = '.spare';

/**
 * The maximum number of spare files: as many segments as one compaction frees under load, which is also what the log
 * needs until the next compaction.
 */
const SPARES_MAX = 2;

const RETRY_MS = 1_000;

export interface ReserverOptions {
  readonly sizes: Pick<SegmentSizes, 'bytes' | 'bytesMin'>;
  readonly prng: Prng;
  readonly clock: Clock;
  /** The spare files left by a previous process. */
  readonly spares: readonly Spare[];
}

export type Spare = Pick<Segment, 'path' | 'size'>;

export interface ReserverEvents {
  /** Called after each attempt, whether it produced a segment or will be retried. */
  onSettled(): void;
  /** See `WalEvents.onSpace`. */
  onSpace(error: Error | null): void;
  onFatal(error: Error): void;
}

/**
 * Creates the next segment in the background before it is needed: allocates its blocks, then makes its header
 * and its name durable. A file with a segment name therefore always has a complete header, and a full disk is
 * detected long before an entry needs the space. The file holds no log data yet, so a failed attempt is
 * simply retried.
 *
 * Files that the log no longer needs are reused. Creating a file means filling it with zeroes, which doubles
 * the bytes written, and freeing one blocks some disks for tens of milliseconds. The last file beside the current
 * segment is never freed, whatever its size, because another program could take its space.
 */
export class SegmentReserver {
  readonly #vfs: Vfs;
  readonly #directory: VfsDirectory;
  readonly #options: ReserverOptions;
  readonly #events: ReserverEvents;
  #ready: OpenSegment | null = null;
  /** The sequence number of the segment that is being created or awaits a retry. */
  #wanted: number | null = null;
  /** The size that it needs at least, for a record that is waiting. */
  #bytesMin = 0;
  #busy = false;
  /** The size of the existing file that is being truncated or turned into a segment. */
  #reusedBytes = 0;
  /** Why the last attempt failed. */
  #error: Error | null = null;
  #retry: Timer | null = null;
  /** The retired files that are kept for reuse. */
  #spares: Spare[];
  #conservesSpace = false;
  #closed: (() => void) | null = null;

  constructor(vfs: Vfs, directory: VfsDirectory, options: ReserverOptions, events: ReserverEvents) {
    this.#vfs = vfs;
    this.#directory = directory;
    this.#options = options;
    this.#events = events;
    this.#spares = [...options.spares];
  }

  /** The reserved segment, once it is ready for use. */
  get ready(): OpenSegment | null {
    return this.#ready;
  }

  /** True while a segment is being created, or a spare file is being truncated. */
  get busy(): boolean {
    return this.#busy;
  }

  /** True if no segment is ready or requested. */
  get idle(): boolean {
    return this.#ready === null && this.#wanted === null;
  }

  get conservesSpace(): boolean {
    return this.#conservesSpace;
  }

  /** See `Wal.conserveSpace`. */
  conserveSpace(isOn: boolean): void {
    this.#conservesSpace = isOn;
    if (isOn) this.removeSpares();
  }

  /** A spare file stays only if it will become the next segment. */
  removeSpares(): void {
    this.#removeSpares(this.#spares.slice(this.#ready === null ? 1 : 0));
  }

  removeAllSpares(): void {
    this.#removeSpares(this.#spares);
  }

  /** Removes the spare files that have another size than new segments. The last one stays, and is truncated if it is too large. */
  removeUnfitSpares(): void {
    if (this.#busy) return;
    const { bytes } = this.#options.sizes;
    const unfit = this.#spares.filter(({ size }) => size !== bytes);
    const last = this.#ready === null && unfit.length === this.#spares.length ? unfit.pop() : undefined;
    this.#removeSpares(unfit);
    if (last !== undefined && last.size > bytes) this.#truncate(last, bytes);
  }

  /** Reserves the ready segment again with the current size, in the same file if `reusesFile`. */
  replace(reusesFile: boolean): void {
    const { file, path, size, sequence } = this.take();
    file.close();
    const spare = { path: path + SPARE_SUFFIX, size };
    if (!reusesFile || this.#spares.length > 0 || this.#attempt(() => this.#vfs.rename(path, spare.path))) {
      // A file that stays, also after a crash, is an empty segment. It is replaced or adopted.
      this.#attempt(() => this.#vfs.remove(path));
      return this.reserve(sequence, 0);
    }
    // A segment that is shorter than its header says counts as damaged, so the name changes durably first.
    this.#wanted = sequence;
    this.#bytesMin = 0;
    this.#reusedBytes = size;
    this.#busy = true;
    this.#directory.sync((error) => {
      this.#busy = false;
      if (this.#closed !== null) return this.#closed();
      if (error !== null) return this.#events.onFatal(error);
      this.#spares.push(spare);
      this.#create();
    });
  }

  /** Takes over a segment that a previous process reserved. */
  adopt(segment: OpenSegment): void {
    this.#ready = segment;
  }

  take(): OpenSegment {
    const segment = this.#ready;
    assert(segment !== null, 'a segment is taken when one is ready');
    this.#ready = null;
    return segment;
  }

  /** Starts creating the segment with this sequence number. It is larger than usual if `bytesMin` requires that. */
  reserve(sequence: number, bytesMin: number): void {
    assert(this.#ready === null && this.#wanted === null, 'one segment is reserved at a time');
    this.#wanted = sequence;
    this.#bytesMin = bytesMin;
    if (!this.#busy) this.#create();
  }

  /** Retries a failed attempt immediately, because space may have been freed. */
  tryAgain(): void {
    if (this.#retry !== null) this.#create();
  }

  /** The total size of the reserved segment and the spare files. */
  get bytes(): number {
    const nextBytes = this.#busy ? this.#reusedBytes : (this.#ready?.size ?? 0);
    return this.#spares.reduce((sum, { size }) => sum + size, nextBytes);
  }

  /**
   * Renames or unlinks a segment that the log no longer needs. Call the returned function once that is
   * durable: it keeps the file as a spare or frees it, and then calls back.
   */
  retire({ path, size }: Segment): ReturnType<Vfs['detach']> {
    const isLast = this.#ready === null && this.#spares.length === 0;
    if (!isLast && (size !== this.#options.sizes.bytes || this.#spares.length >= SPARES_MAX))
      return this.#vfs.detach(path);
    const spare = path + SPARE_SUFFIX;
    this.#vfs.rename(path, spare);
    return (done) => {
      this.#spares.push({ path: spare, size });
      done();
    };
  }

  /** Calls back once no operation is in progress. */
  close(done: () => void): void {
    this.#retry?.cancel();
    this.#retry = null;
    this.#closed = done;
    this.#ready?.file.close();
    if (!this.#busy) done();
  }

  #removeSpares(spares: readonly Spare[]): void {
    this.#spares = this.#spares.filter((spare) => !spares.includes(spare));
    // If a file cannot be removed, the next start finds it again.
    for (const { path } of spares) this.#attempt(() => this.#vfs.remove(path));
  }

  /** Shortens a spare file in the background, or removes it if that fails. A segment that is wanted meanwhile is created afterwards. */
  #truncate(spare: Spare, size: number): void {
    this.#retry?.cancel();
    this.#retry = null;
    this.#spares = this.#spares.filter((other) => other !== spare);
    this.#reusedBytes = spare.size;
    this.#busy = true;
    this.#openSpare(spare.path, (openError, file) => {
      const end = (error: Error | null): void => {
        file?.close();
        this.#busy = false;
        if (this.#closed !== null) return this.#closed();
        if (error === null) this.#spares.push({ ...spare, size });
        else this.#removeSpares([spare]);
        if (this.#wanted !== null) this.#create();
      };
      if (file === null) end(openError);
      else file.truncate(size, end);
    });
  }

  /** Prefers the newest spare, which is the most likely to be in the page cache. */
  #takeSpare(bytesMin: number): Spare | undefined {
    const at = this.#spares.findLastIndex(({ size }) => size >= bytesMin);
    return at < 0 ? undefined : this.#spares.splice(at, 1)[0];
  }

  /** With `smaller`, the segment takes the size of that spare file. */
  #create(smaller?: Spare): void {
    this.#retry?.cancel();
    this.#retry = null;
    assert(this.#wanted !== null && !this.#busy, 'a segment is requested and none is being created');
    const sequence = this.#wanted;
    const path = `${this.#directory.path}/${segmentName(sequence)}`;
    const { prng, sizes } = this.#options;
    const id = 1 + prng.below(2 ** 32 - 1);
    const wantedBytes = Math.max(sizes.bytes, this.#bytesMin);
    const spare = smaller ?? this.#takeSpare(wantedBytes);
    if (spare !== undefined && spare.size > wantedBytes) return this.#truncate(spare, wantedBytes);
    const size = spare?.size ?? wantedBytes;
    const from = spare?.path ?? path + UNFINISHED_SUFFIX;
    this.#reusedBytes = spare?.size ?? 0;
    this.#busy = true;
    const made = (error: Error | null, file: VfsFile | null): void => {
      const renameError = error ?? this.#attempt(() => this.#vfs.rename(from, path));
      if (renameError !== null || file === null) {
        file?.close();
        this.#failed(renameError ?? new Error('no file'), from);
        return;
      }
      this.#directory.sync((syncError) => {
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
    else this.#openSpare(spare.path, opened);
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
      // A failed directory sync is fatal, because other entries of the directory may be lost too.
      segment.file.close();
      this.#events.onFatal(syncError);
      return;
    }
    this.#ready = segment;
    this.#wanted = null;
    this.removeUnfitSpares();
    this.#report(null);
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
    const bytesMin = Math.max(this.#bytesMin, this.#options.sizes.bytesMin);
    const smaller = codeOf(error) === 'ENOSPC' ? this.#takeSpare(bytesMin) : undefined;
    if (smaller !== undefined) return this.#create(smaller);
    this.#retry = this.#options.clock.setTimer(RETRY_MS, () => this.#create());
    this.#report(error);
    this.#events.onSettled();
  }

  #report(error: Error | null): void {
    const hasChanged = codeOf(error) !== codeOf(this.#error);
    this.#error = error;
    if (hasChanged) this.#events.onSpace(error);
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

/** Returns the error's code, or its message if it has no code, or null if there is no error. */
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
