import { Option, type Command } from 'commander';
import { KvraftError } from '../../base/errors.ts';
import type { Client } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { mayRepeat, versionAfter } from '../../client/restorer.ts';
import type { Fields } from '../../base/fields.ts';
import { parseReply } from '../../protocols/rpc/wire/rpc-replies.ts';
import type { RpcRequest } from '../../protocols/rpc/wire/rpc-requests.ts';
import { createProgress, noProgress, type Progress } from '../client/progress.ts';
import type { ClientAction, ClientSession } from '../client/session.ts';
import { withSourceFile } from '../client/source-file.ts';
import { counted } from '../counted.ts';
import { promised } from './promised.ts';
import { protectionWarnings } from './protection.ts';
import { restoreAll } from './restore-all.ts';
import { compare, existingChoices, restorePrefix, type Comparison, type Existing } from './restore-prefix.ts';
import { ageText, openBackup, verifyBackup, type VerifiedBackup } from './verify.ts';

const ASK_MS_MAX = 60_000;

interface RestoreOptions {
  readonly prefix?: string;
  readonly existing?: Existing;
  readonly discard?: true;
  readonly quiet?: true;
}

/** What a restore works with. */
interface Restoring {
  readonly client: Client;
  readonly signal: AbortSignal;
  readonly path: string;
  readonly backup: VerifiedBackup;
  readonly progress: Progress;
}

