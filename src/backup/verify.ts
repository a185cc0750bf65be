import { databaseOf, DEFAULT_DATABASES } from '../api/redis/request.ts';
import type { DataSummary } from '../api/restore-status.ts';
import { decodeUtf8 } from '../base/byte-strings.ts';
import { SETTINGS_KEY, type AccessSettings } from '../state/access/access.ts';
import { isSavedAccess, tokenIdsIn } from '../state/access/saved-access.ts';
import { decodeReserved, RESERVED_KEY } from '../state/backup/backup-block.ts';
import type { BackupHead, BackupTotals } from '../state/backup/format.ts';
import { namespaces } from '../state/format/namespaces.ts';
import { LIBRARY_ROWS } from '../state/redis/libraries.ts';
import type { BackupSource } from './source.ts';

/** A summary of a backup that passed verification. */
export interface VerifiedBackup {
  readonly name: string;
  readonly head: BackupHead;
  readonly totals: BackupTotals;
  readonly summary: DataSummary;
  readonly fileBytes: number;
  /** Whether authentication was enabled in its cluster. */
  readonly requiresLogin: boolean;
  readonly userNames: readonly string[];
  readonly tokenIds: ReadonlySet<string>;
}

/** Reads the whole backup and throws if it is invalid. */
export async function verifyBackup(source: BackupSource): Promise<VerifiedBackup> {
  const backup = await source.open();
  const blocks = backup.blocks();
  let requiresLogin = false;
  const userNames: string[] = [];
  const tokenIds: string[] = [];
  const databases = new Map<number, number>();
  let [libraries, databaseCount] = [0, DEFAULT_DATABASES];
  let step = await blocks.next();
  for (; step.done !== true; step = await blocks.next()) {
    for (const [key, value] of step.value.entries) {
      if (key.startsWith(namespaces.record)) {
        const database = databaseOf(key, databaseCount, namespaces.record.length);
        if (database !== null) databases.set(database, (databases.get(database) ?? 0) + 1);
      } else if (key === RESERVED_KEY) databaseCount = decodeReserved(value) ?? DEFAULT_DATABASES;
      else if (key.startsWith(LIBRARY_ROWS)) libraries++;
      else if (key.startsWith(namespaces.user)) {
        userNames.push(decodeUtf8(key.slice(1)));
        if (isSavedAccess(key, value)) tokenIds.push(...tokenIdsIn(key, value));
      } else if (key === SETTINGS_KEY && isSavedAccess(key, value))
        requiresLogin = (JSON.parse(Buffer.from(value).toString()) as AccessSettings).on;
    }
  }
  const { name } = source;
  return {
    name,
    head: backup.head,
    totals: step.value,
    summary: { keys: step.value.keys, databases: [...databases].sort(([a], [b]) => a - b), libraries },
    fileBytes: source.bytesRead(),
    requiresLogin,
    userNames,
    tokenIds: new Set(tokenIds),
  };
}
