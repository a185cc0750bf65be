/** Restores the keys with one prefix into a cluster that can have other keys. */
import { parseReply } from '../../api/rpc/rpc-replies.ts';
import { counted } from '../../base/counted.ts';
import { mayRepeat } from '../../client/restorer.ts';
import { databaseCount } from '../../client/databases.ts';
import { KvraftError } from '../../common/errors.ts';
import { ask } from '../promised.ts';
import { compare, restorePrefix, type Comparison, type Existing } from './prefix-keys.ts';
import { SavedKeys, type Selection } from './saved-keys.ts';
import type { BackupSource } from '../source.ts';
import { versionFloorOf, type RestoreEffects, type Restoring } from './context.ts';
import { warnOfLostProtection } from './protection.ts';

export interface PrefixRestore extends RestoreEffects {
  readonly kind: 'prefix' | 'prefix-preview';
  readonly found: Comparison;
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
export async function planSome(
  restoring: Restoring,
  selection: Selection,
  existing: Existing | undefined,
): Promise<Plan> {
  const { client, signal, source, warn } = restoring;
  const keys = new SavedKeys(await source.open(), selection, await databaseCount(client, { signal }));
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

export function previewSome({ found, total, versionsAbove }: Plan): PrefixRestore {
  return { kind: 'prefix-preview', restored: total, versionsAbove, found };
}

export async function restoreSome(restoring: Restoring, plan: Plan): Promise<PrefixRestore> {
  const { client, signal, source, progress } = restoring;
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
      const keys = new SavedKeys(await source.open(), selection, await databaseCount(client, { signal }));
      restored = await restorePrefix(client, keys, existing, { signal, onProgress });
    }
  } catch (error) {
    throw partialRestoreError(error, restored, total);
  }
  return { kind: 'prefix', restored, versionsAbove, found };
}

function nothingSelected(
  { name }: BackupSource,
  { prefix }: Selection,
  { expired, matchingDatabase }: SavedKeys,
): KvraftError {
  let message = `${name} has no keys with the prefix ${JSON.stringify(prefix)}`;
  if (expired > 0) message += `, except for ${counted(expired, 'key')} whose TTL has run out`;
  else if (matchingDatabase !== null) message += `; it matches only Redis keys: add --db ${matchingDatabase}`;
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
