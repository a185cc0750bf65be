/** What the commands that keep backups report to the cluster, so that its status can show it. */

/** The position of a topic is stored in logs. */
export const BACKUP_TOPICS = ['period', 'garbage', 'verification'] as const;
export const NOTE_CHARS_MAX = 1_024;

/**
 * - `period`: the wall-clock time from which a continuous backup can restore every state, and its location, which for a
 *   directory includes the machine, as in `ssh://host/path/`.
 * - `garbage`: the number of objects that could not be deleted, and why.
 * - `verification`: the interval of the verifications, and why the latest has failed, or an empty text.
 */
export interface BackupNote {
  readonly topic: (typeof BACKUP_TOPICS)[number];
  readonly number: number;
  readonly text: string;
}

/** The latest note of each topic. Times are on the cluster's wall clock. */
export interface BackupReport {
  readonly period?: { readonly fromMs: number; readonly location: string } | undefined;
  readonly garbage?: { readonly objects: number; readonly cause: string } | undefined;
  readonly verification?:
    | {
        readonly everyMs: number;
        readonly triedAtMs: number;
        /** Null if none has succeeded. */
        readonly passedAtMs: number | null;
        readonly failure: string;
      }
    | undefined;
}

/** The cluster whose backup was restored, and when. */
export interface RestoreOrigin {
  readonly clusterId: string;
  readonly atMs: number;
}

/** The result is replicated as JSON, so its fields have a fixed order, and none is undefined. */
export function withNote(
  report: BackupReport,
  { topic, number, text }: BackupNote,
  nowMs: number,
): BackupReport {
  const passedAtMs = text === '' ? nowMs : (report.verification?.passedAtMs ?? null);
  const values = {
    period: { fromMs: number, location: text },
    garbage: number === 0 ? undefined : { objects: number, cause: text },
    verification: { everyMs: number, triedAtMs: nowMs, passedAtMs, failure: text },
  };
  return withTexts({ ...report, [topic]: values[topic] }, (each) => each);
}

/** Converts the texts of a report. */
export const withTexts = (
  { period, garbage, verification }: BackupReport,
  convert: (text: string) => string,
): BackupReport => ({
  ...(period && { period: { ...period, location: convert(period.location) } }),
  ...(garbage && { garbage: { ...garbage, cause: convert(garbage.cause) } }),
  ...(verification && { verification: { ...verification, failure: convert(verification.failure) } }),
});
