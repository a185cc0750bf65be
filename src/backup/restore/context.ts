/** What a full restore and the restore of a prefix share. */
import type { Client } from '../../client/index.ts';
import { versionAfter } from '../../client/restorer.ts';
import type { Progress, Reporter } from '../../common/reporter.ts';
import type { BackupHead } from '../../state/backup/format.ts';
import type { BackupSource } from '../source.ts';
import type { VerifiedBackup } from '../verify.ts';

/** The context of a running restore. */
export interface Restoring {
  readonly client: Client;
  readonly signal: AbortSignal;
  readonly source: BackupSource;
  readonly backup: VerifiedBackup;
  readonly reporter: Reporter;
  readonly progress: Progress;
  readonly info: (message: string) => void;
  readonly warn: (warning: string) => void;
}

/** What a restore has changed, or would change in a dry run. */
export interface RestoreEffects {
  /** The number of keys written. */
  readonly restored: number;
  /** The lower bound of new versions, or null if the versions are not raised. */
  readonly versionsAbove: number | null;
}

/** A version above all that the backup's cluster can have assigned until now. */
export const versionFloorOf = ({ version, highestVersion = version, takenAt }: BackupHead): number =>
  versionAfter(highestVersion, Date.parse(takenAt), Date.now());
