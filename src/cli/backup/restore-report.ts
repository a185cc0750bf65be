/** What a restore has changed, or would change in a dry run. */
import { ageText } from '../../base/age-text.ts';
import { counted } from '../../base/counted.ts';
import { lineText } from '../../base/escape.ts';
import type { Comparison, Existing, KeyGroup } from '../../backup/restore/prefix-keys.ts';
import type { RestoreRequest, RestoreResult } from '../../backup/restore/restore.ts';
import type { VerifiedBackup } from '../../backup/verify.ts';
import type { KeyNaming } from '../keys/key-naming.ts';

export function reportText(
  result: RestoreResult,
  { into, existing }: RestoreRequest,
  naming: KeyNaming,
): string {
  const { versionsAbove } = result;
  const keys = keysAsOf(result.restored, result.backup);
  const above = versionsAbove === null ? '' : `; new versions are above ${versionsAbove}`;
  const wouldRaise = `would raise versions above ${versionsAbove}`;
  switch (result.kind) {
    case 'full':
      return `restored ${keys}${result.isResumed ? ', resuming an interrupted restore' : ''}${above}`;
    case 'full-preview':
      return [
        `would restore ${keys}`,
        ...(result.users > 0 ? [`would restore ${counted(result.users, 'user')}`] : []),
        ...(result.enablesAuthentication ? ['would enable authentication'] : []),
        wouldRaise,
      ].join('\n');
    case 'prefix': {
      const { same, changed } = result.found;
      const kept = same.count + (existing === 'replace' ? 0 : changed.count);
      const destination = into === undefined ? '' : ` into ${destinationText(into, naming)}`;
      return `restored ${keys}${destination}, and left ${counted(kept, 'key')} unchanged${above}`;
    }
    case 'prefix-preview':
      return [
        ...comparisonLines(named(result.found, naming), existing),
        ...(versionsAbove === null ? [] : [`${wouldRaise}, which ends all watches and clears the history`]),
        `would restore ${keys}`,
      ].join('\n');
  }
}

export function reportJson(result: RestoreResult, { dryRun }: RestoreRequest, naming: KeyNaming): string {
  const { backup, restored, versionsAbove } = result;
  return JSON.stringify({
    dryRun: dryRun === true,
    location: backup.name,
    takenAt: backup.head.takenAt,
    restored,
    versionsAbove,
    ...(result.kind === 'full-preview' && {
      users: result.users,
      enablesAuthentication: result.enablesAuthentication,
    }),
    ...('found' in result && comparisonJson(named(result.found, naming))),
  });
}

function destinationText(into: string, naming: KeyNaming): string {
  const prefix = JSON.stringify(naming.nameOf(into));
  if (naming.database === undefined) return prefix;
  return `${into === naming.base ? '' : `${prefix} in `}database ${naming.database}`;
}

function named(found: Comparison, naming: KeyNaming): Comparison {
  const group = ({ count, examples }: KeyGroup): KeyGroup => ({
    count,
    examples: examples.map((key) => Buffer.from(naming.nameOf(key))),
  });
  return { ...found, missing: group(found.missing), changed: group(found.changed) };
}

/** For example, "3 keys as of 5 minutes ago". */
const keysAsOf = (keys: number, { head }: VerifiedBackup): string =>
  `${counted(keys, 'key')} as of ${ageText(Date.now() - Date.parse(head.takenAt))} ago`;

function comparisonJson({ missing, changed, same, expired }: Comparison): object {
  return {
    missing: missing.count,
    changed: changed.count,
    same: same.count,
    expired,
    examples: { missing: missing.examples.map(String), changed: changed.examples.map(String) },
  };
}

/** The lines of a dry run with `--prefix`. */
function comparisonLines(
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