export function registerRestore(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('restore'))
    .description('fill an empty cluster with a backup, or bring back the keys of one prefix')
    .argument('[file]', 'what kvraft backup wrote; - for standard input')
    .option(
      '--prefix <prefix>',
      'only keys that begin so, into a cluster that may have others; "" for all keys',
    )
    .addOption(
      new Option(
        '--existing <what>',
        'with --prefix, of keys that have another value than in the backup: keep the value, or replace it',
      ).choices(existingChoices),
    )
    .option('--discard', 'give up a restore that was interrupted, and remove what it had brought')
    .option('-q, --quiet', 'say nothing unless something goes wrong')
    .addHelpText(
      'after',
      '\nAn interrupted restore of a whole backup goes on when it is started again. Until it has come to its end, the cluster' +
        '\nanswers no other clients.',
    )
    .action((file: string | undefined, options: RestoreOptions, command: Command) => {
      checkOptions(file, options);
      const action: ClientAction = async (client, signal) => {
        if (file === undefined) return discard(client, signal);
        const progress = options.quiet ? noProgress : createProgress('restoring', 'keys');
        try {
          const said = await withSourceFile(file, signal, async ({ path, name }) => {
            // Nothing is restored from a file that has a fault anywhere.
            const backup = { ...(await verifyBackup(path)), name };
            const restoring = { client, signal, path, backup, progress };
            return options.prefix === undefined
              ? restoreWhole(restoring)
              : restoreSome(restoring, options.prefix, options.existing);
          });
          progress.end();
          if (!options.quiet) console.error(said);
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
      ? '--discard stands alone'
      : !discard && file === undefined
        ? 'name the file that kvraft backup wrote'
        : existing !== undefined && prefix === undefined
          ? '--existing goes with --prefix: a whole backup is restored into an empty cluster'
          : null;
  if (fault !== null) throw new KvraftError('INVALID_ARGUMENT', fault);
}

/** Prints in spite of `--quiet`. */
async function warnOfLostProtection(
  { client, signal, backup, progress }: Restoring,
  isWhole: boolean,
): Promise<void> {
  const warnings = await protectionWarnings(client, backup, isWhole, signal);
  if (isWhole) progress.end();
  for (const warning of warnings) console.error(`kvraft: warning: ${warning}`);
}

async function restoreWhole(restoring: Restoring): Promise<string> {
  const { client, signal, path, backup, progress } = restoring;
  const { keys: total } = backup.totals;
  const onProgress = (keys: number): void => progress.update(keys, total);
  try {
    const { version, firstBlock } = await restoreAll(client, await openBackup(path), { signal, onProgress });
    await warnOfLostProtection(restoring, true);
    const went = firstBlock === 0 ? '' : ', going on where it was interrupted';
    return `restored ${counted(total, 'key')} as they were ${ageOf(backup)} ago${went}; new versions are above ${version}`;
  } catch (error) {
    throw explained(error);
  }
}

/** What to do next is another thing each time. */
function explained(error: unknown): unknown {
  if (!(error instanceof KvraftError)) return error;
  const { code, outcome, retryable } = error;
  const next =
    code === 'EXISTS'
      ? 'with --prefix "", all keys are brought back beside those that are there'
      : code === 'RESTORING'
        ? 'go on with that one, or remove it with kvraft restore --discard'
        : code === 'UNSUPPORTED_VERSION' || code === 'INVALID_ARGUMENT'
          ? null
          : 'the same command goes on where this one stopped; until then the cluster may have a part of the backup, and refuse clients';
  const message = next === null ? error.message : `${error.message}; ${next}`;
  return new KvraftError(code, message, { outcome, retryable, cause: error });
}

async function restoreSome(
  restoring: Restoring,
  prefix: string,
  existing: Existing | undefined,
): Promise<string> {
  const { client, signal, path, backup, progress } = restoring;
  const found = await compare(client, await openBackup(path), prefix, signal);
  if (found.missing + found.same + found.changed === 0)
    throw new KvraftError(
      'NOT_FOUND',
      `${backup.name} has no keys that begin with ${JSON.stringify(prefix)}`,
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
    const file = await openBackup(path);
    written = await restorePrefix(client, file, prefix, existing ?? 'keep', { signal, onProgress });
  } catch (error) {
    throw endedHalfWay(error, written, total);
  }
  const kept = existing === 'replace' ? found.same : found.same + found.changed;
  const above = raised === null ? '' : `; new versions are above ${raised}`;
  return `restored ${counted(written, 'key')} as they were ${ageOf(backup)} ago, and left ${counted(kept, 'key')} as they are${above}`;
}

function endedHalfWay(error: unknown, written: number, total: number): unknown {
  if (!(error instanceof KvraftError)) return error;
  const message =
    `${error.message}; ${written} of ${counted(total, 'key')} were restored, and perhaps some more: ` +
    'run the same command again, and it restores the others';
  return new KvraftError(error.code, message, { outcome: 'unknown', cause: error });
}

/**
 * Another cluster than that of the backup may stand at lower versions: whoever remembers one, or a fencing token, must not meet it again. Gives
 * the version above which it goes on; null where it needs no other one.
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
    const message = `${error.message}; the backup is of another cluster, so the versions of this one must rise above those there: nothing was restored`;
    throw new KvraftError(error.code, message, { outcome: error.outcome, cause: error });
  }
  return above;
}

function undecided({ missing, same, changed, firstChanged }: Comparison): KvraftError {
  const message =
    `of the keys in the backup, ${missing} are missing, ${same} are unchanged and ${changed} have another value now, as ` +
    `${JSON.stringify(firstChanged)}: nothing was done; --existing keep leaves those as they are, --existing replace gives them their old values`;
  return new KvraftError('EXISTS', message);
}

function ask<T>(
  client: Client,
  signal: AbortSignal,
  request: RpcRequest,
  parse: (fields: Fields) => T,
): Promise<T> {
  const { core, clock } = KvClient.partsOf(client);
  const deadlineMs = clock.monotonicMs() + ASK_MS_MAX;
  return promised(signal, (done) =>
    core.call({ request, parse, deadlineMs, waits: false, only: null }, done),
  );
}

async function discard(client: Client, signal: AbortSignal): Promise<void> {
  await ask(client, signal, { type: 'restore-drop' }, parseReply.restore);
  console.error('what the interrupted restore had brought is removed: the cluster is empty');
}

const ageOf = ({ head }: VerifiedBackup): string => ageText(Date.now() - Date.parse(head.takenAt));
