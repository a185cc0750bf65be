/** Brings back flushed keys: a restore of a prefix whose source is the history, or else the cluster's backup. */
import type { Flush } from '../../api/redis/flushes.ts';
import { InterruptedMerge, type MergeRules } from '../../api/transfer/merge.ts';
import { needsBackup, planFlushUndo } from '../../api/transfer/undo-flush.ts';
import { encodeUtf8 } from '../../base/byte-strings.ts';
import type { Client, Moment } from '../../client/index.ts';
import { keyStoreOf } from '../../client/key-store.ts';
import { versionBeforeDeletion } from '../../client/past.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import type { Reporter } from '../../common/reporter.ts';
import { timeText } from '../archive/timelines.ts';
import { backupFactsOf } from '../cluster-notes.ts';
import { restoreKeys, type RestoreRequest, type RestoreResult } from './restore.ts';

interface Request extends RestoreRequest, Pick<MergeRules, 'advise'> {
  readonly prefix: string;
  readonly reporter: Reporter;
  readonly signal: AbortSignal;
}

interface FlushSource extends Required<Pick<RestoreRequest, 'optionsFor'>> {
  /** The moment before the flush, for the history and for a backup. */
  readonly to: Moment;
  readonly point: NonNullable<RestoreRequest['to']>;
  /** Null if the cluster has no record of it. */
  readonly flush: Flush | null;
  /** Reads this backup instead of the history, or with true, the cluster's own. */
  readonly backup: string | true | undefined;
  /** Finds the location of the cluster's own backup. */
  readonly ownBackup: () => Promise<string>;
}

export async function restoreFlushed(
  client: Client,
  { to, point, flush, backup, ownBackup, optionsFor }: FlushSource,
  request: Request,
): Promise<RestoreResult> {
  const fromBackup = async (location: string): Promise<RestoreResult> => {
    const { formerClusterIds = [] } = await backupFactsOf(client, request.signal);
    const ownClusters = [client.clusterId, ...formerClusterIds];
    return restoreKeys(client, location, { ...request, to: point, ownClusters, optionsFor });
  };
  if (backup !== undefined) return fromBackup(backup === true ? await ownBackup() : backup);
  try {
    return { ...(await fromHistory(client, to, request)), takenAt: flush && timeText(flush.timeMs) };
  } catch (error) {
    if (!needsBackup(error)) throw error;
    return continueAfter(error, async () => {
      const location = await ownBackup().catch((cause: unknown) => {
        throw new KvraftError('COMPACTED', `${messageOf(cause)}, with --backup`, { cause });
      });
      request.reporter.info("the history no longer has these keys, so they come from the cluster's backup");
      return fromBackup(location);
    });
  }
}

/** The result or failure of `fromBackup` includes what the history has restored before it failed with `failure`. */
async function continueAfter(
  failure: KvraftError,
  fromBackup: () => Promise<RestoreResult>,
): Promise<RestoreResult> {
  const { restored, facts } =
    failure instanceof InterruptedMerge ? failure : { restored: 0, facts: failure.message };
  const result = await fromBackup().catch((cause: unknown) => {
    if (!(cause instanceof KvraftError)) throw cause;
    const message = `the history no longer has these keys (${facts}); as for the backup: ${cause.message}`;
    const outcome = failure.outcome === 'unknown' ? failure.outcome : cause.outcome;
    throw new KvraftError(cause.code, message, { outcome, cause });
  });
  if (result.kind !== 'prefix') return result;
  const { found } = result;
  const same = { ...found.same, count: Math.max(0, found.same.count - restored) };
  return { ...result, restored: result.restored + restored, found: { ...found, same } };
}

async function fromHistory(client: Client, to: Moment, request: Request) {
  const { prefix, into, reporter, signal } = request;
  const at = await versionBeforeDeletion(client, prefix, to, signal);
  reporter.info(`${request.dryRun ? 'reading' : 'restoring'} the history as of version ${at}`);
  const plan = await planFlushUndo(keyStoreOf(client, signal), {
    ...request,
    prefix: encodeUtf8(prefix),
    into: into === undefined ? into : encodeUtf8(into),
    at,
    warn: (warning) => reporter.notice(`warning: ${warning}`),
  });
  const { found, conflict, total } = plan;
  const result = { location: 'history', versionsAbove: null, found, conflict };
  if (request.dryRun) return { ...result, kind: 'prefix-preview', restored: total } as const;
  const progress = reporter.progress('restoring', 'keys');
  return {
    ...result,
    kind: 'prefix',
    restored: await plan.run(progress).finally(() => progress.end()),
  } as const;
}
