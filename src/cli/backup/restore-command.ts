import { randomInt } from 'node:crypto';
import { Option, type Command } from 'commander';
import { KvraftError } from '../../base/errors.ts';
import type { Client } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { mayRepeat, versionAfter, Restorer } from '../../client/restorer.ts';
import { wallTimeOf } from '../../state/backup/format.ts';
import { namespaces } from '../../state/namespaces.ts';
import { parseReply, type RpcRestore } from '../../api/rpc/rpc-replies.ts';
import { createProgress, noProgress, type Progress } from '../client/progress.ts';
import type { ClientAction, ClientSession } from '../client/session.ts';
import { counted } from '../counted.ts';
import { clientExitCodes, withExitCodes } from '../help.ts';
import { fromClusterOption, pointOption, type Selection } from './archive/selection.ts';
import { identityOption } from './encryption.ts';
import { ask, promised } from './promised.ts';
import type { BackupFile } from './reader.ts';
import { compare, existingChoices, restorePrefix, type Comparison, type Existing } from './restore-prefix.ts';
import { withSource, type BackupSource } from './source.ts';
import { ageText, verifyBackup, type VerifiedBackup } from './verify.ts';

const NAMES_SHOWN_MAX = 5;

/** The timeout for each block. It is long because the disks of a quorum may need to catch up. */
const STEP_MS_MAX = 60_000;
/** The maximum number of blocks in flight. */
const AHEAD = 8;
const ATTEMPT_MAX = 2 ** 48 - 1;

interface RestoreOptions extends Selection {
  readonly prefix?: string;
  readonly existing?: Existing;
  readonly identity?: readonly string[];
  readonly discard?: true;
  readonly quiet?: true;
}

/** The context of a running restore. */
interface Restoring {
  readonly client: Client;
  readonly signal: AbortSignal;
  readonly source: BackupSource;
  readonly backup: VerifiedBackup;
  readonly progress: Progress;
}

export function registerRestore(program: Command, session: ClientSession): void {
  session
    .addOptions(withExitCodes(program.command('restore'), { ...clientExitCodes, 3: 'the backup is damaged' }))
    .summary('restore a backup')
    .description('restore a backup into an empty cluster, or restore the keys with one prefix')
    .argument(
      '[file]',
      'backup file or s3://bucket/path, a directory for its newest backup, or - for standard input',
    )
    .option(
      '--prefix <prefix>',
      'restore only keys with this prefix ("" for all); the cluster need not be empty',
    )
    .addOption(
      new Option(
        '--existing <what>',
        'with --prefix: whether to keep or replace values that differ from the backup',
      ).choices(existingChoices),
    )
    .addOption(
      pointOption(
        '--to',
        'restore a continuous backup as of this clock time, this long ago, or this version',
      ),
    )
    .addOption(fromClusterOption())
    .addOption(identityOption())
    .option('--discard', 'abandon an interrupted restore and delete its data')
    .option('-q, --quiet', 'print only errors and warnings')
    .addHelpText(
      'after',
      '\nTo resume an interrupted full restore, run the same command again. The cluster' +
        '\nrejects other clients until the restore is complete.',
    )
    .action((file: string | undefined, options: RestoreOptions, command: Command) => {
      checkOptions(file, options);
      const action: ClientAction = async (client, signal) => {
        if (file === undefined) return discard(client, signal);
        const progress = options.quiet ? noProgress : createProgress('restoring', 'keys');
        try {
          const reading = { ...options, signal, isRepeatable: true };
          const summary = await withSource(file, reading, async (source) => {
            if (source.isSelected && !options.quiet) console.error(`restoring ${source.name}`);
            // Verify the whole file first, so that nothing is restored from a damaged backup.
            const backup = await verifyBackup(source);
            const restoring = { client, signal, source, backup, progress };
            return options.prefix === undefined
              ? restoreWhole(restoring)
              : restoreSome(restoring, options.prefix, options.existing);
          });
          progress.end();
          if (!options.quiet) console.error(summary);
        } finally {
          progress.end();
        }
      };
      // The credentials may be those of the old cluster, whose users are not restored yet.
      return session.run(command, action, { isLoginOptional: true });
    });
}

function checkOptions(file: string | undefined, { prefix, existing, discard }: RestoreOptions): void {
  const fault =
    discard && (file !== undefined || prefix !== undefined)
      ? '--discard cannot be combined with a file or --prefix'
      : !discard && file === undefined
        ? 'specify the backup file to restore'
        : existing !== undefined && prefix === undefined
          ? '--existing requires --prefix, because a full restore needs an empty cluster'
          : null;
  if (fault !== null) throw new KvraftError('INVALID_ARGUMENT', fault);
}

