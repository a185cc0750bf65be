/** What a restore has changed, or would change in a dry run. */
import type { DataSummary } from '../../api/restore-status.ts';
import { ageText } from '../../base/age-text.ts';
import { bytesOf, decodeUtf8, textOf } from '../../base/byte-strings.ts';
import { counted } from '../../base/counted.ts';
import { lineText } from '../../base/escape.ts';
import type { Comparison, KeyGroup } from '../../api/transfer/merge-passes.ts';
import type { Replacement } from '../../backup/restore/replace.ts';
import type { RestoreRequest, RestoreResult } from '../../backup/restore/restore.ts';
import type { Reporter } from '../../common/reporter.ts';
import type { ClientSession } from '../connection/session.ts';
import type { KeyNaming } from '../keys/key-naming.ts';
import { createReporter } from '../program/reporter.ts';

const DATABASES_SHOWN_MAX = 8;

interface Shown extends Pick<RestoreRequest, 'into' | 'existing' | 'dryRun'> {
  readonly json?: true;
  readonly quiet?: true;
  /** The options that decide what happens to keys with a different value. */
  readonly decidedBy: string;
  /** The copy of the data that a full restore has replaced, and the command that restores it. */
  readonly kept?: { readonly location: string; readonly command: string } | null;
}

/** Its notices name keys as the user does. */
export function reporterFor(naming: KeyNaming, options: Parameters<typeof createReporter>[0]): Reporter {
  const reporter = createReporter(options);
  return { ...reporter, notice: (message) => reporter.notice(naming.inMessage(message)) };
}

export async function printResult(
  session: ClientSession,
  result: RestoreResult,
  shown: Shown,
  naming: KeyNaming,
): Promise<void> {
  const { json, quiet, dryRun } = shown;
  if (json) await session.write(`${reportJson(result, shown, naming)}\n`);
  else if (dryRun && !quiet) await session.write(`${reportText(result, shown, naming)}\n`);
  else if (!quiet) console.error(reportText(result, shown, naming));
}

function reportText(result: RestoreResult, { into, existing, decidedBy }: Shown, naming: KeyNaming): string {
  const { versionsAbove } = result;
  const keys = keysAsOf(result.restored, result.takenAt);
  const above = versionsAbove === null ? '' : `; new versions are above ${versionsAbove}`;
  const wouldRaise = `would raise versions above ${versionsAbove}`;
  switch (result.kind) {
    case 'full':
      return `restored ${keys}${result.isResumed ? ', resuming an interrupted restore' : ''}${above}`;
    case 'full-preview':
      return [
        ...(result.replacement === null
          ? []
          : replacementLines(result.replacement, result.location, result.takenAt, result.summary)),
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
        ...comparisonLines(named(result.found, naming), existing ?? `need ${decidedBy} for`),
        ...(versionsAbove === null ? [] : [`${wouldRaise}, which ends all watches and clears the history`]),
        `would restore ${keys}`,
        ...(result.conflict === null ? [] : [`would refuse: ${naming.inMessage(result.conflict)}`]),
      ].join('\n');
  }
}

function reportJson(result: RestoreResult, { dryRun, kept = null }: Shown, naming: KeyNaming): string {
  const { location, takenAt, restored, versionsAbove } = result;
  return JSON.stringify({
    dryRun: dryRun === true,
    location,
    takenAt,
    restored,
    versionsAbove,
    ...(result.kind === 'full' && { kept }),
    ...(result.kind === 'full-preview' && {
      replaced: result.replacement?.current.keys ?? 0,
      users: result.users,
      enablesAuthentication: result.enablesAuthentication,
    }),
    ...('found' in result && {
      ...comparisonJson(named(result.found, naming)),
      conflict: result.conflict && naming.inMessage(result.conflict),
    }),
  });
}

/** Compares the cluster's data with that of the source called `name`. */
export function replacementLines(
  { current, keepIn }: Replacement,
  name: string,
  takenAt: string | null,
  next: DataSummary,
): string[] {
  const age = takenAt === null ? '' : `, as of ${ageText(Date.now() - Date.parse(takenAt))} ago`;
  return [
    `This replaces all data of the cluster with ${name}${age}.`,
    `  now:    ${summaryText(current)}`,
    `  after:  ${summaryText(next)}`,
    keepIn === null
      ? 'The current data is only a part of another restore, which has not finished.'
      : `The current data is first copied to ${keepIn}. Users, quotas and settings stay.`,
    'The cluster refuses reads and writes until the restore is complete.',
  ];
}

function summaryText({ keys, databases, libraries }: DataSummary): string {
  const shown = databases.slice(0, DATABASES_SHOWN_MAX).map(([database, count]) => `db${database}: ${count}`);
  const list = [...shown, ...(databases.length > shown.length ? ['…'] : [])].join(', ');
  const functions =
    libraries === 0 ? '' : `, ${libraries} function ${libraries === 1 ? 'library' : 'libraries'}`;
  return `${counted(keys, 'key')}${list && ` (${list})`}${functions}`;
}

function destinationText(into: string, naming: KeyNaming): string {
  const prefix = JSON.stringify(naming.nameOf(into));
  if (naming.database === undefined) return prefix;
  return `${into === naming.base ? '' : `${prefix} in `}database ${naming.database}`;
}

function named(found: Comparison, naming: KeyNaming): Comparison {
  const group = ({ count, examples }: KeyGroup): KeyGroup => ({
    count,
    examples: examples.map((key) => textOf(Buffer.from(naming.nameOf(bytesOf(key))))),
  });
  return { ...found, missing: group(found.missing), changed: group(found.changed) };
}

/** For example, "3 keys as of 5 minutes ago". */
const keysAsOf = (keys: number, takenAt: string | null): string =>
  counted(keys, 'key') + (takenAt === null ? '' : ` as of ${ageText(Date.now() - Date.parse(takenAt))} ago`);

function comparisonJson({ missing, changed, same, expired }: Comparison): object {
  return {
    missing: missing.count,
    changed: changed.count,
    same: same.count,
    expired,
    examples: { missing: missing.examples.map(decodeUtf8), changed: changed.examples.map(decodeUtf8) },
  };
}

/** The lines of a dry run with `--prefix`. */
function comparisonLines({ missing, changed, same, expired }: Comparison, verb: string): string[] {
  return [
    ...groupLines(missing, `would create ${counted(missing.count, 'key')}:`),
    ...groupLines(changed, `would ${verb} ${counted(changed.count, 'key')} with a different value:`),
    ...(same.count > 0 ? [`would skip ${counted(same.count, 'key')} with the same value`] : []),
    ...(expired > 0 ? [`would skip ${counted(expired, 'expired key')}`] : []),
  ];
}

function groupLines({ count, examples }: KeyGroup, title: string): string[] {
  const rest = count > examples.length ? [`  and ${count - examples.length} more`] : [];
  return count === 0 ? [] : [title, ...examples.map((key) => `  ${lineText(bytesOf(key))}`), ...rest];
}
