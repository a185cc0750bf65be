import type { BackupEntry } from '../../kv/backup-block.ts';
import { namespaces } from '../../kv/namespaces.ts';

/** The totals after the last entry of a backup. */
export interface BackupTotals {
  readonly keys: number;
  readonly users: number;
  /** The uncompressed size of all entries. */
  readonly bytes: number;
}

export const NOTHING: BackupTotals = { keys: 0, users: 0, bytes: 0 };

/** The totals with these entries added. */
export function withEntries(totals: BackupTotals, entries: readonly BackupEntry[]): BackupTotals {
  let { keys, users, bytes } = totals;
  for (const [key, value] of entries) {
    if (key.startsWith(namespaces.record)) keys++;
    else if (key.startsWith(namespaces.user)) users++;
    bytes += key.length + value.length;
  }
  return { keys, users, bytes };
}