/** Warns if the restored keys lose their access control, even with `--quiet`. */
async function warnOfLostProtection(
  { client, signal, backup, progress }: Restoring,
  isWhole: boolean,
): Promise<void> {
  const warnings = await protectionWarnings(client, backup, isWhole, signal);
  if (isWhole) progress.end();
  for (const warning of warnings) console.error(`kvraft: warning: ${warning}`);
}

async function restoreWhole(restoring: Restoring): Promise<string> {
  const { client, signal, source, backup, progress } = restoring;
  const { keys: total } = backup.totals;
  const onProgress = (keys: number): void => progress.update(keys, total);
  try {
    const { version, firstBlock } = await restoreAll(client, await source.open(), { signal, onProgress });
    await warnOfLostProtection(restoring, true);
    const went = firstBlock === 0 ? '' : ', resuming an interrupted restore';
    return `restored ${counted(total, 'key')} as of ${ageOf(backup)} ago${went}; new versions are above ${version}`;
  } catch (error) {
    throw explained(error);
  }
}

/** Appends advice on what to do next, depending on the error code. */
function explained(error: unknown): unknown {
  if (!(error instanceof KvraftError)) return error;
  const { code, outcome, retryable } = error;
  const next =
    code === 'EXISTS'
      ? 'use --prefix "" to restore all keys alongside the existing ones'
      : code === 'RESTORING'
        ? 'resume that restore, or abandon it with kvraft restore --discard'
        : ['UNSUPPORTED_VERSION', 'INVALID_ARGUMENT', 'UNAUTHENTICATED', 'PERMISSION_DENIED'].includes(code)
          ? null
          : 'run the same command again to resume; until then the cluster may hold part of the backup and reject clients';
  const message = next === null ? error.message : `${error.message}; ${next}`;
  return new KvraftError(code, message, { outcome, retryable, cause: error });
}

async function restoreSome(
  restoring: Restoring,
  prefix: string,
  existing: Existing | undefined,
): Promise<string> {
  const { client, signal, source, backup, progress } = restoring;
  const found = await compare(client, await source.open(), prefix, signal);
  if (found.missing + found.same + found.changed === 0)
    throw new KvraftError(
      'NOT_FOUND',
      `${backup.name} has no keys with the prefix ${JSON.stringify(prefix)}`,
    );
  if (found.changed > 0 && existing === undefined) throw undecided(found);
  const total = found.missing + (existing === 'replace' ? found.changed : 0);
  await warnOfLostProtection(restoring, false);
  const raised = total === 0 ? null : await raiseVersions(client, signal, backup);
  let written = 0;
  const onProgress = (keys: number): void => {
    written = keys;
    progress.update(keys, total);
  };
  try {
    const file = await source.open();
    written = await restorePrefix(client, file, prefix, existing ?? 'keep', { signal, onProgress });
  } catch (error) {
    throw partialRestoreError(error, written, total);
  }
  const kept = existing === 'replace' ? found.same : found.same + found.changed;
  const above = raised === null ? '' : `; new versions are above ${raised}`;
  return `restored ${counted(written, 'key')} as of ${ageOf(backup)} ago, and left ${counted(kept, 'key')} unchanged${above}`;
}

function partialRestoreError(error: unknown, written: number, total: number): unknown {
  if (!(error instanceof KvraftError)) return error;
  const message =
    `${error.message}; at least ${written} of ${counted(total, 'key')} were restored: ` +
    'run the same command again to restore the rest';
  return new KvraftError(error.code, message, { outcome: 'unknown', cause: error });
}

/**
 * Raises this cluster's version above that of the backup's cluster, so that clients never see a version or
 * fencing token reused. Returns the new lower bound, or null if no change is needed.
 */
async function raiseVersions(
  client: Client,
  signal: AbortSignal,
  { head }: VerifiedBackup,
): Promise<number | null> {
  if (client.clusterId === head.clusterId) return null;
  const { version } = await client.status({ signal });
  if (!mayRepeat(version, head.version)) return null;
  const above = versionAfter(head.version, Date.parse(head.takenAt), Date.now());
  try {
    await ask(client, signal, { type: 'raise-versions', above }, parseReply.done);
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    const message = `${error.message}; the backup is from another cluster, so this cluster's versions must be raised first: nothing was restored`;
    throw new KvraftError(error.code, message, { outcome: error.outcome, cause: error });
  }
  return above;
}

