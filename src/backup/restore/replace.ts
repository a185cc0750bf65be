/** Empties a cluster for a full restore, after a confirmation and a backup of its data. See docs/adr/0024-restore-through-the-log.md. */
import { randomBytes, randomInt } from 'node:crypto';
import { resolve } from 'node:path';
import {
  IMPORT_RUNNING,
  type DataSummary,
  type RestorePreparation,
  type RestoreStatus,
} from '../../api/restore-status.ts';
import { parseReply } from '../../api/rpc/rpc-replies.ts';
import { compactTime } from '../../base/compact-time.ts';
import { poll } from '../../base/retry.ts';
import type { Client } from '../../client/index.ts';
import { hasCode, invalid, KvraftError, messageOf } from '../../common/errors.ts';
import { partialName } from '../../common/output-files.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import { loadRecipients, recipientsOf } from '../encryption.ts';
import { ask } from '../promised.ts';
import { isUrl, openStorage } from '../storage/location.ts';
import type { Storage } from '../storage/storage.ts';
import { takeBackup } from '../take.ts';
import type { BackupTarget } from '../target.ts';
import type { Restoring } from './context.ts';
import { encodeNote, keptAt, noteIn, restoreStatusOf, type KeptCopy, type RestoreNote } from './status.ts';

export const REMOVAL_POLL_MS = 250;
export const REMOVAL_WAIT = 'waiting until the cluster has removed its deleted keys';
const RELEASE_MS_MAX = 10_000;

export const newAttempt = (): number => randomInt(1, 2 ** 48);

/** The error of a restore that has changed no data, and so needs no advice on how to resume it. */
export class NotStarted extends KvraftError {}

/** What a restore replaces. */
export interface Replacement {
  readonly current: DataSummary;
  /** The directory for a backup of it, or null if it is only a part of another restore. */
  readonly keepIn: string | null;
}

export interface ReplaceRules {
  /** Returns the directory or URL for the copy of the earlier data. It throws if there is no lasting place. */
  readonly findKeepDirectory: () => string;
  /** Receives that directory, unless it is a URL, and then the copy in it. */
  readonly onCreated: (path: string) => void;
  /** Throws `NotStarted` if `confirm` is certain to fail for a cluster with this many keys. */
  readonly requireConfirmable: (keys: number) => void;
  /** Rejects with `NotStarted` unless the user agrees. */
  readonly confirm: (replacement: Replacement, restoring: Restoring) => Promise<void>;
  /** Receives the copy as soon as the restore depends on it. */
  readonly onKept: (kept: KeptCopy) => void;
  /** Whether the part that the same request has restored from other content needs no confirmation. */
  readonly startsOver: boolean;
  /** The copy is encrypted to these secret keys. */
  readonly identity?: readonly string[] | undefined;
}

/** A cluster counts the keys of a mass deletion until it has removed their records in the background. */
export async function hasOnlyDeletedKeys(client: Client, signal: AbortSignal): Promise<boolean> {
  try {
    await using keys = client.keys({ limit: 1, signal });
    return (await keys[Symbol.asyncIterator]().next()).done === true && !keys.isPartial;
  } catch (error) {
    if (hasCode(error, 'PERMISSION_DENIED')) return false;
    throw error;
  }
}

/** Whether a restore has to make a copy first. */
export const hasData = async (
  client: Client,
  { stage, keys }: RestoreStatus,
  signal: AbortSignal,
): Promise<boolean> =>
  stage === 'held' || (stage === 'none' && keys > 0 && !(await hasOnlyDeletedKeys(client, signal)));

/** Returns null if the restore needs no confirmation: the cluster is empty, or has a part of the same restore. */
export async function replacementOf(
  { client, signal, backup }: Restoring,
  status: RestoreStatus,
  { request }: RestoreNote,
  rules: ReplaceRules,
): Promise<Replacement | null> {
  const { stage, keys, databases, libraries } = status;
  const current = { keys, databases, libraries };
  if (stage === 'partial') {
    const earlier = noteIn(status);
    const isResumed = [status.backup, earlier?.backup].includes(backup.head.id);
    return isResumed || (rules.startsOver && earlier?.request === request) ? null : { current, keepIn: null };
  }
  if (!(await hasData(client, status, signal))) return null;
  if (status.isImporting) throw invalid(IMPORT_RUNNING);
  return { current, keepIn: rules.findKeepDirectory() };
}

