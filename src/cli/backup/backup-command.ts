import { randomBytes } from 'node:crypto';
import { Option, type Command } from 'commander';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { BackupReader } from '../../client/backup-reader.ts';
import type { Client } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { parseReply, type RpcBackup } from '../../api/rpc/rpc-replies.ts';
import { programVersion } from '../../common/program-version.ts';
import type { BackupHead, BackupTotals } from '../../state/backup/format.ts';
import { BackupWriter } from '../../state/backup/writer.ts';
import { jsonOption, parseCount, staleOption } from '../client/arguments.ts';
import { createProgress, noProgress, type Progress } from '../client/progress.ts';
import type { ClientAction, ClientSession } from '../client/session.ts';
import { counted } from '../../base/counted.ts';
import { reportNotice } from '../program/errors.ts';
import { clientExitCodes, withExitCodes } from '../program/help.ts';
import { durationOption } from '../program/options.ts';
import { fromClusterOption, pointOption } from './archive/selection.ts';
import {
  identityOption,
  loadRecipients,
  recipientOption,
  recipientsFileOption,
  type Encrypt,
  type RecipientOptions,
} from './encryption.ts';
import { warnOfImport } from './import-warning.ts';
import { list, listDeletions, verify, type InspectOptions } from './inspect.ts';
import { ask, promised } from './promised.ts';
import { keepBackingUp } from './schedule.ts';
import { atSomeServer, preferredServers, reconnecting, STEP_MS_MAX } from './servers.ts';
import { isDirectory, openStorage, parseS3Url } from './storage/location.ts';
import type { Chunks } from './storage/storage.ts';
import { storageTarget, targetOf, type BackupTarget } from './target.ts';
import { bytesText } from './verify.ts';

/** A backup with this much data before its first key is not empty: the pages of a collection precede its key. */
const LOOKAHEAD_BYTES_MAX = 16 * 1024 * 1024;

interface BackupOptions extends RecipientOptions, InspectOptions {
  readonly continuous?: true;
  readonly discontinue?: true;
  readonly deletions?: true;
  readonly list?: true;
  readonly verify?: true;
  readonly every?: number;
  readonly keep?: number;
  readonly keepDays?: number;
  readonly stale?: true;
}

const KEEP = 48;
const DAY_MS = 24 * 60 * 60 * 1_000;
const CONTINUOUS_KEEP_DAYS = 7;
const NOTE_MS_MAX = 10_000;

export function registerBackup(program: Command, session: ClientSession): void {
  session
    .addOptions(
      withExitCodes(program.command('backup'), { ...clientExitCodes, 3: 'the backup is damaged (--verify)' }),
    )
    .summary('back up the cluster')
    .description('write a consistent backup of the whole cluster, once, on a schedule or continuously')
    .argument('[file]', 'file, directory or s3://bucket/path, or - for standard output')
    .addOption(
      new Option('--continuous', 'keep running and store every write, for kvraft restore --to').conflicts([
        'list',
        'verify',
        'deletions',
        'stale',
      ]),
    )
    .addOption(
      new Option('--deletions', 'list the flushes and mass deletions in a continuous backup').conflicts([
        'list',
        'verify',
        'every',
      ]),
    )
    .addOption(
      pointOption('--since', 'with --deletions: where to start (default: an hour before the backup ends)'),
    )
    .addOption(
      new Option(
        '--list',
        'list the backups and restorable periods in a directory or under s3://bucket/path',
      ).conflicts(['verify', 'every']),
    )
    .addOption(
      new Option(
        '--discontinue',
        'stop reporting the lag of a continuous or scheduled backup that has been retired',
      ).conflicts(['continuous', 'list', 'verify', 'deletions', 'every']),
    )
    .option('--verify', 'verify an existing backup and describe it, without contacting a cluster')
    .addOption(
      durationOption(
        '--every <duration>',
        'keep running and take a backup at this interval, such as 1h; with --continuous: the interval of snapshots (default: 24h)',
      ),
    )
    .option('--keep <count>', `with --every: number of recent backups to keep (default: ${KEEP})`, parseCount)
    .option(
      '--keep-days <count>',
      `with --every: also keep the last backup of each day for this many days; with --continuous: the days that stay restorable (default: ${CONTINUOUS_KEEP_DAYS})`,
      parseCount,
    )
    .addOption(recipientOption())
    .addOption(recipientsFileOption())
    .addOption(identityOption())
    .addOption(fromClusterOption())
    .addOption(staleOption())
    .option('-q, --quiet', 'print only errors and warnings')
    .addOption(jsonOption())
    .addHelpText(
      'after',
      '\nUse kvraft restore to restore a backup, or kvraft export to write a text file\nthat other programs can read.' +
        '\n\nS3 is configured with the usual variables, such as AWS_ACCESS_KEY_ID,\nAWS_SECRET_ACCESS_KEY, AWS_PROFILE, AWS_REGION and AWS_ENDPOINT_URL.',
    )
    .action(async (file: string | undefined, options: BackupOptions, command: Command) => {
      if (options.discontinue) return session.run(command, discontinue);
      if (file === undefined)
        throw new KvraftError('INVALID_ARGUMENT', 'specify the file, directory or s3://bucket/path');
      checkOptions(file, options);
      if (options.verify) return verify(file, options);
      if (options.list) return list(file, options);
      if (options.deletions) return listDeletions(file, options);
      if (command.getOptionValueSource('identity') === 'cli')
        throw new KvraftError(
          'INVALID_ARGUMENT',
          '--identity requires --verify or --deletions; to encrypt, use --recipient',
        );
      const encrypt = await loadRecipients(options);
      const action: ClientAction = async (client, signal) => {
        const run = { session, client, command, signal, options, encrypt };
        if (options.continuous) await archive(file, run);
        else if (options.every === undefined) await takeOnce(file, run);
        else await serve(file, options.every, run);
      };
      // The schedule may start while the cluster is down, or before its users are restored.
      const isService = options.continuous ?? options.every !== undefined;
      return session.run(command, action, { waitsForCluster: isService, isLoginOptional: isService });
    });
}

