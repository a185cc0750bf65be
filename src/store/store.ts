import type { StateFiles } from '../base/state-files.ts';

/**
 * A key of the replicated state: bytes, one per character ("latin1"), so that keys work in a Map and compare in
 * byte order. The first character is the namespace; each folder that writes state owns some (see `namespaces`).
 */
export type StateKey = string;

/** Who owns which first character of a key. */
export const namespaces = {
  /** Written by the store itself: the position. */
  store: 'm',
  /** Written by the replica: cluster id, configuration, members. */
  replica: 'r',
  /** Written by the key-value state machine. */
  record: 'k',
  expiry: 'x',
  session: 's',
  change: 'c',
  lease: 'l',
  leaseKey: 'L',
  leaseExpiry: 'y',
  user: 'u',
  role: 'g',
  quota: 'q',
  /** Pieces of files (`StateFiles`), which no storage has among its other entries if it has a better place. */
  file: 'h',
  machine: 'v',
} as const;

export interface RangeOptions {
  /** First key, inclusive. */
  readonly start: StateKey;
  /** Last key, exclusive. */
  readonly end: StateKey;
  readonly reverse?: boolean;
  readonly limit?: number;
  /**
   * Deleted keys that the storage has to pass over come, too, with empty values, so that who may not walk for long can leave
   * off. Which ones these are is not the same on all servers.
   */
  readonly withDeleted?: boolean;
  /** Keys whose values do not matter: they may come with empty ones, which saves reading long ones from the disk. */
  readonly isHidden?: (key: StateKey) => boolean;
}

/**
 * The ordered map of bytes that a state machine keeps its state in. A value is copied on its way in; what is given out is
 * not to be changed.
 */
export interface StateStorage {
  /**
   * `isToGo`: it will be replaced or removed next, so there is no use in keeping it at hand. The next `put` of the key may then write over
   * what was given out.
   */
  get(key: StateKey, isToGo?: boolean): Uint8Array | undefined;
  put(key: StateKey, value: Uint8Array): void;
  delete(key: StateKey): void;
  /** A lazy walk; the storage must not be written to while it is under way. */
  range(options: RangeOptions): IterableIterator<[StateKey, Uint8Array]>;
  /**
   * All keys that begin with this character are going to be walked over, piece by piece. Where the storage would first have to put
   * very many in order, or to pass over very many that were deleted, it makes that unnecessary by and by: `isPrepared` says when.
   */
  prepareWalk?(namespace: StateKey): void;
  /** Not the same on all servers. */
  readonly isPrepared?: boolean;
  /** For what is too much to be written with everything else. */
  readonly files: StateFiles;
}

/** The log position that a state speaks of. */
export interface Position {
  readonly index: number;
  readonly term: number;
  /** Log time of that entry, in milliseconds. */
  readonly stampMs: number;
}

/** A state as it was at one moment. Nothing of what is given out is to be changed. */
export interface SavedState {
  get(key: StateKey): Uint8Array | undefined;
  /** A lazy walk from `start` up to `end`. */
  range(options: Pick<RangeOptions, 'start' | 'end'>): IterableIterator<[StateKey, Uint8Array]>;
}

/** A saved state that is held for somebody who reads it over many turns. It keeps old pages from being reused. */
export interface HeldState {
  readonly position: Position;
  /** Everything is read in here, walks that go on later, too. Throws `SNAPSHOT_EXPIRED` when the state is not held any more. */
  read<T>(reading: (state: SavedState) => T): T;
  close(): void;
}

/** A consistent state to send to a follower. Held only as long as it is read: it keeps old pages from being reused. */
export interface StoreSnapshot {
  readonly position: Position;
  /** The next piece of at most about `snapshotChunkBytes`; null after the last. */
  next(): Uint8Array | null;
  close(): void;
}

/** A state that is being received: staged beside the current one until `commit`. */
export interface StoreInstall {
  /** Takes the next piece. Throws when it is not one. Slow disks are waited for through `done`. */
  write(chunk: Uint8Array, done: (error: Error | null) => void): void;
  /** Makes the staged state durable and complete; the current state is still in place. */
  finish(done: (error: Error | null) => void): void;
  /** Switches to it atomically and durably; the store then stands at `position`. */
  commit(): void;
  abort(): void;
}

/** State under a write overlay: applied at once in memory, written to disk by checkpoints in the background. */
export interface Store extends StateStorage {
  /** What the state in memory speaks of. */
  readonly position: Position;
  /** What a restart would find. */
  readonly durablePosition: Position;
  /**
   * Index of the snapshot that the durable state came from, as long as no checkpoint came after it; else 0. Tells a
   * crash between the switch to a snapshot and the new log from a log that lost entries.
   */
  readonly installedIndex: number;
  /** Bytes applied that only the log has on disk. */
  readonly dirtyBytes: number;
  /** What is on disk and in memory, too. */
  readonly cachedBytes: number;
  /** What the state takes on disk; what is being received beside it not counted. */
  readonly bytesOnDisk: number;
  /** Why the last checkpoint failed, for want of space as a rule; it is retried. Null when it did not. */
  readonly checkpointError: Error | null;
  /**
   * Called before a generation is frozen, so that state kept in memory is put into the storage, about so many bytes of it.
   * Where it returns false it is called again in a later turn; the generation is frozen right after it returned true.
   */
  beforeFreeze: (bytesMax: number) => boolean;
  /** Called after a checkpoint changed `durablePosition`. */
  onCheckpoint: () => void;
  /** Called for each key that is looked up, which may have to wait for the disk. Nothing may be done to the store in it. */
  onGet: () => void;
  /** A damaged or failing disk below the store: the process must end. */
  onFatal: (error: Error) => void;
  /** The state now speaks of this position: all writes up to here belong to it. */
  advance(position: Position): void;
  /** Tells how far the local log is durable: a generation that ends above is not written before. */
  setLogDurable(index: number): void;
  /** Freezes what was applied, now or soon and then with what came meanwhile, and writes it to disk, whatever its size. Nothing happens while one is under way. */
  checkpoint(): void;
  /** A snapshot of `durablePosition`. */
  openSnapshot(): StoreSnapshot;
  /**
   * Holds the state of `durablePosition` for somebody who reads it, until he stops reading or what is written meanwhile takes too
   * much of the disk. Throws `OVERLOADED`.
   */
  holdState(): HeldState;
  /** Stages a state for `position`, which the chunks carry, too. */
  beginInstall(position: Position): StoreInstall;
  /** Waits for a checkpoint under way or asked for; does not start one. */
  close(done: (error: Error | null) => void): void;
}
