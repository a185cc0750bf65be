import { Option, type Command } from 'commander';
import { counted } from '../../base/counted.ts';
import type { Client } from '../../client/index.ts';
import { invalid } from '../../common/errors.ts';
import { noProgress, type Progress } from '../../common/reporter.ts';
import { jsonOption, parseCount, staleOption } from '../keys/arguments.ts';
import { createReporter } from '../program/reporter.ts';
import type { ClientAction, ClientSession } from '../connection/session.ts';
import { clientExitCodes, withExitCodes } from '../program/help.ts';
import { durationOption } from '../program/options.ts';
import { connectorOf } from '../connection/connector.ts';
import { bytesText } from './describe.ts';
import { loadIdentities, loadRecipients, type RecipientOptions } from '../../backup/encryption.ts';
import { warnOfImport } from './import-warning.ts';
import { list, listDeletions, verify, type InspectOptions } from './inspect.ts';
import {
  fromClusterOption,
  identityOption,
  pointOption,
  recipientOption,
  recipientsFileOption,
} from './options.ts';
import { findOwnBackup } from './own-backup.ts';
import { keepBackingUp } from '../../backup/schedule.ts';
import { sendNote } from '../../backup/cluster-notes.ts';
import { LocationWriter, type Encryption } from '../../backup/location-writer.ts';
import { readInventory } from '../../backup/inventory.ts';
import { isFirstBackupPending, keepVerifying } from '../../backup/verification.ts';
import { verifyApart } from './verifier.ts';
import { reconnecting, type Reconnect } from '../../backup/servers.ts';
import { isDirectory, isUrl, openStorage, parseS3Url } from '../../backup/storage/location.ts';
import { backUpCluster, type TakenBackup } from '../../backup/take.ts';
import { directoryTarget, targetOf, type BackupTarget } from '../../backup/target.ts';
import { stopsBefore } from '../../operations/change.ts';
import { addChangeOptions, runChange, type ChangeOptions } from '../program/change.ts';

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
  readonly uploadEvery?: number;
  readonly verifyEvery?: number;
  readonly unencrypted?: true;
}

const EXIT_CODES = { ...clientExitCodes, 3: 'the backup is damaged (verify)' };

const KEEP = 48;
const DAY_MS = 24 * 60 * 60 * 1_000;
const CONTINUOUS_KEEP_DAYS = 7;
/** The longest interval stays below the lag that `kvraft status` and the alert report. */
const UPLOAD_MS = { min: 1_000, max: 60_000 };

export function registerBackup(program: Command, session: ClientSession): void {
  const backup = session
    .addOptions(withExitCodes(program.command('backup'), EXIT_CODES))
    .enablePositionalOptions()
    .summary('back up the cluster')
    .description('write a consistent backup of the whole cluster, once, on a schedule or continuously')
    .argument(
      '[file]',
      'file, directory or s3://bucket/path, or - for standard output; write ./list for a file named like a command',
    )
    .addOption(
      new Option('--continuous', 'keep running and store every write, for kvraft restore --to').conflicts([
        'list',
        'verify',
        'deletions',
        'stale',
      ]),
    )
    // These options are the earlier forms of the subcommands.
    .addOption(new Option('--deletions').conflicts(['list', 'verify', 'every']).hideHelp())
    .addOption(sinceOption().hideHelp())
    .addOption(new Option('--list').conflicts(['verify', 'every']).hideHelp())
    .addOption(
      new Option('--discontinue')
        .conflicts(['continuous', 'list', 'verify', 'deletions', 'every'])
        .hideHelp(),
    )
    .addOption(new Option('--verify').hideHelp())
    .addOption(
      durationOption(
        '--every <duration>',
        'keep running and take a backup at this interval, such as 1h; with --continuous: the interval of snapshots (default: 24h)',
      ),
    )
    .addOption(
      durationOption(
        '--upload-every <duration>',
        'with --continuous: the interval of uploads, from 1s to 1m (default: 1s)',
      ),
    )
    .addOption(
      durationOption(
        '--verify-every <duration>',
        'keep running, verify the backups at this interval, and record the result in the cluster',
      ).conflicts(['list', 'verify', 'deletions', 'discontinue', 'stale']),
    )
    .option('--keep <count>', `with --every: number of recent backups to keep (default: ${KEEP})`, parseCount)
    .option(
      '--keep-days <count>',
      `with --every: also keep the last backup of each day for this many days; with --continuous: the days that stay restorable (default: ${CONTINUOUS_KEEP_DAYS})`,
      parseCount,
    )
    .addOption(recipientOption())
    .addOption(recipientsFileOption())
    .option('--unencrypted', 'write plaintext, although the earlier backups are encrypted')
    .addOption(identityOption())
    .addOption(fromClusterOption().hideHelp())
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
      if (file === undefined) throw invalid('specify the file, directory or s3://bucket/path');
      checkOptions(file, options);
      if (options.verify) return verify(file, options);
      if (options.list) return list(file, options);
      if (options.deletions) return listDeletions(file, options);
      if (command.getOptionValueSource('identity') === 'cli' && options.verifyEvery === undefined)
        throw invalid(
          '--identity requires --verify, --verify-every or --deletions; to encrypt, use --recipient',
        );
      const encryption = {
        encrypt: await loadRecipients(options),
        allowsPlaintext: options.unencrypted === true,
      };
      if (encryption.encrypt !== null && encryption.allowsPlaintext)
        throw invalid('--unencrypted cannot be combined with recipients');
      if (options.verifyEvery !== undefined) await loadIdentities(options.identity);
      // A service may start while the cluster is down, or before its users are restored.
      const isService = options.continuous ?? (options.every ?? options.verifyEvery) !== undefined;
      const action: ClientAction = (client, signal) =>
        (isService ? serve : takeOnce)(file, { session, client, command, signal, options, encryption });
      return session.run(command, action, { waitsForCluster: isService, isLoginOptional: isService });
    });
  registerVerbs(backup, session);
}

