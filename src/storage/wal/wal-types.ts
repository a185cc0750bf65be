import type { Scrub } from '../../common/damage.ts';
import type { Durations } from '../../base/durations.ts';
import type { Entry, HardState } from '../../common/log-records.ts';
import type { EntryIndex } from './entry-index.ts';
import type { Done } from './vfs.ts';

/** The log as recovery found it. */
export interface RecoveredLog {
  /** All zero, with a vote of NO_MEMBER, if nothing was ever written. */
  readonly hardState: HardState;
  /** The position before the first entry: (0, 0), or the position of the last compaction or reset. */
  readonly baseIndex: number;
  readonly baseTerm: number;
  readonly lastIndex: number;
}

export interface WalBatch {
  readonly hardState: HardState | null;
  readonly entries: readonly Entry[];
  readonly mustSync: boolean;
}

export interface WalEvents {
  /**
   * Called when a write or sync of the log fails. Nothing that was not already durable may be acknowledged,
   * and the process must exit, because a sync after a failed sync proves nothing. No `done` is called after
   * this.
   */
  onFatal(error: Error): void;
  /**
   * Called with an error (usually a full disk) when the next segment cannot be reserved, and with null when
   * it can again. The replica stops or resumes accepting proposals. Called only when the condition changes.
   */
  onSpace(error: Error | null): void;
}

/** The write-ahead log as the replica uses it. */
export interface Wal {
  /** The entries whose writes have started. */
  readonly entries: Pick<
    EntryIndex,
    'lastIndex' | 'read' | 'termAt' | 'bytesAfter' | 'bytesBetween' | 'indexBefore'
  >;
  /** The last index that is synced to the local disk. */
  readonly durableIndex: number;
  /** The state made durable by the last sync. It still includes entries that a queued write will replace. */
  readonly synced: { readonly hardState: HardState; readonly lastIndex: number };
  /**
   * The number of times that the log has been opened, including now. It is unique to each process that used
   * the directory.
   */
  readonly openings: number;
  /** The total size of the log's files. */
  readonly bytesOnDisk: number;
  /** The space for records in the files that exist, which a full disk cannot take away. */
  readonly unusedBytes: number;
  /** The largest size of a segment. An entry must be somewhat smaller. */
  readonly segmentBytes: number;
  /** The size of new segments, which follows the write rate and `limitSegments`. */
  readonly newSegmentBytes: number;
  /** How long the oldest unfinished write or sync has been in flight, or 0 when idle. */
  readonly stalledMs: number;
  /** The time taken to write and sync each batch since the log was opened. */
  readonly syncDurations: Durations;
  /** The latest of these times, or 0 before the first sync. */
  readonly lastSyncMs: number;
  /** The number of syncs that have completed since the log was opened. */
  readonly syncCount: number;
  /**
   * Appends a batch. `done` callbacks run in call order, once the batch and all earlier ones are durable (or
   * merely written, if no batch since the last sync has `mustSync`). Appends that wait for a sync share the
   * next one.
   */
  append(batch: WalBatch, done: () => void): void;
  /** While this is on, writes can overlap. That leaves gaps between records, which take space. */
  allowGaps(isOn: boolean): void;
  /** Removes the segments that hold no entry above `index`. `term` is the term of the entry at `index`. */
  compact(index: number, term: number): void;
  /** True until the segments that a compaction has freed are removed, or kept as spare files. */
  readonly isCompacting: boolean;
  /** Removes the spare files, except one that will become the next segment. */
  removeSpares(): void;
  /**
   * Starts to replace all files with new ones, so that no byte of a compacted entry stays in them. Returns false if the log is busy
   * with a file, in which case the caller must try again.
   */
  renewFiles(): boolean;
  /** True until the files from before `renewFiles` are gone. That takes a compaction to `wantedCut`. */
  readonly hasOldFiles: boolean;
  /**
   * Limits the size of new segments, and replaces files that have become too large. Call this periodically. With 0, for a full
   * disk, the log keeps its current segment, because it may get no other.
   */
  limitSegments(bytesMax: number): void;
  /** While this is on, the log keeps no spare files, and prefers reusing an old segment to creating another. */
  conserveSpace(isOn: boolean): void;
  /**
   * The index up to which a compaction would free the old segments that are too large or being renewed, or all old ones while space is conserved.
   * Null if none is needed.
   */
  readonly wantedCut: number | null;
  /**
   * Discards all entries, so that the log continues after a snapshot at (index, term). Queued in order with appends.
   */
  reset(index: number, term: number, hardState: HardState, done: () => void): void;
  /** Verifies the durable part of the log. */
  scrub(): Scrub;
  /** Finishes pending writes, writes the durability marker, and closes the files. */
  close(done: Done): void;
}
