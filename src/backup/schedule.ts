import { setTimeout as sleep } from 'node:timers/promises';
import { timerDelay } from '../base/node-clock.ts';
import { KvraftError, messageOf } from '../common/errors.ts';
import type { Reporter } from '../common/reporter.ts';
import { backupsIn } from './catalog.ts';
import type { Storage } from './storage/storage.ts';

/** A failed backup is retried after this delay, or at the next scheduled time if that is sooner. */
const AGAIN_MS = 60_000;
const DAY_CHARS = 'kvraft-2026-01-31'.length;

interface Retention {
  readonly keep: number;
  readonly keepDays: number;
}

interface Schedule extends Retention {
  readonly everyMs: number;
  readonly signal: AbortSignal;
  readonly reporter: Reporter;
  /** Takes a backup and returns its path or URL. */
  readonly take: () => Promise<string>;
}

/**
 * Takes a backup at every interval until interrupted. The schedule continues from the newest existing backup,
 * so a restart does not trigger an extra one.
 */
export async function keepBackingUp(storage: Storage, schedule: Schedule): Promise<void> {
  const { everyMs, signal, reporter, take } = schedule;
  let dueMs = (await lastBackupAtMs(storage)) + everyMs;
  while (!signal.aborted) {
    const startMs = Date.now();
    if (startMs < dueMs) {
      await sleep(timerDelay(dueMs - startMs), undefined, { signal }).catch(() => undefined);
      continue;
    }
    try {
      const written = await take();
      dueMs = startMs + everyMs;
      await removeSurplus(storage, written, schedule).catch((error: unknown) => {
        if (!signal.aborted) reporter.warn(`old backups remain: ${messageOf(error)}`);
      });
    } catch (error) {
      if (signal.aborted) return;
      dueMs = Math.min(startMs + everyMs, Date.now() + AGAIN_MS);
      reporter.notice(`backup failed, retrying at ${new Date(dueMs).toISOString()}: ${messageOf(error)}`);
    }
  }
}

/** Returns -Infinity if there is no backup, or if the storage is down. Throws if it is misconfigured. */
async function lastBackupAtMs(storage: Storage): Promise<number> {
  const backups = await backupsIn(storage).catch((error: unknown) => {
    if (error instanceof KvraftError && error.retryable) return [];
    throw error;
  });
  // A backup that a wrong clock dated in the future must not suspend the schedule.
  return (
    backups.findLast(({ isGenerated, takenAtMs }) => isGenerated && takenAtMs <= Date.now())?.takenAtMs ??
    -Infinity
  );
}

/**
 * Returns the backups to delete: all except the newest `keep`, and the last one from each of the `keepDays`
 * most recent days that have a backup.
 */
export function surplus(names: readonly string[], keep: number, keepDays: number): string[] {
  const lastOfDay = new Map(names.map((name) => [name.slice(0, DAY_CHARS), name]));
  const kept = new Set([...newest(names, keep), ...newest([...lastOfDay.values()], keepDays)]);
  return names.filter((name) => !kept.has(name));
}

const newest = (names: readonly string[], count: number): readonly string[] =>
  names.slice(Math.max(0, names.length - count));

/**
 * Applies retention after a backup was stored at the path or URL `written`. That backup is the only one known to
 * be complete, so it always stays, and displaces only older ones. An empty backup displaces only empty ones.
 */
export async function removeSurplus(
  storage: Storage,
  written: string,
  { keep, keepDays }: Retention,
): Promise<void> {
  const backups = await backupsIn(storage);
  const latest = backups.find(({ name }) => storage.prefix + name === written);
  if (latest === undefined) throw new KvraftError('NOT_FOUND', `${written} was written, but is not listed`);
  const older = backups.filter(
    ({ isGenerated, isEmpty, takenAtMs }) =>
      isGenerated && isEmpty === latest.isEmpty && takenAtMs < latest.takenAtMs,
  );
  const names = [...older, latest].map(({ name }) => name);
  // One object that cannot be removed must not cause all later ones to accumulate.
  const failures: unknown[] = [];
  for (const name of surplus(names, keep, keepDays)) {
    await storage.remove(name).catch((error: unknown) => {
      if (error instanceof KvraftError && error.retryable) throw error;
      failures.push(error);
    });
  }
  if (failures.length > 0) throw failures[0];
}