function checkOptions(file: string, options: BackupOptions): void {
  const { verify, every, continuous, keep, keepDays, json, since, deletions } = options;
  const isS3 = parseS3Url(file) !== null;
  const refuseIf = (isFaulty: boolean | undefined, message: string): void => {
    if (isFaulty) throw new KvraftError('INVALID_ARGUMENT', message);
  };
  refuseIf(continuous && keep !== undefined, '--continuous retains backups by age: use --keep-days');
  refuseIf(
    every === undefined && !continuous && (keep ?? keepDays) !== undefined,
    '--keep and --keep-days require --every',
  );
  refuseIf(
    every !== undefined && (verify ?? !(isS3 || isDirectory(file))),
    `--every requires ${file} to be an existing directory or s3://bucket/path, and cannot be used with --verify`,
  );
  refuseIf(json && file === '-' && !verify, '--json and the backup cannot both go to standard output');
  refuseIf(since !== undefined && !deletions, '--since requires --deletions');
  refuseIf(options.fromCluster !== undefined && !verify, '--from-cluster requires --verify');
}

interface Run {
  readonly encrypt: Encrypt | null;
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
    const target = await targetOf(file, run.encrypt, run.session, run.signal);
    const taken = await take(target, run, progress);
    progress.end();
    if (json) console.log(JSON.stringify({ ...taken.head, ...taken.totals, location: taken.location }));
    else if (!quiet) console.error(summary(taken));
  } finally {
    progress.end();
  }
}

async function serve(directory: string, everyMs: number, run: Run): Promise<void> {
  const { command, signal, options } = run;
  const reconnect = await reconnecting(run.client, command, signal);
  const storage = await openStorage(directory, signal);
  const target = storageTarget({ storage, name: null }, run.encrypt);
  await keepBackingUp(storage, {
    everyMs,
    keep: options.keep ?? KEEP,
    keepDays: options.keepDays ?? 0,
    signal,
    async take() {
      await using client = await reconnect();
      const taken = await take(target, { ...run, client }, noProgress);
      console.error(summary(taken));
      return taken.location;
    },
  });
}

async function archive(directory: string, { client, command, signal, options, encrypt }: Run): Promise<void> {
  const { Archiver } = await import('./archive/archiver.ts');
  const { ClusterFeed, requireContinuousBackups } = await import('./archive/cluster-feed.ts');
  requireContinuousBackups(client);
  const storage = await openStorage(directory, signal);
  const reconnect = await reconnecting(client, command, signal);
  const archiver = new Archiver({
    ...{ storage, encrypt, signal },
    connect: async () => new ClusterFeed(await reconnect(), command, signal),
    snapshotEveryMs: options.every ?? DAY_MS,
    keepMs: (options.keepDays ?? CONTINUOUS_KEEP_DAYS) * DAY_MS,
    inform: (message) => void (options.quiet ?? console.error(message)),
    warn: (message) => console.error(`kvraft: warning: ${message}`),
  });
  await archiver.run();
}

