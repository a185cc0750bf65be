import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { Prng } from '../../base/prng.ts';
import type { Durations } from '../../base/durations.ts';
import type { StateFiles } from '../../common/state-files.ts';
import type { Scrub } from '../../common/damage.ts';

/**
 * A key of the replicated state: one byte per character ("latin1"), so that keys work in a Map and compare in
 * byte order. The first character is the namespace. Each component that writes state owns some `namespaces`.
 */
export type StateKey = string;

/** The first character of each kind of key, grouped by the component that owns it. */
export const namespaces = {
  /** Written by the store itself: the position, and the chunks of long keys. */
  store: 'm',
  /** Written by the replica: cluster id, configuration, members. */
  replica: 'r',
  /** Written by the key-value state machine. */
  record: 'k',
  expiry: 'x',
  elapsedExpiry: 'X',
  wallExpiry: 'W',
  importedExpiry: 'I',
  fieldExpiry: 'f',
  session: 's',
  change: 'c',
  lease: 'l',
  leaseKey: 'L',
  leaseExpiry: 'y',
  user: 'u',
  role: 'g',
  quota: 'q',
  page: 'p',
  discarded: 'd',
  redis: 'R',
  pubsub: 'P',
  /** File chunks (`StateFiles`). They are stored as ordinary entries only if the storage has no real files. */
  file: 'h',
  machine: 'v',
} as const;

export interface RangeOptions {
  /** First key, inclusive. */
  readonly start: StateKey;
  /** End key, exclusive. */
  readonly end: StateKey;
  readonly reverse?: boolean;
  readonly limit?: number;
  /**
   * Also returns the tombstones that the scan passes, with empty values, so that the caller can bound its
   * work. The set of tombstones differs between servers.
   */
  readonly withDeleted?: boolean;
  /**
   * Selects keys whose values are not needed. They may be returned with empty values, which avoids reading
   * large values from disk.
   */
  readonly isHidden?: (key: StateKey) => boolean;
}

/**
 * Brings data into the page cache ahead of a read, so that the read does not block the event loop. It is only a hint: no
 * result depends on it.
 *
 * A trial is a function that reads from the storage and changes nothing. A read that may need the disk starts a fetch, and
 * ends the trial with an exception. Trials are repeated until they need no more fetches.
 */
export interface Prefetcher {
  /** True while reads miss the page cache. Otherwise prefetching would only cost time. */
  readonly isActive: boolean;
  /** The number of fetches so far, and of the loads that have timed out. */
  readonly fetchCount: number;
  readonly timeoutCount: number;
  /**
   * Returns false if the trials have nothing to wait for. Otherwise `done` is called later: when their data is in memory, after
   * `waitMsMax`, or when the storage closes.
   */
  load(trials: (() => void)[], waitMsMax: number, done: () => void): boolean;
  /** Runs the trials once, without waiting for their fetches. */
  start(trials: (() => void)[]): void;
  /** Runs a part of a trial. If it needs the disk, the rest of the trial still runs, so that their fetches overlap. */
  attempt(read: () => void): void;
}

/**
 * The ordered map of bytes in which a state machine keeps its state. Values are copied on write, and returned
 * values must not be modified.
 */
export interface StateStorage {
  /**
   * `forUpdate` means that the value will probably be replaced or removed. The next `put`
   * of the key may then overwrite the returned bytes.
   */
  get(key: StateKey, forUpdate?: boolean): Uint8Array | undefined;
  put(key: StateKey, value: Uint8Array): void;
  delete(key: StateKey): void;
  /** A lazy scan. The storage must not be written to until the scan ends. */
  range(options: RangeOptions): IterableIterator<[StateKey, Uint8Array]>;
  /**
   * Announces an incremental scan of a whole namespace. If the scan would have to sort many keys or skip many
   * tombstones, the storage removes that work in the background. `isPrepared` becomes true when it is done.
   */
  prepareScan?(namespace: StateKey): void;
  /** True once the work started by `prepareScan` is done. This differs between servers. */
  readonly isPrepared?: boolean;
  /**
   * Does a few milliseconds of the sorting that the next scan of this namespace would otherwise do at once. Returns true if little is
   * left. This differs between servers.
   */
  sortSome?(namespace: StateKey): boolean;
  /**
   * Returns up to `count` keys in order, at roughly even distances among those of the range that are on disk, with one lookup for
   * each. Some may not exist. This differs between servers.
   */
  sampleKeys?(range: Pick<RangeOptions, 'start' | 'end'>, count: number): StateKey[];
  /**
   * Requests a checkpoint, and calls back once everything written so far is durable. The callback gets an error if the
   * state is closed or replaced first. A storage without checkpoints lacks this method.
   */
  whenDurable?(done: (error: Error | null) => void): void;
  /** True if no checkpoint, complete or in progress, can refer to this file. It can then be removed at once. */
  isUnsaved?(file: string): boolean;
  /** Append-only files, for data that is too large to write with each checkpoint. */
  readonly files: StateFiles;
  /** Absent if reads never wait for a disk. */
  readonly prefetcher?: Prefetcher | undefined;
}

