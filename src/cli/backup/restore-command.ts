import { randomInt } from 'node:crypto';
import { Option, type Command } from 'commander';
import { KvraftError } from '../../common/errors.ts';
import type { AccessInfo, Client } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { mayRepeat, versionAfter, Restorer } from '../../client/restorer.ts';
import { ADMIN } from '../../state/access/access.ts';
import { wallTimeOf, type BackupHead } from '../../state/backup/format.ts';
import { namespaces } from '../../state/namespaces.ts';
import { parseReply, type RpcRestore } from '../../api/rpc/rpc-replies.ts';
import { databasePrefix } from '../../api/redis/request.ts';
import { jsonOption } from '../client/arguments.ts';
import { createProgress, noProgress, type Progress } from '../client/progress.ts';
import type { ClientAction, ClientSession } from '../client/session.ts';
import { counted } from '../../base/counted.ts';
import { reportNotice } from '../program/errors.ts';
import { clientExitCodes, withExitCodes } from '../program/help.ts';
import { fromClusterOption, pointOption, type PointSelection } from './archive/selection.ts';
import { identityOption } from './encryption.ts';
import { ask, promised } from './promised.ts';
import type { BackupFile } from './reader.ts';
import { compare, existingChoices, restorePrefix, type Comparison, type Existing } from './restore-prefix.ts';
import {
  comparisonJson,
  comparisonLines,
  keysAsOf,
  reportJson,
  type RestoreReport,
} from './restore-report.ts';
import { SavedKeys, type Selection } from './saved-keys.ts';
import { withSource, type BackupSource } from './source.ts';
import { verifyBackup, type VerifiedBackup } from './verify.ts';

const NAMES_SHOWN_MAX = 5;

/** The timeout for each block. It is long because the disks of a quorum may need to catch up. */
const STEP_MS_MAX = 60_000;
/** The maximum number of blocks in flight. */
const AHEAD = 8;
const ATTEMPT_MAX = 2 ** 48 - 1;

interface RestoreOptions extends PointSelection {
  readonly prefix?: string;
  readonly into?: string;
  readonly existing?: Existing;
  readonly dryRun?: true;
  readonly json?: true;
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
  /** Prints a warning, even with `--quiet`. */
  readonly warn: (warning: string) => void;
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
    .option('--into <prefix>', 'with --prefix: replace that prefix with this one in the restored keys')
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
    .addOption(new Option('--dry-run', 'report what would change, and change nothing').conflicts('discard'))
    .addOption(identityOption())
    .option('--discard', 'abandon an interrupted restore and delete its data')
    .option('-q, --quiet', 'print only errors and warnings')
    .addOption(jsonOption().conflicts('discard'))
    .addHelpText(
      'after',
      '\nTo resume an interrupted full restore, run the same command again. The cluster' +
        '\nrejects other clients until the restore is complete.' +
        '\n\nTo restore a queue from Redis database 0 into database 1:' +
        '\n  kvraft restore old.kvb --prefix redis/0/bull:mail: --into redis/1/bull:mail:',
    )
    .action((file: string | undefined, options: RestoreOptions, command: Command) => {
      checkOptions(file, options);
      const action: ClientAction = async (client, signal) => {
        if (file === undefined) return discard(client, signal);
        const warn = (warning: string): void => reportNotice(command, `warning: ${warning}`);
        const isQuiet = options.quiet ?? options.json;
        const progress = isQuiet ? noProgress : createProgress('restoring', 'keys');
        try {
          const beforeReplay = async (): Promise<void> => {
            // An interrupted restore has keys, and can be resumed. The cluster then refuses this request.
            const isServing = (): Promise<boolean> =>
              client.access.list({ signal }).then(
                () => true,
                () => false,
              );
            if (options.prefix === undefined && (await isServing())) await requireEmpty(client, signal);
          };
          const reading = { ...options, signal, isRepeatable: true, beforeReplay };
          await withSource(file, reading, async (source) => {
            if (source.isSelected && !isQuiet)
              console.error(`${options.dryRun ? 'reading' : 'restoring'} ${source.name}`);
            // Verify the whole file first, so that nothing is restored from a damaged backup.
            const backup = await verifyBackup(source);
            if (source.isSelected && options.to === undefined && backup.totals.keys === 0)
              throw withoutKeys(backup);
            const report = await restore({ client, signal, source, backup, progress, warn }, options);
            progress.end();
            if (options.json) await session.write(`${reportJson(backup, report, options.dryRun === true)}\n`);
            else if (options.quiet) return;
            else if (options.dryRun) await session.write(`${report.text}\n`);
            else console.error(report.text);
          });
        } finally {
          progress.end();
        }
      };
      // The credentials may be those of the old cluster, whose users are not restored yet.
      return session.run(command, action, { isLoginOptional: true });
    });
}

