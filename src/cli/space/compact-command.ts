import { Option, type Command } from 'commander';
import type { Compaction, CompactRequest } from '../../api/http/usage.ts';
import { bytesText } from '../../common/input/parse-bytes.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { printNotice } from '../program/errors.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { durationOption, parseCount } from '../program/options.ts';
import { addAdminOptions, clientPortsOf, type AdminOptions } from '../connection/client-ports.ts';
import { confirm } from '../terminal/confirm.ts';
import { diskTable, missingText } from './disk-table.ts';
import { addChangeOptions } from '../program/change.ts';

const PROGRESS_MS = 5_000;
const PROGRESS = 'still compacting: the servers take turns, and one whose disk is full first waits for space';

interface CompactOptions extends AdminOptions {
  readonly keep?: number;
  readonly to?: number;
  readonly keepHistory?: true;
  readonly dryRun?: true;
  readonly yes?: true;
}

export function registerCompact(program: Command): void {
  addChangeOptions(
    addAdminOptions(
      withExitCodes(program.command('compact'), {
        ...basicExitCodes,
        1: 'the history was not compacted, or a server did not free all that it could',
        4: 'no server responds',
      }),
    ),
  )
    .summary('free disk space')
    .description(
      'discard the history, and return unused space to the file system, one server at a time; the servers keep serving',
    )
    .addOption(durationOption('--keep <duration>', 'keep the history of this period'))
    .addOption(
      new Option('--to <version>', 'keep the history from this version on')
        .argParser(parseCount)
        .conflicts('keep'),
    )
    .addOption(new Option('--keep-history', 'only remove garbage').conflicts(['keep', 'to']))
    .option('-y, --yes', 'do not ask for confirmation')
    .action(compact);
}

async function compact(options: CompactOptions): Promise<void> {
  const { keep, to, keepHistory, dryRun, yes, json } = options;
  const request: CompactRequest = {
    keepMs: keep === undefined ? undefined : Math.round(keep),
    version: keepHistory ? 0 : to,
  };
  const ports = await clientPortsOf(options);
  const [plan, link] = await ports.open('cluster-compact', { ...request, isTrial: true });
  using _ = link;
  if (dryRun) return console.log(json ? JSON.stringify(plan) : planText(plan));
  const losesHistory = plan.oldestAfter > plan.oldestBefore;
  if (!json) console.log(planText(plan));
  if (losesHistory && !yes) await confirm('compact', 'compaction');
  // Without a confirmation, no history may be lost, even if it has grown or the quorum has returned since the plan.
  const isAgreed = losesHistory || yes === true;
  const timer = setInterval(() => printNotice(PROGRESS, options), PROGRESS_MS);
  const done = await link
    .request('cluster-compact', isAgreed ? request : { version: 0 })
    .finally(() => clearInterval(timer));
  const result = isAgreed ? done : { ...done, historyError: plan.historyError };
  console.log(json ? JSON.stringify(result) : `\n${resultText(result, plan)}`);
  const isComplete =
    result.historyError === null &&
    result.silent.length === 0 &&
    result.servers.every((server) => server.isComplete);
  if (!isComplete) process.exitCode = exitCodes.failed;
}

function planText({ version, oldestBefore, oldestAfter, historyError, notes }: Compaction): string {
  if (historyError !== null)
    return `The history cannot be compacted now: ${historyError}. Garbage is removed regardless.`;
  if (oldestAfter <= oldestBefore)
    return ['No history is discarded. Only garbage is removed.', ...notes].join('\n');
  const what =
    oldestAfter > version
      ? `the whole history, up to version ${version}`
      : `the history before version ${oldestAfter}`;
  return [
    `This discards ${what}. These changes can then no longer be undone or read,`,
    'and watches that have not received them fail. Current keys and backups are not affected.',
    ...notes,
  ].join('\n');
}

function resultText({ servers, silent, historyError, notes }: Compaction, plan: Compaction): string {
  const freed = servers.reduce((sum, { before, after }) => sum + before.totalBytes - after.totalBytes, 0);
  const table = diskTable(
    servers.flatMap(({ server, before, after }) => [
      [`${server} before`, before] as const,
      [`${server} after`, after] as const,
    ]),
  );
  return [
    table,
    freed >= 0
      ? `Freed ${bytesText(freed)} in total.`
      : `The files grew by ${bytesText(-freed)} in total, because recent changes were written from the log to the store.`,
    ...(historyError === null ? [] : [`The history was not compacted: ${historyError}.`]),
    ...notes.filter((note) => !plan.notes.includes(note)),
    ...servers.flatMap(({ server, notes }) => notes.map((note) => `Server ${server}: ${note}`)),
    ...silent.map(missingText),
  ].join('\n');
}
