/** What `kvraft restore` and a cluster exchange in order to replace the cluster's data. From release 7. */

/** The position of a step is stored in logs. */
export const RESTORE_STEPS = ['hold', 'release', 'clear'] as const;
export const RESTORE_NOTE_BYTES_MAX = 16 * 1024;

export const IMPORT_RUNNING =
  'a live import is writing to this cluster: complete it, or end it with kvraft import redis --detach';

/**
 * A step before the first block of a restore.
 *
 * - `hold` refuses reads and writes, but not backups. It takes over an earlier hold.
 * - `release` ends the hold of this attempt.
 * - `clear` deletes the data that this attempt holds, or that of an incomplete restore. It also accepts an empty store. The cluster
 *   then refuses clients until a restore is complete.
 */
export interface RestorePreparation {
  readonly step: (typeof RESTORE_STEPS)[number];
  /** A random number, which is the same in all steps of one command. */
  readonly attempt: number;
  /** The `attempt` in the status that the sender has seen. `clear` has no effect once another restore has begun. */
  readonly after: number;
  /** What a later command needs to finish the restore, with one character per byte. The cluster only stores it. */
  readonly note: string;
}

/** The size of a cluster's data, or of a backup's. */
export interface DataSummary {
  readonly keys: number;
  /** The Redis databases that have keys, in order. */
  readonly databases: readonly (readonly [database: number, keys: number])[];
  readonly libraries: number;
}

export interface RestoreStatus extends DataSummary {
  /** While `held`, the earlier data is intact. `partial` lasts from `clear` to the end of the restore. */
  readonly stage: 'none' | 'held' | 'partial';
  /** Identifies the last restore; 0 if there has been none. */
  readonly attempt: number;
  /** The id of the partly restored backup, or an empty string. */
  readonly backup: string;
  /** Empty at the stage `none`. */
  readonly note: string;
  /** The version of the last change. */
  readonly version: number;
  /** Whether a live import is running, which rules out a hold. */
  readonly isImporting: boolean;
}