/** The log position up to which a state has been applied. */
export interface Position {
  readonly index: number;
  readonly term: number;
  /** The log time of the entry at `index`, in milliseconds. */
  readonly stampMs: number;
}

/** A state at one point in time. Returned values must not be modified. */
export interface SavedState {
  get(key: StateKey): Uint8Array | undefined;
  /** A lazy scan from `start` (inclusive) to `end` (exclusive). */
  range(options: Pick<RangeOptions, 'start' | 'end'>): IterableIterator<[StateKey, Uint8Array]>;
  /** Like `StateFile.read`. Absent if files are stored as ordinary entries. */
  readFile?(name: string, offset: number, length: number): Uint8Array;
}

/** A saved state that is held open across many event-loop iterations. It prevents old pages from being reused. */
export interface HeldState {
  readonly position: Position;
  /**
   * All reads, including each step of a scan, must run inside `reading`. Throws `SNAPSHOT_EXPIRED` once the
   * hold has ended.
   */
  read<T>(reading: (state: SavedState) => T): T;
  close(): void;
}

/**
 * A consistent state to send to a follower. It prevents old pages from being reused, so it expires when it is not read.
 */
export interface StoreSnapshot {
  readonly position: Position;
  /** Returns the next chunk of up to about `snapshotChunkBytes`, or null after the last. */
  next(): Uint8Array | null;
  close(): void;
}

/** A state that is being received. It is staged next to the current one until `commit`. */
export interface StoreInstall {
  /** Stages the next chunk, and throws if it is invalid. `done` provides backpressure from a slow disk. */
  write(chunk: Uint8Array, done: (error: Error | null) => void): void;
  /** Makes the staged state durable and complete; the current state is still in place. */
  finish(done: (error: Error | null) => void): void;
  /** Switches to the staged state atomically and durably. The store is then at the snapshot's position. */
  commit(): void;
  abort(): void;
}

export interface PinnedSpace {
  readonly ageMs: number;
  readonly bytes: number;
}

export interface StoreOptions {
  readonly clock: Clock;
  readonly prng: Prng;
  readonly logger?: Logger;
  /**
   * The size at which the active generation is frozen and written to disk, at the latest. The overlay holds
   * about twice as much during a checkpoint.
   */
  readonly checkpointBytes?: number;
  /**
   * The longest that applied writes wait for a checkpoint; an idle store checkpoints sooner. Infinity means
   * only when `checkpoint` is called, for in-memory state that is rewritten in full each time.
   */
  readonly checkpointIntervalMs?: number;
  /** The size of the read cache. Defaults to `checkpointBytes`. */
  readonly cacheBytes?: number;
  readonly prefetchThreadsMax?: number;
  /** How long a snapshot stays open without being read. */
  readonly snapshotIdleMsMax?: number;
}

