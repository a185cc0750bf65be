/** Backups and restores. */
import { withTexts, type BackupReport, type RestoreOrigin } from '../../../api/backup-notes.ts';
import { ageText } from '../../../base/age-text.ts';
import { counted } from '../../../base/counted.ts';
import { AWAITING_RESTORE } from '../../../state/access/access.ts';
import { halfRestored, type BackupSchedule } from '../../../state/backup/restore.ts';
import { perCluster } from '../facts.ts';
import type { ReplicationFields } from '../member-status.ts';
import type { ServerParts } from '../parts.ts';
import { all, type Fields, type Metrics, type Problems } from '../subsystem.ts';
import type { ProcessFields } from './process.ts';
import type { StoreFields } from './store.ts';
import type { TlsFields } from './tls.ts';

export interface BackupFields {
  /** When the cluster's last backup was taken, as Unix time in milliseconds, or null. */
  readonly lastBackupAt: number | null;
  /**
   * The time since the last moment that the continuous backup has confirmed as restorable, or else since its start. Null without
   * one.
   */
  readonly backupLagMs: number | null;
  /**
   * The Unix time in milliseconds up to which the continuous backup has confirmed that every write can be restored. Null without
   * one, and until its first snapshot is complete.
   */
  readonly backupRestorableAt: number | null;
  /** The last backup that `kvraft backup --every` has taken, or null. */
  readonly backupSchedule: BackupSchedule | null;
  /** What the backup commands have reported. Absent if nothing. */
  readonly backupReport?: BackupReport;
  /** Absent unless a full restore has filled the cluster at cluster version 5 or later. */
  readonly restoredFrom?: RestoreOrigin;
  /** Present while a cluster that was founded again refuses applications, until a backup is restored. */
  readonly awaitsRestore?: true;
}

export const fields: Fields<BackupFields> = {
  lastBackupAt: { read: ({ machine }) => machine.lastBackupMs, othersSee: all },
  backupLagMs: { read: backupLagMs, othersSee: all },
  backupRestorableAt: { read: ({ machine }) => machine.archived?.timeMs || null, othersSee: all },
  backupSchedule: { read: ({ machine }) => machine.backupSchedule, othersSee: all },
  backupReport: {
    read: ({ machine }) => machine.backupReport ?? undefined,
    othersSee: (report) => withTexts(report, (text) => text && '(hidden)'),
  },
  restoredFrom: { read: ({ machine }) => machine.restoredFrom ?? undefined, othersSee: all },
  awaitsRestore: { read: ({ opening }) => opening.awaitsRestore || undefined, othersSee: all },
};

function backupLagMs({ machine: { archived, epochMs }, replica }: ServerParts): number | null {
  if (archived === null) return null;
  return Math.max(0, replica.logTime.nowMs() + (epochMs ?? 0) - (archived.timeMs || archived.startedMs));
}

/** A scheduled backup can be late by its interval, within these bounds, because it takes time and may be retried. */
const BACKUP_DELAY_MS_MIN = 120_000;
const BACKUP_DELAY_MS_MAX = 2 * 3_600_000;

/** The wall-clock time after which the next scheduled backup is overdue. */
const backupDueAt = ({ takenAtMs, everyMs }: BackupSchedule): number =>
  takenAtMs + everyMs + Math.min(Math.max(everyMs, BACKUP_DELAY_MS_MIN), BACKUP_DELAY_MS_MAX);

export const metrics: Metrics = (to, parts) => {
  const { machine } = parts;
  to.seconds(
    'kvraft_backup_timestamp_seconds',
    'Unix time of the last backup, or 0 if there was none.',
    machine.lastBackupMs,
  );
  to.seconds(
    'kvraft_backup_lag_seconds',
    'Time since the continuous backup last had all writes, or 0 if there is none.',
    backupLagMs(parts),
  );
  to.seconds(
    'kvraft_backup_due_timestamp_seconds',
    'Unix time after which the next scheduled backup is overdue, or 0 if there is no schedule.',
    machine.backupSchedule && backupDueAt(machine.backupSchedule),
  );
  to.gauge('kvraft_restoring', 'Whether a backup is only partly restored.', machine.isHalfRestored);
};

type Status = ReplicationFields & BackupFields & ProcessFields & StoreFields & TlsFields;

/** These two thresholds are those of the alerts in deploy/alerts.yaml. */
const BACKUP_LAG_MS_MAX = 120_000;
const BACKUP_AGE_MS_MAX = 26 * 3_600_000;

const VERIFICATION_DELAY_MS_MIN = 3_600_000;
const FIRST_BACKUP_MS_MAX = 10 * 60_000;

export const isRestoring = ({ waiting }: ReplicationFields): boolean => waiting === halfRestored().message;

