import { decodeUtf8 } from '../../base/byte-strings.ts';
import { SETTINGS_KEY, type AccessSettings } from '../../state/access/access.ts';
import { isSavedAccess } from '../../state/access/saved-access.ts';
import { namespaces } from '../../state/namespaces.ts';
import { ageText } from '../../base/age-text.ts';
import { counted } from '../../base/counted.ts';
import type { BackupHead, BackupTotals } from '../../state/backup/format.ts';
import type { BackupSource } from './source.ts';

/** A summary of a backup that passed verification. */
export interface VerifiedBackup {
  readonly name: string;
  readonly head: BackupHead;
  readonly totals: BackupTotals;
  readonly fileBytes: number;
  /** Whether authentication was enabled in its cluster. */
  readonly requiresLogin: boolean;
  readonly userNames: readonly string[];
}

/** Reads the whole backup and throws if it is invalid. */
export async function verifyBackup(source: BackupSource): Promise<VerifiedBackup> {
  const backup = await source.open();
  const blocks = backup.blocks();
  let requiresLogin = false;
  const userNames: string[] = [];
  let step = await blocks.next();
  for (; step.done !== true; step = await blocks.next()) {
    for (const [key, value] of step.value.entries) {
      if (key.startsWith(namespaces.user)) userNames.push(decodeUtf8(key.slice(1)));
      else if (key === SETTINGS_KEY && isSavedAccess(key, value))
        requiresLogin = (JSON.parse(Buffer.from(value).toString()) as AccessSettings).on;
    }
  }
  const { name } = source;
  return {
    name,
    head: backup.head,
    totals: step.value,
    fileBytes: source.bytesRead(),
    requiresLogin,
    userNames,
  };
}

export function describeBackup({ name, head, totals, fileBytes }: VerifiedBackup): string {
  const rows = [
    ['taken', `${head.takenAt} (${ageText(Date.now() - Date.parse(head.takenAt))} ago)`],
    ['cluster', head.clusterId],
    ['keys', totals.keys.toLocaleString('en')],
    ...(totals.users > 0 ? [['users', String(totals.users)]] : []),
    ['data', `${bytesText(totals.bytes)}, in a file of ${bytesText(fileBytes)}`],
    ['version', String(head.version)],
    ['written by', `kvraft ${head.program}`],
  ];
  return [`${name} is valid:`, ...rows.map(([what = '', is]) => `  ${what.padEnd(12)}${is}`)].join('\n');
}

const UNITS = ['bytes', 'kB', 'MB', 'GB', 'TB'];

/** Formats a size, such as `12.3 MB`. */
export function bytesText(bytes: number): string {
  if (bytes < 1_000) return counted(bytes, 'byte');
  const power = Math.min(UNITS.length - 1, Math.floor(Math.log10(bytes) / 3));
  return `${(bytes / 1_000 ** power).toFixed(1)} ${UNITS[power]}`;
}
