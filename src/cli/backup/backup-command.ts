import { randomBytes } from 'node:crypto';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import { KvraftError, messageOf } from '../../base/errors.ts';
import { timerDelay } from '../../base/node-clock.ts';
import { addressText } from '../../client/address.ts';
import { BackupReader } from '../../client/backup-reader.ts';
import type { Client, ClusterServer } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { parseReply, type RpcBackup } from '../../api/rpc/rpc-replies.ts';
import { programVersion } from '../../server/program-version.ts';
import type { BackupHead, BackupTotals } from '../../state/backup/format.ts';
import { BackupWriter } from '../../state/backup/writer.ts';
import { jsonOption, parseCount, staleOption } from '../client/arguments.ts';
import { connectTo } from '../client/one-shot-session.ts';
import { createProgress, noProgress, type Progress } from '../client/progress.ts';
import type { ClientAction, ClientSession } from '../client/session.ts';
import { counted } from '../counted.ts';
import { reportNotice } from '../errors.ts';
import { clientExitCodes, withExitCodes } from '../help.ts';
import { durationOption } from '../options.ts';
import { promised } from './promised.ts';
import { backupName, backupsIn, removeSurplus, timeOf } from './schedule.ts';
import { targetOf, type BackupTarget } from './target.ts';
import { bytesText, describeBackup, verifyBackup } from './verify.ts';

/** The timeout for each response. It is long because the server flushes its memory to disk before the first one. */
const STEP_MS_MAX = 60_000;

/** A short timeout, so that an unreachable server is skipped quickly. */
const CONNECT_MS_MAX = 2_000;

/** A failed backup is retried after this delay, or at the next scheduled time if that is sooner. */
const AGAIN_MS = 60_000;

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
      const action: ClientAction = async (client, signal) => {
        const run = { session, client, command, signal, options };
        if (options.every === undefined) await takeOnce(file, run);
        else await serve(file, options.every, run);
      };
      return session.run(command, action, { waitsForCluster: options.every !== undefined });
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

/** A completed backup. */
interface TakenBackup {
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

/** Writes a snapshot of one server's data to the target. The caller begins and finishes the target. */
async function takeBackup(
  client: Client,
  target: BackupTarget,
  { stale, signal, onProgress }: TakeOptions,
): Promise<TakenBackup> {
  const { core, clock } = KvClient.partsOf(client);
  const reader = new BackupReader(core, clock, STEP_MS_MAX);
  const writer = new BackupWriter((bytes) => target.write(bytes));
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
    for (;;) {
      const block = await promised<Uint8Array | null>(signal, (done) => reader.next(done));
      if (block === null) break;
      await writer.add(block);
      onProgress(writer.totals.keys, Math.max(keys, writer.totals.keys));
    }
    return { head, totals: await writer.finish() };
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
      await target.begin();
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
  await target.begin();
  return take(client);
}

/** Errors that every other server would return too. */
const FINAL = ['ABORTED', 'RESTORING', 'PERMISSION_DENIED', 'UNAUTHENTICATED'];

/** True if the failure is specific to this server and the target can be restarted. */
const canRetry = (error: unknown, target: BackupTarget): boolean =>
  target.mayBegin && error instanceof KvraftError && !FINAL.includes(error.code);

interface ServiceOptions {
  readonly everyMs: number;
  readonly keep: number;
  readonly keepDays: number;
  readonly signal: AbortSignal;
  /** Takes a backup and returns a one-line summary. */
  readonly take: (file: string) => Promise<string>;
}

/**
 * Writes a backup to the directory at every interval until interrupted. The schedule continues from the
 * newest existing backup, so a restart does not trigger an extra one.
 */
async function keepBackingUp(directory: string, options: ServiceOptions): Promise<void> {
  const { everyMs, keep, keepDays, signal, take } = options;
  const last = (await backupsIn(directory)).at(-1);
  let dueMs = last === undefined ? 0 : (timeOf(last) ?? 0) + everyMs;
  while (!signal.aborted) {
    const startMs = Date.now();
    if (startMs < dueMs) {
      await sleep(timerDelay(dueMs - startMs), undefined, { signal }).catch(() => undefined);
      continue;
    }
    try {
      console.error(await take(join(directory, backupName(startMs))));
      dueMs = startMs + everyMs;
      await removeSurplus(directory, keep, keepDays);
    } catch (error) {
      if (signal.aborted) return;
      dueMs = Math.min(startMs + everyMs, Date.now() + AGAIN_MS);
      console.error(
        `kvraft: backup failed, retrying at ${new Date(dueMs).toISOString()}: ${messageOf(error)}`,
      );
    }
  }
}