/** State under a write overlay: applied at once in memory, written to disk by checkpoints in the background. */
export interface Store extends StateStorage {
  /** The position of the state in memory. */
  readonly position: Position;
  /** The position that a restart would recover. */
  readonly durablePosition: Position;
  /**
   * The index of the snapshot that the durable state came from, or 0 once a later index is durable. It
   * distinguishes a crash between installing a snapshot and resetting the log from a log that lost entries.
   */
  readonly installedIndex: number;
  /** Applied bytes that are so far durable only in the log. */
  readonly dirtyBytes: number;
  /** The number of entries that have been written during the running checkpoint, or 0 if none is running. */
  readonly checkpointLag: number;
  /** How long the disk took to commit each checkpoint. */
  readonly commitDurations: Durations;
  /** True once `close` has been called. */
  readonly isClosing: boolean;
  /** The size of the read cache. */
  readonly cachedBytes: number;
  /** The size of the state on disk, excluding a snapshot that is being received. */
  readonly bytesOnDisk: number;
  /** The part of `bytesOnDisk` that holds entries. It excludes free pages and `files`. */
  readonly entryBytesOnDisk: number;
  /** The part of `bytesOnDisk` that free pages take. */
  readonly freePageBytes: number;
  /** The size of the file that is mapped into memory, including the space that it holds. */
  readonly mappedBytes: number;
  /** The space that files hold beyond `bytesOnDisk`, in which the checkpoints of removals fit on a full disk. */
  readonly heldBytes: number;
  /** Whether `heldBytes` includes space for new pages. Without it, the rest does not make a checkpoint fit. */
  readonly holdsPages: boolean;
  /** Adjusts `heldBytes` to the size of the state, in the background. Call this periodically. */
  holdSpace(): void;
  /**
   * The error of the last checkpoint attempt (usually a full disk), or null if it succeeded. The checkpoint is retried,
   * or replaced by one that includes the later writes.
   */
  readonly checkpointError: Error | null;
  /** The number of attempts that have failed since the last checkpoint. */
  readonly checkpointFailures: number;
  /**
   * Called before a generation is frozen, to save about `bytesMax` of in-memory state to the storage. If it
   * returns false, it is called again in a later event-loop iteration. The generation is frozen as soon as it
   * returns true, unless the caller is `holdAppliedState`.
   */
  beforeFreeze: (bytesMax: number) => boolean;
  /** Called after a checkpoint changed `durablePosition`. */
  onCheckpoint: () => void;
  /** Called for each key that is read or written, as a sign of progress. The callback must not use the store. */
  onAccess: () => void;
  /** Called when the disk is damaged or failing. The store then writes nothing more. */
  onFatal: (error: Error) => void;
  /** Stops all checkpoints and calls `onFatal`, because the state can no longer be trusted. Idempotent. */
  fail(error: Error): void;
  /** Verifies the entries on disk, and the structure through which reads find them. */
  scrubEntries(): Scrub;
  /** Verifies the store's other files. Reads verify these too, so damage in them cannot cause a wrong result. */
  scrubFiles(): Scrub;
  /** Moves the state to this position, which covers all writes made so far. */
  advance(position: Position): void;
  /** Reports how far the local log is durable. A generation that ends after this index is not written yet. */
  setLogDurable(index: number): void;
  /**
   * Starts a checkpoint regardless of size. The freeze may be delayed, and then includes later writes. Does
   * nothing while a checkpoint is in progress.
   */
  checkpoint(): void;
  whenDurable(done: (error: Error | null) => void): void;
  /**
   * Makes checkpoints several times cheaper until `endBulk`, for filling a store that has few entries. They are then not durable, whatever
   * the store reports, so it must be discarded if it is closed or crashes first. It opens no snapshot meanwhile.
   */
  beginBulk(): void;
  /** Calls back like `whenDurable`. */
  endBulk(done: (error: Error | null) => void): void;
  /**
   * Returns the space that deleted entries left on disk to the file system, while reads and checkpoints continue. The store
   * also does this by itself when that space exceeds the space in use. It copies the entries if that leaves `spareBytes`
   * free. Otherwise it works in place, which delays checkpoints, and does nothing while a snapshot is open. With `erases`, it
   * always copies them, which leaves no byte of a deleted entry, and fails if the copy does not fit.
   */
  shrink(done: (error: Error | null) => void, spareBytes?: number, erases?: boolean): void;
  /** How long the oldest held state has been open, and the space that cannot be freed meanwhile. Null if none is open. */
  readonly pinned: PinnedSpace | null;
  /** The number of open snapshots and held states. Each keeps the space of the files that were replaced since it was opened. */
  readonly snapshotCount: number;
  /** Opens a snapshot of the state at `durablePosition`. */
  openSnapshot(): StoreSnapshot;
  /**
   * Holds the state at `durablePosition` open for reading. The hold expires when it is idle or when
   * concurrent writes use too much disk space. Throws `OVERLOADED`.
   */
  holdState(): HeldState;
  /**
   * Like `holdState`, but at `position`, without waiting for the disk. It calls `beforeFreeze` and copies the unfrozen writes in one
   * step, so use it only while checkpoints cannot complete.
   */
  holdAppliedState(): HeldState;
  /** Starts staging a state for `position`, which must match the position in the chunks. */
  beginInstall(position: Position): StoreInstall;
  /**
   * Waits for a checkpoint that is in progress or requested. With `savingMsMax`, it also checkpoints all later writes, but interrupts
   * that work after this time. The next start then completes it, from the journal or from the log.
   */
  close(done: (error: Error | null) => void, savingMsMax?: number): void;
}