const sinceOption = (): Option =>
  pointOption('--since', 'where to start (default: an hour before the backup ends)');

function registerVerbs(backup: Command, session: ClientSession): void {
  const verb = (name: string, description: string): Command =>
    session.addOptions(withExitCodes(backup.command(name), EXIT_CODES)).description(description);
  const reading = (name: string, description: string, read: typeof list, ...more: Option[]): void => {
    const command = verb(name, description)
      .argument(
        '[location]',
        "a path, ssh://host/path or s3://bucket/path (default: the cluster's continuous backup)",
      )
      .option('-q, --quiet', 'print only errors and warnings')
      .action(async (location: string | undefined, options: InspectOptions) =>
        read(location ?? (await ownLocation(command)), options),
      );
    for (const option of [...more, jsonOption()]) command.addOption(option);
  };
  reading('list', 'list the backups and restorable periods in a location', list);
  reading(
    'verify',
    'verify an existing backup and describe it',
    verify,
    identityOption(),
    fromClusterOption(),
  );
  reading(
    'deletions',
    'list the flushes and mass deletions in a continuous backup',
    listDeletions,
    ...[sinceOption(), identityOption(), fromClusterOption()],
  );
  addChangeOptions(
    verb('discontinue', 'stop reporting the lag of a continuous or scheduled backup that has been retired'),
  ).action((options: ChangeOptions, command: Command) =>
    session.run(command, (client, signal) =>
      runChange(options, async (change) => {
        if (stopsBefore(change, "stop reporting the backup's lag")) return;
        await discontinue(client, signal);
        change.reporter.info("the cluster no longer reports the backup's lag");
      }),
    ),
  );
  backup.hook('preSubcommand', (_, command) => {
    if (backup.options.some((option) => backup.getOptionValueSource(option.attributeName()) === 'cli'))
      throw invalid(
        `put the options after ${command.name()}; for a file with this name, write ./${command.name()}`,
      );
  });
}

/** A backup is needed most while its cluster is down, so a failure to reach that is reported only if no location is remembered. */
async function ownLocation(command: Command): Promise<string> {
  const { signal } = new AbortController();
  try {
    await using client = await connectorOf(command).connect(signal);
    return await findOwnBackup(client, command.opts(), signal);
  } catch (error) {
    return findOwnBackup(null, command.opts(), signal).catch(() => Promise.reject(error));
  }
}

function checkOptions(file: string, options: BackupOptions): void {
  const { verify, every, continuous, keep, keepDays, json, since, deletions } = options;
  // Only the options that read accept a directory of another machine.
  const isS3 = (verify ?? deletions ?? options.list) ? isUrl(file) : parseS3Url(file) !== null;
  const refuseIf = (isFaulty: boolean | undefined, message: string): void => {
    if (isFaulty) throw invalid(message);
  };
  refuseIf(continuous && keep !== undefined, '--continuous retains backups by age: use --keep-days');
  refuseIf(
    every === undefined && !continuous && (keep ?? keepDays) !== undefined,
    '--keep and --keep-days require --every',
  );
  refuseIf(every !== undefined && verify, '--every cannot be used with --verify: use --verify-every');
  refuseIf(
    every !== undefined && !(isS3 || isDirectory(file)),
    `--every requires ${file} to be an existing directory or s3://bucket/path`,
  );
  const { uploadEvery = UPLOAD_MS.min } = options;
  refuseIf(options.uploadEvery !== undefined && !continuous, '--upload-every requires --continuous');
  refuseIf(
    uploadEvery < UPLOAD_MS.min || uploadEvery > UPLOAD_MS.max,
    '--upload-every must be from 1s to 1m',
  );
  refuseIf(
    options.verifyEvery !== undefined && !(isS3 || isDirectory(file)),
    `--verify-every requires ${file} to be an existing directory or s3://bucket/path`,
  );
  refuseIf(json && file === '-' && !verify, '--json and the backup cannot both go to standard output');
  refuseIf(since !== undefined && !deletions, '--since requires --deletions');
  refuseIf(
    options.fromCluster !== undefined && !verify && !deletions,
    '--from-cluster requires --verify or --deletions',
  );
}