export const problems = {
  'restore-incomplete': {
    severity: 'critical',
    rank: 120,
    meaning: 'A backup is only partly restored, so the cluster refuses reads and writes.',
    find: perCluster((newest, { command }) =>
      isRestoring(newest)
        ? {
            summary: 'a backup is only partly restored, so the cluster refuses reads and writes',
            nextStep: `if \`kvraft restore\` is no longer running, run it again to resume, or run ${command('restore --discard')}`,
          }
        : null,
    ),
  },
  'restore-awaited': {
    severity: 'critical',
    rank: 130,
    meaning: 'All servers have started without data, and refuse applications until a restore.',
    find: perCluster((newest, { command }) =>
      newest.awaitsRestore === true && !isRestoring(newest)
        ? {
            summary:
              'all servers have started without data, so the cluster refuses applications until a backup is restored',
            nextStep: `run ${command('restore <location>')}; to start without data instead, run ${command(`role remove ${AWAITING_RESTORE}`)}, and create any missing users`,
          }
        : null,
    ),
  },
  'backup-lagging': {
    severity: 'warning',
    rank: 410,
    meaning: 'The continuous backup is more than two minutes behind.',
    find: perCluster(({ backupLagMs }, { command }) => {
      if ((backupLagMs ?? 0) <= BACKUP_LAG_MS_MAX) return null;
      return {
        summary: `the continuous backup is ${ageText(backupLagMs ?? 0)} behind, so newer writes cannot be restored`,
        nextStep: `check that \`kvraft backup --continuous\` is running, and read its log; if it has been retired, run ${command('backup discontinue')}`,
      };
    }),
  },
  'backup-overdue': {
    severity: 'warning',
    rank: 420,
    meaning: 'The next scheduled backup is late.',
    find: perCluster(({ backupSchedule: schedule }, { nowMs, command }) => {
      if (schedule === null || nowMs <= backupDueAt(schedule)) return null;
      return {
        summary: `the last scheduled backup is ${ageText(nowMs - schedule.takenAtMs)} old, but their interval is ${ageText(schedule.everyMs)}`,
        nextStep: `check that \`kvraft backup --every\` is running, and read its log; if it has been retired, run ${command('backup discontinue')}`,
      };
    }),
  },
  /** A verification can take hours, so it is late only after a further interval. */
  'backup-unverified': {
    severity: 'warning',
    rank: 430,
    meaning: 'The last verification of the backup has failed, or the next one is late.',
    find: perCluster(({ backupReport }, { nowMs, command }) => {
      const { everyMs = Infinity, triedAtMs = nowMs, failure = '' } = backupReport?.verification ?? {};
      if (failure !== '')
        return {
          summary: `the backup failed its verification ${ageText(nowMs - triedAtMs)} ago: ${failure}`,
          nextStep:
            'correct that cause, and check with `kvraft backup verify`; if the backup itself is damaged, take one to another location now',
        };
      if (nowMs - triedAtMs <= everyMs + Math.max(everyMs, VERIFICATION_DELAY_MS_MIN)) return null;
      return {
        summary: `the backup was last verified ${ageText(nowMs - triedAtMs)} ago, but the interval is ${ageText(everyMs)}`,
        nextStep: `check that \`kvraft backup --verify-every\` is running, and read its log; if it has been retired, run ${command('backup discontinue')}`,
      };
    }),
  },
  'backup-not-freed': {
    severity: 'warning',
    rank: 440,
    meaning: 'The backup cannot delete old objects, so its storage keeps growing.',
    find: perCluster(({ backupReport: { garbage } = {} }) =>
      garbage === undefined
        ? null
        : {
            summary: `the backup cannot delete ${counted(garbage.objects, 'old object')}, so its storage keeps growing: ${garbage.cause}`,
            nextStep:
              'allow it to delete objects, or keep backups for as long as the storage locks them; it retries by itself',
          },
    ),
  },
  /** TLS and several voters distinguish a production cluster from a trial. The delay leaves time to start the backups. */
  'backup-missing': {
    severity: 'notice',
    rank: 450,
    meaning: 'A cluster with TLS, several voters and keys has never been backed up.',
    find: perCluster(({ lastBackupAt, backupLagMs, tls, voters, keys, uptimeMs }) =>
      lastBackupAt === null &&
      backupLagMs === null &&
      tls !== undefined &&
      voters.length > 1 &&
      keys > 0 &&
      uptimeMs > FIRST_BACKUP_MS_MAX
        ? {
            summary: 'no backup of this cluster has been taken',
            nextStep: 'start `kvraft backup --continuous`; if it should be running, read its log',
          }
        : null,
    ),
  },
  /** The cluster does not know the schedule of a cron job, nor whether there is one. */
  'backup-old': {
    severity: 'notice',
    rank: 460,
    meaning: 'The last backup is more than 26 hours old, and none is continuous or scheduled.',
    find: perCluster(({ lastBackupAt, backupLagMs, backupSchedule }, { nowMs }) => {
      const ageMs = nowMs - (lastBackupAt ?? nowMs);
      if (backupLagMs !== null || backupSchedule !== null || ageMs <= BACKUP_AGE_MS_MAX) return null;
      return {
        summary: `the last backup is ${ageText(ageMs)} old`,
        nextStep:
          'check the job that runs `kvraft backup`, or schedule backups with `--every` or `--continuous`',
      };
    }),
  },
} satisfies Problems<Status>;
