import { statSync } from 'node:fs';
import type { Command } from 'commander';
import { KvraftError, messageOf } from '../../base/errors.ts';
import type { Client } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { parseReply } from '../../protocols/rpc/wire/rpc-replies.ts';
import { jsonOption, parseCount, staleOption } from '../client/arguments.ts';
import { createProgress, noProgress, type Progress } from '../client/progress.ts';
import type { ClientSession } from '../client/session.ts';
import { counted } from '../counted.ts';
import { reportNotice } from '../errors.ts';
import { clientExitCodes, withExitCodes } from '../help.ts';
import { durationOption } from '../options.ts';
import { atSomeServer, followersOf } from './choose-server.ts';
import { promised } from './promised.ts';
import { keepBackingUp } from './service.ts';
import { takeBackup, type TakenBackup } from './take-backup.ts';
import { targetOf } from './target.ts';
import { bytesText, describeBackup, verifyBackup } from './verify.ts';

interface BackupOptions {
  readonly verify?: true;
  readonly every?: number;
  readonly keep?: number;
  readonly keepDays?: number;
  readonly quiet?: true;
  readonly json?: true;
  readonly stale?: true;
}

const KEEP = 48;
const NOTE_MS_MAX = 10_000;

export function registerBackup(program: Command, session: ClientSession): void {
  session
    .addOptions(
      withExitCodes(program.command('backup'), { ...clientExitCodes, 3: 'the backup is damaged (--verify)' }),
    )
    .summary('back up the cluster')
    .description('write a consistent backup of the whole cluster to one file')
    .argument('<file>', 'output file, or - for standard output; with --every, a directory')
    .option('--verify', 'verify an existing backup and describe it, without contacting a cluster')
    .addOption(
      durationOption('--every <duration>', 'keep running and take a backup at this interval, such as 1h'),
    )
    .option('--keep <count>', `with --every: number of recent backups to keep (default: ${KEEP})`, parseCount)
    .option(
      '--keep-days <count>',
      'with --every: also keep the last backup of each day for this many days',
      parseCount,
    )
    .addOption(staleOption())
    .option('-q, --quiet', 'print only errors and warnings')
    .addOption(jsonOption())
    .addHelpText(
      'after',
      '\nUse kvraft restore to restore a backup, or kvraft export to write a text file\nthat other programs can read.',
    )
    .action((file: string, options: BackupOptions, command: Command) => {
      checkOptions(file, options);
      if (options.verify) return verify(file, options);
      return session.run(command, async (client, signal) => {
        const run = { session, client, command, signal, options };
        if (options.every === undefined) await takeOnce(file, run);
        else await serve(file, options.every, run);
      });
    });
}

function checkOptions(file: string, { verify, every, keep, keepDays, json }: BackupOptions): void {
  const fault =
    every === undefined && (keep ?? keepDays) !== undefined
      ? '--keep and --keep-days require --every'
      : every !== undefined && (verify || !statSync(file, { throwIfNoEntry: false })?.isDirectory())
        ? `--every requires ${file} to be an existing directory, and cannot be used with --verify`
        : json && file === '-' && !verify
          ? '--json and the backup cannot both go to standard output'
          : null;
  if (fault !== null) throw new KvraftError('INVALID_ARGUMENT', fault);
}

async function verify(file: string, { json, quiet }: BackupOptions): Promise<void> {
  const found = await verifyBackup(file);
  if (json) console.log(JSON.stringify({ ...found.head, ...found.totals, fileBytes: found.fileBytes }));
  else if (!quiet) console.log(describeBackup(found));
}

interface Run {
  readonly session: ClientSession;
  readonly client: Client;
  readonly command: Command;
  readonly signal: AbortSignal;
  readonly options: BackupOptions;
}

async function takeOnce(file: string, run: Run): Promise<void> {
  const { quiet, json } = run.options;
  const progress = quiet || json ? noProgress : createProgress('backing up', 'keys');
  try {
    const taken = await take(file, run, progress);
    progress.end();
    if (json) console.log(JSON.stringify({ ...taken.head, ...taken.totals }));
    else if (!quiet) console.error(summary(file, taken));
  } finally {
    progress.end();
  }
}

const serve = (directory: string, everyMs: number, run: Run): Promise<void> =>
  keepBackingUp(directory, {
    everyMs,
    keep: run.options.keep ?? KEEP,
    keepDays: run.options.keepDays ?? 0,
    signal: run.signal,
    take: async (file) => summary(file, await take(file, run, noProgress)),
  });

/** Takes one backup, and discards the partial output on failure. */
async function take(file: string, run: Run, progress: Progress): Promise<TakenBackup> {
  const { session, client, command, signal, options } = run;
  const stale = options.stale === true;
  const target = targetOf(file, session);
  const onProgress = (keys: number, total: number): void => progress.update(keys, total);
  try {
    const by = (server: Client): Promise<TakenBackup> =>
      takeBackup(server, target, { stale, signal, onProgress });
    const servers = stale ? [] : await followersOf(client, signal);
    const taken = await atSomeServer(servers, by, { client, command, signal, target });
    await target.finish();
    if (!stale) await recordBackup(client, command, signal, taken);
    return taken;
  } catch (error) {
    await target.discard();
    throw error;
  }
}

/** Records the backup time, which the servers export as a metric. A failure here does not affect the backup. */
async function recordBackup(
  client: Client,
  command: Command,
  signal: AbortSignal,
  { head }: TakenBackup,
): Promise<void> {
  const { core, clock } = KvClient.partsOf(client);
  const request = { type: 'backup-taken', takenAtMs: Date.parse(head.takenAt) } as const;
  const deadlineMs = clock.monotonicMs() + NOTE_MS_MAX;
  try {
    await promised<void>(signal, (done) =>
      core.call({ request, parse: parseReply.done, deadlineMs, waits: false, only: null }, done),
    );
  } catch (error) {
    reportNotice(
      command,
      `the backup is complete, but the cluster did not record its time: ${messageOf(error)}`,
    );
  }
}

const summary = (file: string, { totals }: TakenBackup): string =>
  `backed up ${counted(totals.keys, 'key')} (${bytesText(totals.bytes)})${file === '-' ? '' : ` to ${file}`}`;
