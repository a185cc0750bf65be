/** The backups in a directory. Their names carry all that retention needs, because it has no key to decrypt them. */
import type { Storage } from './storage/storage.ts';

const NAME = /^kvraft-(\d{4}-\d\d-\d\d)T(\d\d)-(\d\d)-(\d\d)Z(?:\.empty)?\.kvb(?:\.age)?$/;

export interface ListedBackup {
  readonly name: string;
  readonly bytes: number;
  /** The time in a generated name, or else the modification time. */
  readonly takenAtMs: number;
  /** Whether `backupName` generated the name. */
  readonly isGenerated: boolean;
  /** Whether the name says that the cluster had no keys. */
  readonly isEmpty: boolean;
}

/** Generates a name that sorts by start time. */
export function backupName(atMs: number, { isEmpty = false, isEncrypted = false } = {}): string {
  const time = new Date(atMs).toISOString().slice(0, 19).replaceAll(':', '-');
  return `kvraft-${time}Z${isEmpty ? '.empty' : ''}.kvb${isEncrypted ? '.age' : ''}`;
}

/** Returns the start time in a generated name, or null for any other name. */
export function timeOf(name: string): number | null {
  const [, day, hours, minutes, seconds] = NAME.exec(name) ?? [];
  const atMs = day === undefined ? NaN : Date.parse(`${day}T${hours}:${minutes}:${seconds}Z`);
  return Number.isNaN(atMs) ? null : atMs;
}

/** Lists the objects named `*.kvb` or `*.kvb.age`, oldest first. */
export async function backupsIn(storage: Storage): Promise<ListedBackup[]> {
  const backups: ListedBackup[] = [];
  for await (const { name, bytes, modifiedAtMs } of storage.list()) {
    if (!/\.kvb(?:\.age)?$/.test(name)) continue;
    const atMs = timeOf(name);
    const isGenerated = atMs !== null;
    backups.push({
      name,
      bytes,
      takenAtMs: atMs ?? modifiedAtMs,
      isGenerated,
      isEmpty: isGenerated && name.includes('.empty.'),
    });
  }
  return backups.sort((a, b) => a.takenAtMs - b.takenAtMs);
}