interface Run {
  readonly encryption: Encryption;
  readonly session: ClientSession;
  readonly client: Client;
  readonly command: Command;
  readonly signal: AbortSignal;
  readonly options: BackupOptions;
}

async function takeOnce(file: string, run: Run): Promise<void> {
  const { quiet, json } = run.options;
  const progress = createReporter(run.options).progress('backing up', 'keys');
  try {
    const target = await targetOf(file, run.encryption, run.session, run.signal);
    const taken = await take(target, run, progress);
    progress.end();
    if (json) console.log(JSON.stringify({ ...taken.head, ...taken.totals, location: taken.location }));
    else if (!quiet) console.error(summary(taken));
  } finally {
    progress.end();
  }
}

/** Runs the backups, their verification, or both, until the command is interrupted. */
async function serve(directory: string, run: Run): Promise<void> {
  const { client, command, options } = run;
  const reconnect = await reconnecting(client, connectorOf(command), run.signal);
  const ended = new AbortController();
  const verifying = verifyRegularly(directory, reconnect, {
    ...run,
    signal: AbortSignal.any([run.signal, ended.signal]),
  });
  try {
    if (options.continuous) await archive(directory, reconnect, run);
    else if (options.every !== undefined) await schedule(directory, options.every, reconnect, run);
    else await verifying;
  } finally {
    ended.abort();
    await verifying;
  }
}

async function verifyRegularly(
  directory: string,
  reconnect: Reconnect,
  { options, encryption, signal }: Run,
): Promise<void> {
  const { verifyEvery: everyMs, identity = [], continuous, every } = options;
  if (everyMs === undefined) return;
  const reporter = createReporter(options);
  if (encryption.encrypt !== null && identity.length === 0 && (continuous ?? every) !== undefined)
    return reporter.warn(
      'the backups are not verified here, because they are encrypted: run kvraft backup --verify-every with --identity on a machine that has the secret key',
    );
  const location = parseS3Url(directory) === null ? directory : directory.replace(/\/?$/, '/');
  const verify = (clusterId: string): Promise<string> => verifyApart(location, clusterId, identity, signal);
  const isPending = (clusterId: string): Promise<boolean> =>
    openStorage(location, signal)
      .then(readInventory)
      .then(
        (inventory) => isFirstBackupPending(inventory, clusterId, (continuous ?? every) !== undefined),
        // The verification reports a location that cannot be read.
        () => false,
      );
  await keepVerifying({ everyMs, signal, reporter, connect: () => reconnect(signal), isPending, verify });
}

async function schedule(directory: string, everyMs: number, reconnect: Reconnect, run: Run): Promise<void> {
  const { signal, options } = run;
  // The log of a schedule is plain text, and lists every backup.
  const reporter = createReporter({});
  const storage = await openStorage(directory, signal, (message) => reporter.warn(message));
  const writer = new LocationWriter(storage, run.encryption);
  await keepBackingUp(writer, {
    clusterId: run.client.clusterId,
    everyMs,
    keep: options.keep ?? KEEP,
    keepDays: options.keepDays ?? 0,
    signal,
    reporter,
    async take() {
      await using client = await reconnect();
      const taken = await take(directoryTarget(writer), { ...run, client }, noProgress);
      reporter.info(summary(taken));
      return { location: taken.location, clusterId: taken.head.clusterId };
    },
    async note(note) {
      await using client = await reconnect();
      await sendNote(client, signal, note);
    },
  });
}

async function archive(
  directory: string,
  reconnect: Reconnect,
  { command, signal, options, encryption }: Run,
): Promise<void> {
  const continuous = await import('../../backup/continuous.ts');
  await continuous.backUpContinuously(
    directory,
    { connector: connectorOf(command), reconnect },
    {
      ...encryption,
      signal,
      uploadEveryMs: options.uploadEvery ?? UPLOAD_MS.min,
      snapshotEveryMs: options.every ?? DAY_MS,
      keepMs: (options.keepDays ?? CONTINUOUS_KEEP_DAYS) * DAY_MS,
      reporter: createReporter(options),
    },
  );
}

const discontinue: ClientAction = async (client, signal) => {
  const continuous = await import('../../backup/continuous.ts');
  await continuous.discontinueBackups(client, signal);
};

function take(
  target: BackupTarget,
  { client, command, signal, options }: Run,
  progress: Progress,
): Promise<TakenBackup> {
  return backUpCluster(client, target, {
    connector: connectorOf(command),
    signal,
    stale: options.stale === true,
    everyMs: options.every,
    onProgress: (keys, total) => progress.update(keys, total),
    checkContents: () => warnOfImport(client, command, signal),
  });
}

const summary = ({ location, totals }: TakenBackup): string =>
  `backed up ${counted(totals.keys, 'key')} (${bytesText(totals.bytes)})${location === '-' ? '' : ` to ${location}`}`;
