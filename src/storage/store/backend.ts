import { KvraftError, messageOf } from '../../common/errors.ts';
import type { StateFiles } from '../../common/state-files.ts';
import type { Generation } from './generation.ts';
import type { DiskPrefetcher } from './prefetch/disk-prefetcher.ts';
import type { Position, RangeOptions, SavedState, StateKey } from './store.ts';
import type { Scrub } from '../../common/damage.ts';

/** Placeholder for a large value that a scan skipped because it may be hidden. Use `get` to read the value. */
export const UNREAD = new Uint8Array(0);

/** A view of the on-disk state at one moment. Writes made while the snapshot is open are not visible in it. */
export interface BackendSnapshot extends SavedState {
  readonly position: Position;
  /** False if `position` includes a journaled write that is durable but whose entries are not all in place yet. */
  readonly isWhole: boolean;
  /** Idempotent. The snapshot must not be read afterwards. */
  close(): void;
}

/** A batch that is being written to disk. */
export interface BackendWrite {
  /**
   * Adds encoded entries (batch-format.ts) in any order, each key at most once. The backend takes ownership
   * of the buffer.
   */
  add(records: Uint8Array<SharedArrayBuffer>): void;
  /**
   * Writes the added entries and the position. Once `done` is called with null, they are durable and visible
   * to reads. After a `NO_SPACE` error, the whole write can be retried. Nothing has changed, unless
   * `StoreBackend.isInterrupted` is true.
   */
  commit(position: Position, done: Done): void;
}

/** A state that is staged on disk next to the current one. Only one call may be in progress at a time. */
export interface BackendInstall {
  /** Stages encoded entries (batch-format.ts) in key order. The backend takes ownership of the buffer. */
  write(records: Uint8Array<ArrayBuffer>, done: Done): void;
  /** Makes the staged state durable, with its position. */
  finish(done: Done): void;
  /**
   * Durably switches to the staged state. No snapshot of the old state may be open. A write in progress on
   * the old state is discarded: its `done` is not called, and nothing more may be added to it. Throws on a
   * disk failure, after which a restart may find either state.
   */
  commit(): void;
  /** Removes the staged state. Pending `done` callbacks are not called. */
  abort(): void;
}

export interface BackendFiles extends StateFiles {
  /** Bytes that are not written yet. */
  readonly waitingBytes: number;
  /** The size of the removed files that snapshots are still reading. */
  readonly pinnedBytes: number;
  /** Whether a file was created after the last durable write. */
  isNew(name: string): boolean;
  /** Notes that the next write refers only to what the files hold now. On a full disk, later appends would make it fail. */
  noteFreeze(): void;
}

export type Done = (error: Error | null) => void;

/**
 * The layer below the overlay: a sorted map of bytes on disk that changes only by whole batches. Each batch
 * is committed atomically with the log position that it leads to. Callbacks are never called synchronously.
 */