function undecided({ missing, same, changed, firstChanged }: Comparison): KvraftError {
  const message =
    `of the keys in the backup, ${missing} are missing, ${same} are unchanged and ${changed} now have a different value, such as ` +
    `${JSON.stringify(firstChanged)}: nothing was restored; use --existing keep to keep the current values, or --existing replace to overwrite them`;
  return new KvraftError('EXISTS', message);
}

async function discard(client: Client, signal: AbortSignal): Promise<void> {
  await ask(client, signal, { type: 'restore-drop' }, parseReply.restore);
  console.error('discarded the interrupted restore: the cluster is empty');
}

const ageOf = ({ head }: VerifiedBackup): string => ageText(Date.now() - Date.parse(head.takenAt));

/**
 * Returns warnings about access control that the restored keys lose in this cluster, based on its current
 * state. `isWhole` means that the whole backup was restored, so its users should exist.
 */
async function protectionWarnings(
  client: Client,
  { requiresLogin, userNames }: VerifiedBackup,
  isWhole: boolean,
  signal: AbortSignal,
): Promise<string[]> {
  if (!requiresLogin && (!isWhole || userNames.length === 0)) return [];
  try {
    const { isOn, users } = await client.access.list({ signal });
    const present = new Set(users.map(({ name }) => name));
    const missing = isWhole ? userNames.filter((name) => !present.has(name)) : [];
    return [...(missing.length > 0 ? [notRestored(missing)] : []), ...(requiresLogin && !isOn ? [OPEN] : [])];
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    // The restore has enabled authentication, and this client has not logged in.
    if (error.code === 'UNAUTHENTICATED') return [];
    return [
      `could not check whether this cluster requires authentication (${error.message}); run kvraft auth status`,
    ];
  }
}

const OPEN =
  'the backup is of a cluster that requires authentication, but this cluster does not: every client can read and change the restored ' +
  'keys. Create the users, then run kvraft auth on';

function notRestored(names: readonly string[]): string {
  const shown = `${names.slice(0, NAMES_SHOWN_MAX).join(', ')}${names.length > NAMES_SHOWN_MAX ? ', …' : ''}`;
  return (
    `the users and roles of the backup were not restored, because this cluster has its own; it lacks ${counted(names.length, 'user')}: ` +
    `${shown}. To keep them, restore into a cluster without users and roles`
  );
}

interface RestoreAllOptions {
  readonly signal: AbortSignal;
  /** Receives the number of keys restored so far. */
  readonly onProgress: (keys: number) => void;
}

interface RestoreResult {
  readonly keys: number;
  /** All new versions are greater than this one. */
  readonly version: number;
  /** The block at which this run started: 0, unless it resumed an interrupted restore. */
  readonly firstBlock: number;
}

/** Restores a backup into an empty cluster, or resumes an interrupted restore. */
async function restoreAll(
  client: Client,
  file: BackupFile,
  { signal, onProgress }: RestoreAllOptions,
): Promise<RestoreResult> {
  const { core, clock } = KvClient.partsOf(client);
  const { id, logTimeMs, takenAt } = file.head;
  const version = versionAfter(file.head.version, Date.parse(takenAt), Date.now());
  const restorer = new Restorer(core, clock, STEP_MS_MAX, {
    id,
    version,
    logTimeMs,
    takenAtMs: wallTimeOf(file.head),
  });
  const attempt = randomInt(ATTEMPT_MAX);
  const { next: firstBlock } = await promised<RpcRestore>(signal, (done) => restorer.begin(attempt, done));
  const inFlight: Promise<unknown>[] = [];
  let keys = 0;
  let number = 0;
  for await (const { bytes, entries } of file.blocks()) {
    keys += entries.filter(([key]) => key.startsWith(namespaces.record)).length;
    const own = number++;
    if (own < firstBlock) continue;
    const sent = promised<null>(signal, (done) => restorer.send(own, bytes, done));
    // Prevent an unhandled rejection. The error is thrown when the promise is awaited below.
    sent.catch(() => undefined);
    inFlight.push(sent);
    if (inFlight.length >= AHEAD) await inFlight.shift();
    onProgress(keys);
  }
  await Promise.all(inFlight);
  await promised<null>(signal, (done) => restorer.end(number, done));
  return { keys, version, firstBlock };
}
