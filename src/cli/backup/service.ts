import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../base/errors.ts';
import { backupName, backupsIn, removeSurplus, timeOf } from './schedule.ts';

/** A failed backup is retried after this delay, or at the next scheduled time if that is sooner. */
const AGAIN_MS = 60_000;

export interface ServiceOptions {
  readonly everyMs: number;
  readonly keep: number;
  readonly keepDays: number;
  readonly signal: AbortSignal;
  /** Takes a backup and returns a one-line summary. */
  readonly take: (file: string) => Promise<string>;
}

/**
 * Writes a backup to the directory at every interval until interrupted. The schedule continues from the
 * newest existing backup, so a restart does not trigger an extra one.
 */
export async function keepBackingUp(directory: string, options: ServiceOptions): Promise<void> {
  const { everyMs, keep, keepDays, signal, take } = options;
  const last = (await backupsIn(directory)).at(-1);
  let dueMs = last === undefined ? 0 : (timeOf(last) ?? 0) + everyMs;
  while (!signal.aborted) {
    await sleep(Math.max(0, dueMs - Date.now()), undefined, { signal }).catch(() => undefined);
    if (signal.aborted) return;
    const startMs = Date.now();
    try {
      console.error(await take(join(directory, backupName(startMs))));
      dueMs = startMs + everyMs;
      await removeSurplus(directory, keep, keepDays);
    } catch (error) {
      if (signal.aborted) return;
      dueMs = Math.min(startMs + everyMs, Date.now() + AGAIN_MS);
      console.error(
        `kvraft: backup failed, retrying at ${new Date(dueMs).toISOString()}: ${messageOf(error)}`,
      );
    }
  }
}