/** Restoring an empty state would only discard the history, from which a flush can still be undone. */
const withoutKeys = ({ name }: VerifiedBackup): KvraftError =>
  new KvraftError(
    'NOT_FOUND',
    `${name} has no keys: select an earlier state with --to or --from-cluster; kvraft backup --list and --deletions help to find it`,
  );

function checkOptions(file: string | undefined, { prefix, into, existing, discard }: RestoreOptions): void {
  const refuse = (fault: string): never => {
    throw new KvraftError('INVALID_ARGUMENT', fault);
  };
  if (discard && (file !== undefined || prefix !== undefined))
    refuse('--discard cannot be combined with a file or --prefix');
  if (!discard && file === undefined) refuse('specify the backup file to restore');
  if (existing !== undefined && prefix === undefined)
    refuse('--existing requires --prefix, because a full restore needs an empty cluster');
  if (into !== undefined && prefix === undefined)
    refuse('--into requires --prefix, the part of each key that it replaces');
  if (into !== undefined && into === prefix)
    refuse('--into is the same as --prefix: omit it to restore the keys in place');
}

async function restore(
  restoring: Restoring,
  { prefix, into, existing, dryRun }: RestoreOptions,
): Promise<RestoreReport> {
  if (prefix === undefined) return dryRun ? previewWhole(restoring) : restoreWhole(restoring);
  const plan = await planSome(restoring, { prefix, into }, existing);
  return dryRun ? previewSome(restoring, plan) : restoreSome(restoring, plan);
}

/** Warns if the restored keys lose their access control. */
async function warnOfLostProtection(
  { client, signal, backup, progress, warn }: Restoring,
  isWhole: boolean,
): Promise<void> {
  const warnings = await protectionWarnings(client, backup, isWhole, signal);
  if (isWhole) progress.end();
  for (const warning of warnings) warn(warning);
}

async function requireEmpty(client: Restoring['client'], signal: AbortSignal): Promise<void> {
  const { keys } = await client.status({ signal });
  if (keys === 0) return;
  const message = `the cluster has ${counted(keys, 'key')}, but a full restore requires an empty cluster`;
  throw explained(new KvraftError('EXISTS', message));
}

/** Fails if the cluster would refuse the restore because of its keys or the user's permissions. */
async function previewWhole({ client, signal, backup, warn }: Restoring): Promise<RestoreReport> {
  const access = await client.access.list({ signal }).catch((error: unknown) => {
    throw error instanceof KvraftError && error.code === 'RESTORING' ? explained(error) : error;
  });
  if (access.isOn && !isAdministrator(access))
    throw new KvraftError('PERMISSION_DENIED', 'a full restore requires an administrator');
  await requireEmpty(client, signal);
  const takesUsers = access.users.length === 0 && access.roles.every(({ name }) => name === ADMIN);
  if (!takesUsers)
    for (const warning of await protectionWarnings(client, backup, true, signal)) warn(warning);
  const users = takesUsers ? backup.userNames.length : 0;
  const enablesAuthentication = takesUsers && backup.requiresLogin;
  const { keys: restored } = backup.totals;
  const versionsAbove = versionFloorOf(backup.head);
  const lines = [
    `would restore ${keysAsOf(restored, backup)}`,
    ...(users > 0 ? [`would restore ${counted(users, 'user')}`] : []),
    ...(enablesAuthentication ? ['would enable authentication'] : []),
    `would raise versions above ${versionsAbove}`,
  ];
  return { restored, versionsAbove, text: lines.join('\n'), details: { users, enablesAuthentication } };
}

