import { randomBytes } from 'node:crypto';
import { Option, type Command } from 'commander';
import { KvraftError, messageOf } from '../../base/errors.ts';
import { addressText } from '../../client/address.ts';
import { BackupReader } from '../../client/backup-reader.ts';
import type { Client, ClusterServer } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { parseReply, type RpcBackup } from '../../api/rpc/rpc-replies.ts';
import { programVersion } from '../../server/program-version.ts';
import type { BackupHead, BackupTotals } from '../../state/backup/format.ts';
import { BackupWriter } from '../../state/backup/writer.ts';
import { jsonOption, parseCount, staleOption } from '../client/arguments.ts';
import { connectBy, connectTo } from '../client/one-shot-session.ts';
import { createProgress, noProgress, type Progress } from '../client/progress.ts';
import type { ClientAction, ClientSession } from '../client/session.ts';
import { counted } from '../counted.ts';
import { reportNotice } from '../errors.ts';
import { exitCodeOf, exitCodes } from '../exit-codes.ts';
import { clientExitCodes, withExitCodes } from '../help.ts';
import { durationOption } from '../options.ts';
import { tableOf } from '../table.ts';
import { backupsIn } from './catalog.ts';
import {
  identityOption,
  loadRecipients,
  recipientOption,
  recipientsFileOption,
  type Encrypt,
  type RecipientOptions,
} from './encryption.ts';
import { promised } from './promised.ts';
import { keepBackingUp } from './schedule.ts';
import { withSource } from './source.ts';
import { isDirectory, openStorage, parseS3Url } from './storage/location.ts';
import { StorageError, type Chunks } from './storage/storage.ts';
import { storageTarget, targetOf, type BackupTarget } from './target.ts';
import { bytesText, describeBackup, verifyBackup } from './verify.ts';

/** The timeout for each response. It is long because the server flushes its memory to disk before the first one. */
const STEP_MS_MAX = 60_000;

/** A short timeout, so that an unreachable server is skipped quickly. */
const CONNECT_MS_MAX = 2_000;

/** A backup with this much data before its first key is not empty: the pages of a collection precede its key. */
const LOOKAHEAD_BYTES_MAX = 16 * 1024 * 1024;

interface BackupOptions extends RecipientOptions {
  readonly identity?: readonly string[];
  readonly list?: true;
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
    .argument('<file>', 'file, directory or s3://bucket/path, or - for standard output')
    .addOption(
      new Option('--list', 'list the backups in a directory or under s3://bucket/path').conflicts([
        'verify',
        'every',
      ]),
    )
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
    .addOption(recipientOption())
    .addOption(recipientsFileOption())
    .addOption(identityOption())
    .addOption(staleOption())
    .option('-q, --quiet', 'print only errors and warnings')
    .addOption(jsonOption())
    .addHelpText(
      'after',
      '\nUse kvraft restore to restore a backup, or kvraft export to write a text file\nthat other programs can read.' +
        '\n\nS3 is configured with the usual variables, such as AWS_ACCESS_KEY_ID,\nAWS_SECRET_ACCESS_KEY, AWS_PROFILE, AWS_REGION and AWS_ENDPOINT_URL.',
    )
    .action(async (file: string, options: BackupOptions, command: Command) => {
      checkOptions(file, options);
      if (options.verify) return verify(file, options);
      if (options.list) return list(file, options);
      if (command.getOptionValueSource('identity') === 'cli')
        throw new KvraftError(
          'INVALID_ARGUMENT',
          '--identity requires --verify; to encrypt, use --recipient',
        );
      const encrypt = await loadRecipients(options);
      const action: ClientAction = async (client, signal) => {
        const run = { session, client, command, signal, options, encrypt };
        if (options.every === undefined) await takeOnce(file, run);
        else await serve(file, options.every, run);
      };
      // The schedule may start while the cluster is down, or before its users are restored.
      const isService = options.every !== undefined;
      return session.run(command, action, { waitsForCluster: isService, isLoginOptional: isService });
    });
}

function checkOptions(file: string, { verify, every, keep, keepDays, json }: BackupOptions): void {
  const isS3 = parseS3Url(file) !== null;
  const fault =
    every === undefined && (keep ?? keepDays) !== undefined
      ? '--keep and --keep-days require --every'
      : every !== undefined && (verify || !(isS3 || isDirectory(file)))
        ? `--every requires ${file} to be an existing directory or s3://bucket/path, and cannot be used with --verify`
        : json && file === '-' && !verify
          ? '--json and the backup cannot both go to standard output'
          : null;
  if (fault !== null) throw new KvraftError('INVALID_ARGUMENT', fault);
}

async function verify(file: string, { json, quiet, identity }: BackupOptions): Promise<void> {
  const found = await withSource(file, { identity }, verifyBackup);
  if (json)
    console.log(
      JSON.stringify({ ...found.head, ...found.totals, fileBytes: found.fileBytes, location: found.name }),
    );
  else if (!quiet) console.log(describeBackup(found));
}