export interface StoreBackend {
  /** The position that a restart would recover. */
  readonly position: Position;
  /** See `Store.installedIndex`. */
  readonly installedIndex: number;
  readonly bytesOnDisk: number;
  /** See `Store.entryBytesOnDisk`. */
  readonly entryBytesOnDisk: number;
  /** See `Store.freePageBytes`. Default: 0. */
  readonly freePageBytes?: number;
  /** See `Store.mappedBytes`. Default: `entryBytesOnDisk`. */
  readonly mappedBytes?: number;
  /** See `Store.heldBytes`. Default: 0. */
  readonly heldBytes?: number;
  /** See `Store.holdsPages`. Default: false. */
  readonly holdsPages?: boolean;
  holdSpace?(): void;
  /** Null if files are stored as ordinary entries. Data appended to a file becomes durable with the next write. */
  readonly files: BackendFiles | null;
  /** See `StateFiles.freeBytes`. Only for a backend without `files`. */
  freeBytes?(): number;
  /** True if the last write is durable, but not all of its entries are in place. It must be repeated before any other. */
  readonly isInterrupted?: boolean;
  /** See `StateStorage`. */
  readonly prefetcher?: DiskPrefetcher;
  /** Called when the backend has failed permanently. */
  onFatal: (error: Error) => void;
  /**
   * Returns the entries of an interrupted write, or null (the usual case). The position includes that write,
   * but reads do not see all of it. The caller fetches the entries once, overlays them, and writes them again
   * at the same position.
   */
  unwritten(): Generation | null;
  /** The caller may keep the returned bytes. */
  get(key: StateKey): Uint8Array | undefined;
  has(key: StateKey): boolean;
  /** A lazy scan. The caller enforces `limit`. Values may be `UNREAD`. */
  range(options: RangeOptions): Generator<[StateKey, Uint8Array], undefined>;
  /** See `StateStorage`. */
  sampleKeys?(range: Pick<RangeOptions, 'start' | 'end'>, count: number): StateKey[];
  /** Only one write may be in progress at a time. An abandoned write has no effect. */
  beginWrite(): BackendWrite;
  /** See `Store.beginBulk`. The first write that is committed after `endBulk` makes all entries durable. */
  beginBulk?(): void;
  endBulk?(): void;
  /** See `Store.shrink`. */
  shrink(done: Done, spareBytes: number, erases?: boolean): void;
  /** See `Store`. Absent in a backend that reads its disk only when it opens. */
  scrubEntries?(): Scrub;
  scrubFiles?(): Scrub;
  openSnapshot(): BackendSnapshot;
  beginInstall(position: Position): BackendInstall;
  /**
   * Requires that no snapshot is open and no install is in progress. A write in progress can end as an interrupted one. Calls back once
   * all resources are released.
   */
  close(done: Done): void;
}

/**
 * The faults that may be temporary, with the name that Node.js reports and the number that LMDB does. LMDB reports a full disk as EIO
 * when a page write is short.
 */
const TRANSIENT_FAULTS = [
  ['ENOSPC', 28, 'the disk is full'],
  ['EDQUOT', 122, 'disk quota exceeded'],
  ['EFBIG', 27, 'file too large'],
  ['EIO', 5, 'I/O error'],
  ['EROFS', 30, 'read-only file system'],
  ['EACCES', 13, 'permission denied'],
  ['EMFILE', 24, 'too many open files'],
  ['ENFILE', 23, 'too many open files in the system'],
  ['MDB_MAP_FULL', -30792, 'the state has reached its maximum size'],
] as const;

const faultOf = (error: unknown): (typeof TRANSIENT_FAULTS)[number] | undefined =>
  error instanceof Error && 'code' in error
    ? TRANSIENT_FAULTS.find(([name, number]) => error.code === name || error.code === number)
    : undefined;

/** Describes a disk error by its code, or that of its cause. Unlike its message, the result never contains a path. */
export function describeFault(error: unknown): string {
  if (!(error instanceof Error)) return "an unexpected error, which the server's log describes";
  const fault = faultOf(error);
  return fault === undefined ? describeFault(error.cause) : `${fault[0]}: ${fault[2]}`;
}

/** Converts a disk error to `NO_SPACE` if a later retry may succeed, and to `STORE_DAMAGED` otherwise. */
export function diskError(error: unknown, what: string): KvraftError {
  const isTransient = faultOf(error) !== undefined;
  return new KvraftError(isTransient ? 'NO_SPACE' : 'STORE_DAMAGED', `${what}: ${messageOf(error)}`, {
    retryable: isTransient,
    cause: error,
  });
}

export const stateClosed = (): KvraftError =>
  new KvraftError('STOPPED', 'the state was closed or replaced by a snapshot', { retryable: true });

const FULL_CODES: ReadonlySet<unknown> = new Set(['ENOSPC', 'EDQUOT', 28, 122]);

/** Whether an error or its cause is a lack of space. A `NO_SPACE` error can also stand for another temporary fault. */
export const isDiskFull = (error: unknown): boolean =>
  error instanceof Error && (('code' in error && FULL_CODES.has(error.code)) || isDiskFull(error.cause));

export const isOutOfSpace = (error: Error): boolean =>
  error instanceof KvraftError && error.code === 'NO_SPACE';

/** Whether more free space would help: the disk is full, or the server has refused a write to keep its reserve. */
export const lacksSpace = (error: Error): boolean =>
  isDiskFull(error) || (isOutOfSpace(error) && error.cause === undefined);
