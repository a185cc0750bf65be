/** What a restore has changed, or would change in a dry run. */
import { ageText } from '../../base/age-text.ts';
import { counted } from '../../base/counted.ts';
import { lineText } from '../terminal/terminal.ts';
import type { Comparison, Existing, KeyGroup } from './restore-prefix.ts';
import type { VerifiedBackup } from './verify.ts';

export interface RestoreReport {
  /** The number of keys written. */
  readonly restored: number;
  /** The lower bound of new versions, or null if the versions are not raised. */
  readonly versionsAbove: number | null;
  /** For the terminal. */
  readonly text: string;
  /** Further fields for `--json`. */
  readonly details: object;
}

export function reportJson(
  { name, head }: VerifiedBackup,
  { restored, versionsAbove, details }: RestoreReport,
  dryRun: boolean,
): string {
  return JSON.stringify({
    dryRun,
    location: name,
    takenAt: head.takenAt,
    restored,
    versionsAbove,
    ...details,
  });
}

/** For example, "3 keys as of 5 minutes ago". */
export const keysAsOf = (keys: number, { head }: VerifiedBackup): string =>
  `${counted(keys, 'key')} as of ${ageText(Date.now() - Date.parse(head.takenAt))} ago`;

export function comparisonJson({ missing, changed, same, expired }: Comparison): object {
  return {
    missing: missing.count,
    changed: changed.count,
    same: same.count,
    expired,
    examples: { missing: missing.examples.map(String), changed: changed.examples.map(String) },
  };
}

/** The lines of a dry run with `--prefix`. */
export function comparisonLines(
  { missing, changed, same, expired }: Comparison,
  existing: Existing | undefined,
): string[] {
  const verb = existing === undefined ? 'need --existing keep, --existing replace or --into for' : existing;
  return [
    ...groupLines(missing, `would create ${counted(missing.count, 'key')}:`),
    ...groupLines(changed, `would ${verb} ${counted(changed.count, 'key')} with a different value:`),
    ...(same.count > 0 ? [`would skip ${counted(same.count, 'key')} with the same value`] : []),
    ...(expired > 0 ? [`would skip ${counted(expired, 'expired key')}`] : []),
  ];
}

function groupLines({ count, examples }: KeyGroup, title: string): string[] {
  const rest = count > examples.length ? [`  and ${count - examples.length} more`] : [];
  return count === 0 ? [] : [title, ...examples.map((key) => `  ${lineText(key)}`), ...rest];
}