const discontinue: ClientAction = async (client, signal) => {
  const { requireContinuousBackups } = await import('./archive/cluster-feed.ts');
  requireContinuousBackups(client);
  await ask(client, signal, { type: 'backup-progress', index: 0, timeMs: 0 }, parseReply.done);
};

async function take(target: BackupTarget, run: Run, progress: Progress): Promise<TakenBackup> {
  const { client, command, signal, options } = run;
  const stale = options.stale === true;
  const onProgress = (keys: number, total: number): void => progress.update(keys, total);
  const by = (server: Client): Promise<TakenBackup> =>
    takeBackup(server, target, { stale, signal, onProgress });
  const servers = stale ? [] : await preferredServers(client, signal);
  const warning = stale ? null : warnOfImport(client, command, signal);
  const taken = await atSomeServer(servers, by, { client, command, signal, target });
  await warning;
  if (!stale) await recordBackup(run, taken);
  return taken;
}

/** Records the backup time, which the servers export as a metric. A failure here does not affect the backup. */
async function recordBackup(
  { client, command, signal, options: { every } }: Run,
  { head }: TakenBackup,
): Promise<void> {
  const request = {
    type: 'backup-taken',
    takenAtMs: Date.parse(head.takenAt),
    ...(every !== undefined && { everyMs: Math.ceil(every) }),
  } as const;
  try {
    await ask(client, signal, request, parseReply.done, NOTE_MS_MAX);
  } catch (error) {
    reportNotice(
      command,
      `the backup is complete, but the cluster did not record its time: ${messageOf(error)}`,
    );
  }
}

const summary = ({ location, totals }: TakenBackup): string =>
  `backed up ${counted(totals.keys, 'key')} (${bytesText(totals.bytes)})${location === '-' ? '' : ` to ${location}`}`;

/** A completed backup. */
interface TakenBackup {
  readonly location: string;
  readonly head: BackupHead;
  readonly totals: BackupTotals;
}

interface TakeOptions {
  /** Back up the server's local state without confirming that it is current. */
  readonly stale: boolean;
  readonly signal: AbortSignal;
  /** Receives the number of keys written and the estimated total. */
  readonly onProgress: (keys: number, total: number) => void;
}

/** Writes a snapshot of one server's data to the target. */
export async function takeBackup(
  client: Client,
  target: BackupTarget,
  { stale, signal, onProgress }: TakeOptions,
): Promise<TakenBackup> {
  const { core, clock } = KvClient.partsOf(client);
  const reader = new BackupReader(core, clock, STEP_MS_MAX);
  const output: Uint8Array[] = [];
  const writer = new BackupWriter(async (bytes) => void output.push(bytes));
  const takenAt = new Date().toISOString();
  try {
    const { version, keys, logTimeMs, wallTimeMs } = await promised<RpcBackup>(signal, (done) =>
      reader.open(stale, done),
    );
    const head = {
      id: randomBytes(16).toString('hex'),
      clusterId: client.clusterId,
      takenAt,
      version,
      logTimeMs,
      wallTimeMs,
      program: programVersion,
    };
    await writer.begin(head);
    let isComplete = false;
    const readBlock = async (): Promise<void> => {
      const block = await promised<Uint8Array | null>(signal, (done) => reader.next(done));
      isComplete = block === null;
      await (block === null ? writer.finish() : writer.add(block));
    };
    async function* chunks(): Chunks {
      for (;;) {
        yield* output.splice(0);
        onProgress(writer.totals.keys, Math.max(keys, writer.totals.keys));
        if (isComplete) return;
        await readBlock();
      }
    }
    // The name of a backup says whether it is empty, and the server's count of keys is only an estimate.
    while (!isComplete && writer.totals.keys === 0 && writer.totals.bytes < LOOKAHEAD_BYTES_MAX)
      await readBlock();
    const location = await target.write(chunks(), { takenAtMs: Date.parse(takenAt), isEmpty: isComplete });
    return { location, head, totals: writer.totals };
  } finally {
    reader.close();
  }
}
