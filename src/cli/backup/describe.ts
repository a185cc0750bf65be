import { ageText } from '../../base/age-text.ts';
import { counted } from '../../base/counted.ts';
import type { VerifiedBackup } from '../../backup/verify.ts';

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