async function list(directory: string, { json, quiet }: BackupOptions): Promise<void> {
  const storage = await openStorage(directory, new AbortController().signal);
  const backups = (await backupsIn(storage)).map(({ name, takenAtMs, bytes, isEmpty }) => ({
    location: storage.prefix + name,
    takenAt: new Date(takenAtMs).toISOString(),
    fileBytes: bytes,
    empty: isEmpty,
  }));
  if (json) console.log(JSON.stringify({ backups }));
  else if (backups.length > 0) {
    const rows = backups.map(({ takenAt, fileBytes, location }) => [
      `${takenAt.slice(0, 19)}Z`,
      bytesText(fileBytes),
      location,
    ]);
    console.log(tableOf([['TAKEN', 'SIZE', 'LOCATION'], ...rows], (column) => column === 1).trimEnd());
  } else if (!quiet) console.error(`no backups in ${directory}`);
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
  let members: readonly ClusterServer[] = [];
  const learnMembers = async (client: Client): Promise<void> => {
    members = (await client.status({ signal })).servers;
  };
  // Fail at once if the cluster requires other credentials. The schedule retries after all other errors.
  await learnMembers(run.client).catch((error: unknown) => {
    if (error instanceof KvraftError && error.code === 'UNAUTHENTICATED') throw error;
  });
  let { clusterId } = run.client;
  // A client is bound to one cluster id, and a restored cluster has a new one, so each backup connects again.
  const reconnect = (): Promise<Client> =>
    connectBy(command, signal).catch(async (error: unknown) => {
      if (exitCodeOf(error) !== exitCodes.unreachable) throw error;
      // The configured servers may be down or replaced while the rest of the cluster works.
      for (const server of members) {
        const client = await connectTo(server, command, {
          clusterId,
          connectTimeout: CONNECT_MS_MAX,
          signal,
        }).catch(() => null);
        if (client !== null) return client;
      }
      throw error;
    });
  await run.client.close();
  const storage = await openStorage(directory, signal);
  const target = storageTarget({ storage, name: null }, run.encrypt);
  await keepBackingUp(storage, {
    everyMs,
    keep: options.keep ?? KEEP,
    keepDays: options.keepDays ?? 0,
    signal,
    async take() {
      await using client = await reconnect();
      await learnMembers(client);
      clusterId = client.clusterId;
      const taken = await take(target, { ...run, client }, noProgress);
      console.error(summary(taken));
      return taken.location;
    },
  });
}

async function take(target: BackupTarget, run: Run, progress: Progress): Promise<TakenBackup> {
  const { client, command, signal, options } = run;
  const stale = options.stale === true;
  const onProgress = (keys: number, total: number): void => progress.update(keys, total);
  const by = (server: Client): Promise<TakenBackup> =>
    takeBackup(server, target, { stale, signal, onProgress });
  const servers = stale ? [] : await followersOf(client, signal);
  const taken = await atSomeServer(servers, by, { client, command, signal, target });
  if (!stale) await recordBackup(client, command, signal, taken);
  return taken;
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
async function takeBackup(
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

interface Surroundings {
  /** A client that is connected to any server of the cluster. */
  readonly client: Client;
  readonly command: Command;
  readonly signal: AbortSignal;
  readonly target: BackupTarget;
}

/** Returns the followers. They are preferred for backups because the leader is the busiest server. */
async function followersOf(client: Client, signal: AbortSignal): Promise<ClusterServer[]> {
  const { servers } = await client.status({ signal });
  return servers.filter(({ isLeader }) => !isLeader);
}

/**
 * Tries the servers in turn until one completes the backup. Falls back to `client`, since the other servers
 * may be unreachable from here. Partial output from a failed attempt is discarded.
 */
async function atSomeServer<T>(
  servers: readonly ClusterServer[],
  take: (client: Client) => Promise<T>,
  { client, command, signal, target }: Surroundings,
): Promise<T> {
  const { clusterId } = client;
  for (const server of servers) {
    let other: Client;
    try {
      other = await connectTo(server, command, { clusterId, connectTimeout: CONNECT_MS_MAX, signal });
    } catch {
      continue;
    }
    try {
      return await take(other);
    } catch (error) {
      if (!canRetry(error, target)) throw error;
      const name = `server ${server.id} (${addressText(server)})`;
      reportNotice(
        command,
        `${name} did not finish the backup; starting over on another server: ${messageOf(error)}`,
      );
    } finally {
      await other.close();
    }
  }
  return take(client);
}

/** Errors that every other server would return too. */
const FINAL = ['ABORTED', 'RESTORING', 'PERMISSION_DENIED', 'UNAUTHENTICATED'];

/** True if the failure is specific to this server and the target can be restarted. */
const canRetry = (error: unknown, target: BackupTarget): boolean =>
  target.canRestart &&
  error instanceof KvraftError &&
  !(error instanceof StorageError) &&
  !FINAL.includes(error.code);
