import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';

/** Matches the file names of scheduled backups, which sort by start time. */
const NAME = /^kvraft-(\d{4}-\d\d-\d\d)T(\d\d)-(\d\d)-(\d\d)Z\.kvb$/;
const DAY_CHARS = 'kvraft-2026-01-31'.length;

export const backupName = (atMs: number): string =>
  `kvraft-${new Date(atMs).toISOString().slice(0, 19).replaceAll(':', '-')}Z.kvb`;

/** Returns the start time of a scheduled backup, or null for any other file name. */
export function timeOf(name: string): number | null {
  const [, day, hours, minutes, seconds] = NAME.exec(name) ?? [];
  return day === undefined ? null : Date.parse(`${day}T${hours}:${minutes}:${seconds}Z`);
}

/** Lists the scheduled backups in a directory, oldest first. */
export async function backupsIn(directory: string): Promise<string[]> {
  return (await readdir(directory)).filter((name) => timeOf(name) !== null).sort();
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

export async function removeSurplus(directory: string, keep: number, keepDays: number): Promise<void> {
  for (const name of surplus(await backupsIn(directory), keep, keepDays)) await rm(join(directory, name));
}