/** Leaves the cluster ready to begin or resume the restore. Resolves with the status that it had. */
export function clearCluster(
  restoring: Restoring,
  request: RestoreNote,
  rules: ReplaceRules,
): Promise<RestoreStatus> {
  const { client, signal, backup, info } = restoring;
  const note = { ...request, backup: backup.head.id };
  const attempt = async (earlierAttempts: number): Promise<RestoreStatus | false> => {
    const status = (await restoreStatusOf(client, signal)) as RestoreStatus;
    const replacement = await replacementOf(restoring, status, request, rules);
    if (replacement !== null) await rules.confirm(replacement, restoring);
    if (replacement?.keepIn != null) {
      await copyAndClear(restoring, replacement.keepIn, status, note, rules);
      return status;
    }
    const step = stepsAfter(client, status);
    if (status.stage === 'partial') {
      const { kept } = noteIn(status) ?? {};
      if (kept !== undefined) rules.onKept(kept);
      if (status.backup !== backup.head.id) await step('clear', { ...note, kept }, signal);
    } else if (status.keys > 0) {
      if (earlierAttempts === 0) info(REMOVAL_WAIT);
      return false;
    } else
      try {
        await step('clear', note, signal);
      } catch (error) {
        // A client has just written the first key.
        if (hasCode(error, 'EXISTS')) return false;
        throw error;
      }
    return status;
  };
  return poll(attempt, { delayMs: REMOVAL_POLL_MS });
}

type Step = (
  step: RestorePreparation['step'],
  note: RestoreNote,
  signal: AbortSignal,
  timeoutMs?: number,
) => Promise<unknown>;

function stepsAfter(client: Client, { attempt: after }: RestoreStatus): Step {
  const attempt = newAttempt();
  return (step, note, signal, timeoutMs) => {
    const request = { type: 'restore-prepare', step, attempt, after, note: encodeNote(note) } as const;
    return ask(client, signal, request, parseReply.restore, timeoutMs);
  };
}

/** The cluster refuses writes from before the copy until it is cleared, so the copy has all that were acknowledged. */
async function copyAndClear(
  { client, signal, reporter }: Restoring,
  directory: string,
  status: RestoreStatus,
  note: RestoreNote,
  rules: ReplaceRules,
): Promise<void> {
  const step = stepsAfter(client, status);
  let isHeldByOther = status.stage === 'held';
  const progress = reporter.progress('copying the current data', 'keys');
  let kept: KeptCopy;
  try {
    const target = await copyTarget(directory, client.clusterId, rules, signal);
    await step('hold', note, signal);
    isHeldByOther = false;
    const onProgress = (keys: number, total: number): void => progress.update(keys, total);
    kept = keptAt((await takeBackup(client, target, { stale: false, signal, onProgress })).location);
  } catch (error) {
    // An interruption must not leave the cluster unavailable either.
    const isReleased = await step('release', note, new AbortController().signal, RELEASE_MS_MAX).then(
      () => !isHeldByOther,
      () => false,
    );
    const outcome = isReleased
      ? 'nothing was changed'
      : 'the data is unchanged, but the cluster can refuse clients until you run this command again, or kvraft restore --discard';
    throw new NotStarted(
      error instanceof KvraftError ? error.code : 'INVALID_CONFIG',
      `${outcome}: the current data was not copied to ${directory}: ${messageOf(error)}`,
      { cause: error },
    );
  } finally {
    progress.end();
  }
  rules.onKept(kept);
  await step('clear', { ...note, kept }, signal);
}

/** Every copy gets a new name, so that no run can overwrite that of another. */
async function copyTarget(
  directory: string,
  clusterId: string,
  rules: ReplaceRules,
  signal: AbortSignal,
): Promise<BackupTarget> {
  if (!isUrl(directory)) {
    nodeVfs.makeDirectory(directory);
    rules.onCreated(directory);
  }
  const storage = await openStorage(isUrl(directory) ? directory : resolve(directory), signal);
  const encrypt = await loadRecipients({ recipient: await recipientsOf(rules.identity) });
  const start = `replaced-${clusterId.slice(0, 8)}-`;
  const time = compactTime(new Date());
  const name = `${start}${time}-${randomBytes(3).toString('hex')}.kvb${encrypt === null ? '' : '.age'}`;
  return {
    canRestart: false,
    async write(chunks) {
      if (!isUrl(directory)) await removeIncomplete(storage, start);
      await storage.write(name, encrypt?.(chunks) ?? chunks);
      if (!isUrl(directory)) rules.onCreated(storage.prefix + name);
      return storage.prefix + name;
    },
  };
}

/** Removes what killed commands have left. A command that is still copying has lost its hold, and fails anyway. */
async function removeIncomplete(storage: Storage, start: string): Promise<void> {
  for await (const { name } of storage.list(start))
    if (name.startsWith(start) && name.endsWith(partialName(''))) await storage.remove(name);
}
