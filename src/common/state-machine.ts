/** A human-readable summary of a command. */
export interface CommandDescription {
  /** The operation, or the slowest one if the command has several. */
  readonly operation: string;
  /** The key, as one character per byte. */
  readonly key?: string;
  /** Set for a Redis command, whose key starts with the prefix of its database. */
  readonly isRedis?: true;
  /** The SHA-1 of a Lua script. */
  readonly script?: string;
  /** The number of operations, if there is more than one. */
  readonly operations?: number;
}

/** A time in which no leader served clients, as the leader after it describes it. */
export interface Outage {
  /** The timestamp of the last entry before the outage. */
  readonly lastStampMs: number;
  readonly durationMs: number;
}

/** What a majority of the servers' clocks say. An epoch is the wall-clock time at log time 0. */
export interface ClockReading {
  /** A majority of the clocks are at or ahead of this epoch. */
  readonly epochMsMin: number;
  /** A majority of the clocks are at or behind this epoch. Null if no peer answered: `epochMsMin` is then the leader's own, unconfirmed. */
  readonly epochMsMax: number | null;
  /** True if log time may have stood still since the last reading. Otherwise a difference means that the clocks were set. */
  readonly isAfterDowntime: boolean;
}

/** How full a disk is, best first. While space is `short`, servers free what they can. On a `nearly-full` disk, only the reserve is left. */
export const SPACE_LEVELS = ['ample', 'short', 'nearly-full'] as const;
export type SpaceLevel = (typeof SPACE_LEVELS)[number];

/** Lets a state machine adapt to the disk space. It can use this in its `deadlineCommand`, but the result of a command must not depend on it. */
export interface SpaceUser {
  /** Receives the level of this server's disk, and the best level that a quorum has. */
  report(local: SpaceLevel, cluster: SpaceLevel): void;
  /** Receives the space that the server uses or could use, and the part of it that new data can use, in bytes. */
  fitTo(usableBytes: number, freeBytes: number): void;
  /** True if the state has a cache, whose keys are rewritten far more often than their size suggests. */
  readonly hasCache: boolean;
  /** The changes that the state machine has not passed to its storage yet. */
  readonly unsavedBytes: number;
  /** Makes the next checkpoints free the space that is not in use. With `isUrgent`, they rewrite much for a small gain. */
  reclaim(isUrgent: boolean): void;
  /** True until those checkpoints have begun. */
  readonly isDefragmenting: boolean;
  /** True if the disk is full, but spare files have space for the next changes and for collecting any file afterwards. */
  readonly hasSpares?: boolean;
  /** Gives up all that this server can do without, because its disk is full. */
  shed(): void;
  /** True if `shed` would free history that is not compacted. */
  readonly hasHistory: boolean;
}

/** The replicated record of the members' memory. Each method returns null if the record needs no change. */
export interface MemoryRecord {
  /** Returns the command that records the memory of this server, which has this id. */
  reportCommand(server: number): Uint8Array | null;
  /** Returns the command that removes a server other than these. */
  removalCommand(servers: readonly number[]): Uint8Array | null;
}

/**
 * A state machine driven by the log. It must be deterministic, with no clock, randomness or I/O of its own.
 * All its state is in its storage, or is written there by `save`.
 */
export interface StateMachine<Result = unknown> {
  /**
   * Executes one command at log time `stampMs` and returns its reply. Never throws: invalid bytes also get a
   * reply. `beginsEntry` is true for the first command of a log entry, and `index` is that entry's index.
   * Checkpoints occur only between entries.
   */
  apply(command: Uint8Array, stampMs: number, beginsEntry: boolean, index: number): Result;
  /**
   * Writes in-memory state to the storage, about `bytesMax` bytes per call. Returns false if more remains.
   * The storage is complete only after a call that returns true, with nothing applied since.
   */
  save(bytesMax: number): boolean;
  /**
   * Called when the cluster version rises to `release` at log time `stampMs`. From then on, the machine may
   * use that release's features. It records the change in its storage.
   */
  upgrade?(release: number, stampMs: number): void;
  /**
   * True after an upgrade that the machine completes only in its next `load`. The caller must first make the state durable, and apply
   * nothing in between. Default: false.
   */
  readonly needsReload?: boolean;
  /** True while the rules of an earlier release apply the log, and until that reload. Default: false. */
  readonly isFrozen?: boolean;
  /** Summarizes a command by its operation at the index `at`, or returns null if that is not possible. */
  describe?(command: Uint8Array, at?: number): CommandDescription | null;
  /** Starts to fetch the data that a command will need. It is called only while the store's prefetcher is active. */
  readonly prefetch?: { startCommand(command: Uint8Array): void } | null;
  /** Whether any local client is waiting for changes and needs to learn of commits promptly. Default: false. */
  readonly isWatched?: boolean;
  /** An estimate of the time that the commands since the last `save` took beyond what their size suggests. Default: 0. */
  readonly replayMs?: number;
  /** The last entry that a continuous backup has stored. Later entries stay in the log for as long as they fit into its limit. */
  readonly archived?: { readonly index: number } | null;
  /** A replicated limit on the size of the log, which overrides that of the replica's options. */
  readonly logBytesMax?: number | undefined;
  readonly space?: SpaceUser;
  /**
   * Receives how many bytes one entry can add to a checkpoint on the disks of a quorum, or Infinity. As with `space`, only the
   * `deadlineCommand` can depend on it.
   */
  limitChanges?(bytesMax: number): void;
  readonly memory?: MemoryRecord;
  /** Loads the in-memory state from the storage, after opening it and after installing a snapshot. */
  load(): void;
  /** Digest of the whole state, as 16 hexadecimal digits; equal on all replicas at the same index. */
  stateHash(): string;
  /** The log time at which something is due (an expiry), or null. */
  nextDeadlineMs(): number | null;
  /** Returns the command, for the leader to append, that processes whatever is due at log time `nowMs`. */
  deadlineCommand(nowMs: number): Uint8Array;
  /**
   * Returns the command with which the leader resumes service after an outage, or null if none is needed. `isBehind` is
   * true if commands from before the outage are not applied yet.
   */
  resumeCommand?(outage: Outage, isBehind: boolean): Uint8Array | null;
  /** The wall-clock time at log time 0, or null if it is unknown. Absent if the machine has no wall clock. */
  readonly epochMs?: number | null;
  /** The upper bound of the last reading, from which the next downtime is measured, or Infinity if there is none. */
  readonly epochMsMax?: number;
  /** Returns the command that moves `epochMs` into the range of a reading. */
  clockCommand?(reading: ClockReading): Uint8Array;
}
