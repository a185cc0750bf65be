import { repeat } from '../base/retry.ts';
import type { BackupNote } from '../api/backup-notes.ts';
import { KvraftError, messageOf } from '../common/errors.ts';
import type { Reporter } from '../common/reporter.ts';
import { ownerOf, timeOf } from './catalog.ts';
import { collect, leftoversText } from './collector.ts';
import { EncryptionDropped, type LocationWriter } from './location-writer.ts';

/** A failed backup is retried after this delay, or at the next scheduled time if that is sooner. */
const AGAIN_MS = 60_000;

interface Schedule {
  /** The cluster at the start. A restored one can replace it. */
  readonly clusterId: string;
  readonly everyMs: number;
  readonly keep: number;
  readonly keepDays: number;
  readonly signal: AbortSignal;
  readonly reporter: Reporter;
  /** Takes a backup, and returns its path or URL. */
  readonly take: () => Promise<{ readonly location: string; readonly clusterId: string }>;
  readonly note: (note: BackupNote) => Promise<void>;
}

/**
 * Takes a backup at every interval until interrupted. The schedule continues from the cluster's newest backup, so a restart does not
 * trigger an extra one.
 */
export async function keepBackingUp(writer: LocationWriter, schedule: Schedule): Promise<void> {
  const { everyMs, keep, keepDays, signal, reporter, take, note } = schedule;
  const { storage } = writer;
  let { clusterId } = schedule;
  let newestMs = await newestBackupMs(writer, clusterId);
  let dueMs = newestMs + everyMs;
  let noted: number | null = null;
  const removeGarbage = async (): Promise<void> => {
    const retention = { keep, keepDays, newestMs };
    const { leftovers } = await collect(storage, { clusterId, retention, nowMs: Date.now(), signal });
    if (leftovers.objects > 0) reporter.warn(leftoversText(leftovers));
    if (leftovers.objects !== noted)
      await note({ topic: 'garbage', number: leftovers.objects, text: leftovers.cause });
    noted = leftovers.objects;
  };
  const backUpIfDue = async (): Promise<void> => {
    const startMs = Date.now();
    if (startMs < dueMs) return;
    try {
      const taken = await take();
      [clusterId, dueMs] = [taken.clusterId, startMs + everyMs];
      newestMs = timeOf(taken.location.slice(storage.prefix.length)) ?? newestMs;
    } catch (error) {
      if (signal.aborted) return;
      if (error instanceof EncryptionDropped) throw error;
      dueMs = Math.min(startMs + everyMs, Date.now() + AGAIN_MS);
      reporter.notice(`backup failed, retrying at ${new Date(dueMs).toISOString()}: ${messageOf(error)}`);
    }
    // After a failure too, because the storage may be full of surplus backups.
    await removeGarbage().catch((error: unknown) => {
      if (!signal.aborted) reporter.warn(`the removal of old backups failed: ${messageOf(error)}`);
    });
  };
  await repeat(backUpIfDue, { signal, delayMs: () => dueMs - Date.now() });
}

/** Returns -Infinity if there is no backup, or if the storage is down. Throws if it is misconfigured. */
async function newestBackupMs(writer: LocationWriter, clusterId: string): Promise<number> {
  const { backups } = await writer.read(clusterId).catch((error: unknown) => {
    if (error instanceof KvraftError && error.retryable) return { backups: [] };
    throw error;
  });
  // A backup that a wrong clock dated in the future must not suspend the schedule.
  const newest = backups.findLast(
    (backup) =>
      backup.isGenerated && backup.takenAtMs <= Date.now() && (ownerOf(backup) ?? clusterId) === clusterId,
  );
  return newest?.takenAtMs ?? -Infinity;
}