function isAdministrator({ user, users, roles }: AccessInfo): boolean {
  const own = users.find(({ name }) => name === user)?.roles ?? [];
  return roles.some(({ name, manage }) => own.includes(name) && manage.includes(''));
}

async function restoreWhole(restoring: Restoring): Promise<RestoreReport> {
  const { client, signal, source, backup, progress } = restoring;
  const { keys: total } = backup.totals;
  const onProgress = (keys: number): void => progress.update(keys, total);
  try {
    const { version, firstBlock } = await restoreAll(client, await source.open(), { signal, onProgress });
    await warnOfLostProtection(restoring, true);
    const went = firstBlock === 0 ? '' : ', resuming an interrupted restore';
    const text = `restored ${keysAsOf(total, backup)}${went}; new versions are above ${version}`;
    return { restored: total, versionsAbove: version, text, details: {} };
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

/** What a restore with `--prefix` is going to do. */
interface Plan {
  readonly selection: Selection;
  readonly existing: Existing | undefined;
  readonly found: Comparison;
  /** True if values differ and `--existing` is missing. Nothing is written then. */
  readonly isUndecided: boolean;
  /** The number of keys to write. */
  readonly total: number;
  readonly versionsAbove: number | null;
}

/** Checks every selected key and prints the warnings, without writing anything. */
async function planSome(
  restoring: Restoring,
  selection: Selection,
  existing: Existing | undefined,
): Promise<Plan> {
  const { client, signal, source, warn } = restoring;
  const keys = new SavedKeys(await source.open(), selection);
  const found = await compare(client, keys, signal);
  const { missing, same, changed } = found;
  if (missing.count + same.count + changed.count === 0) throw nothingSelected(source, selection, keys);
  const isUndecided = changed.count > 0 && existing === undefined;
  const total = isUndecided ? 0 : missing.count + (existing === 'replace' ? changed.count : 0);
  if (existing === 'keep' && missing.count > 0 && changed.count > 0) warn(mixing(found));
  if (!isUndecided) await warnOfLostProtection(restoring, false);
  const versionsAbove = total === 0 ? null : await neededVersionFloor(restoring);
  return { selection, existing, found, isUndecided, total, versionsAbove };
}

function previewSome({ backup }: Restoring, { found, existing, total, versionsAbove }: Plan): RestoreReport {
  const lines = comparisonLines(found, existing);
  if (versionsAbove !== null)
    lines.push(`would raise versions above ${versionsAbove}, which ends all watches and clears the history`);
  lines.push(`would restore ${keysAsOf(total, backup)}`);
  return { restored: total, versionsAbove, text: lines.join('\n'), details: comparisonJson(found) };
}

async function restoreSome(restoring: Restoring, plan: Plan): Promise<RestoreReport> {
  const { client, signal, source, backup, progress } = restoring;
  const { selection, existing = 'keep', found, total, versionsAbove } = plan;
  if (plan.isUndecided) throw undecided(found);
  if (versionsAbove !== null) await raiseVersions(restoring, versionsAbove);
  let restored = 0;
  const onProgress = (keys: number): void => {
    restored = keys;
    progress.update(keys, total);
  };
  try {
    if (total > 0) {
      const keys = new SavedKeys(await source.open(), selection);
      restored = await restorePrefix(client, keys, existing, { signal, onProgress });
    }
  } catch (error) {
    throw partialRestoreError(error, restored, total);
  }
  const kept = found.same.count + (existing === 'keep' ? found.changed.count : 0);
  const into = selection.into === undefined ? '' : ` into ${JSON.stringify(selection.into)}`;
  const above = versionsAbove === null ? '' : `; new versions are above ${versionsAbove}`;
  const text = `restored ${keysAsOf(restored, backup)}${into}, and left ${counted(kept, 'key')} unchanged${above}`;
  return { restored, versionsAbove, text, details: comparisonJson(found) };
}

function nothingSelected(
  { name }: BackupSource,
  { prefix }: Selection,
  { expired, matchingDatabase }: SavedKeys,
): KvraftError {
  let message = `${name} has no keys with the prefix ${JSON.stringify(prefix)}`;
  if (expired > 0) message += `, except for ${counted(expired, 'key')} whose TTL has run out`;
  else if (matchingDatabase !== null) {
    const database = databasePrefix(matchingDatabase);
    message += `; the keys of Redis database ${matchingDatabase} start with ${database}, so try --prefix ${JSON.stringify(database + prefix)}`;
  }
  return new KvraftError('NOT_FOUND', message);
}

const mixing = ({ missing, changed }: Comparison): string =>
  `--existing keep mixes ${counted(missing.count, 'key')} from the backup with ${counted(changed.count, 'newer key')}, such as ` +
  `${JSON.stringify(String(changed.examples[0]))}. If they belong together, as in a job queue, clients can overwrite or miss the ` +
  'restored keys. To keep them apart, use --into with an unused prefix or Redis database';

function partialRestoreError(error: unknown, written: number, total: number): unknown {
  if (!(error instanceof KvraftError)) return error;
  const message =
    `${error.message}; at least ${written} of ${counted(total, 'key')} were restored: ` +
    'run the same command again to restore the rest';
  return new KvraftError(error.code, message, { outcome: 'unknown', cause: error });
}

/**
 * This cluster's versions must be above those of the backup's cluster, so that clients never see a version or
 * fencing token reused. Returns the new lower bound, or null if no change is needed.
 */
async function neededVersionFloor({ client, signal, backup: { head } }: Restoring): Promise<number | null> {
  if (client.clusterId === head.clusterId) return null;
  const { version } = await client.status({ signal });
  return mayRepeat(version, head.version) ? versionFloorOf(head) : null;
}

async function raiseVersions({ client, signal }: Restoring, above: number): Promise<void> {
  try {
    await ask(client, signal, { type: 'raise-versions', above }, parseReply.done);
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    const message = `${error.message}; the backup is from another cluster, so this cluster's versions must be raised first: nothing was restored`;
    throw new KvraftError(error.code, message, { outcome: error.outcome, cause: error });
  }
}

function undecided({ missing, same, changed }: Comparison): KvraftError {
  const message =
    `of the keys in the backup, ${missing.count} are missing, ${same.count} are unchanged and ${changed.count} now have a different value, such as ` +
    `${JSON.stringify(String(changed.examples[0]))}: nothing was restored; use --existing keep to keep the current values, ` +
    '--existing replace to overwrite them, or --into to restore the keys under an unused prefix';
  return new KvraftError('EXISTS', message);
}

async function discard(client: Client, signal: AbortSignal): Promise<void> {
  await ask(client, signal, { type: 'restore-drop' }, parseReply.restore);
  console.error('discarded the interrupted restore: the cluster is empty');
}

/** A version above all that the backup's cluster can have assigned until now. */
const versionFloorOf = ({ version, highestVersion = version, takenAt }: BackupHead): number =>
  versionAfter(highestVersion, Date.parse(takenAt), Date.now());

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
    `the users and roles of the backup are not restored, because this cluster has its own; it lacks ${counted(names.length, 'user')}: ` +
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
  const { id, logTimeMs } = file.head;
  const version = versionFloorOf(file.head);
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
