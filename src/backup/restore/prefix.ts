/** Restores the keys with one prefix into a cluster that can have other keys. */
import { parseReply } from '../../api/rpc/rpc-replies.ts';
import { quotedKey } from '../../api/transfer/key-store.ts';
import type { Comparison } from '../../api/transfer/merge-passes.ts';
import { planMerge, runMerge, type MergePlan, type MergeRules } from '../../api/transfer/merge.ts';
import { counted } from '../../base/counted.ts';
import { mayRepeat } from '../../client/restorer.ts';
import { databaseCount } from '../../client/databases.ts';
import { keyStoreOf } from '../../client/key-store.ts';
import { KvraftError } from '../../common/errors.ts';
import { ask } from '../promised.ts';
import { SavedKeys, type Selection } from './saved-keys.ts';
import type { BackupSource } from '../source.ts';
import { versionFloorOf, type RestoreEffects, type Restoring } from './context.ts';
import { warnOfLostProtection } from './protection.ts';

export interface PrefixRestore extends RestoreEffects, Pick<MergePlan, 'found' | 'conflict'> {
  readonly kind: 'prefix' | 'prefix-preview';
}

/** Checks every selected key and prints the warnings before it writes anything. */
export async function restoreSome(
  restoring: Restoring,
  selection: Selection,
  rules: MergeRules & { readonly dryRun?: true },
): Promise<PrefixRestore> {
  const { client, signal, source, warn } = restoring;
  const databases = await databaseCount(client, { signal });
  const open = async (): Promise<SavedKeys> => new SavedKeys(await source.open(), selection, databases);
  const merge = {
    ...rules,
    ...restoring,
    store: keyStoreOf(client, signal),
    open,
    isInPlace: selection.into === undefined,
  };
  const keys = await open();
  const plan = await planMerge(merge, keys);
  const { found, conflict, total } = plan;
  const { missing, same, changed } = found;
  if (missing.count + same.count + changed.count === 0) throw nothingSelected(source, selection, keys);
  if (rules.existing === 'keep' && total > 0 && changed.count > 0) warn(mixing(found));
  if (conflict === null) await warnOfLostProtection(restoring, false);
  const versionsAbove = total === 0 ? null : await neededVersionFloor(restoring);
  if (rules.dryRun) return { kind: 'prefix-preview', restored: total, versionsAbove, found, conflict };
  if (versionsAbove !== null) await raiseVersions(restoring, versionsAbove);
  return { kind: 'prefix', restored: await runMerge(merge, plan), versionsAbove, found, conflict };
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
  `this mixes ${counted(missing.count, 'key')} from the backup with ${counted(changed.count, 'newer key')}, such as ` +
  `${quotedKey(changed.examples[0] ?? '')}. If they belong together, restore them elsewhere instead, with --into or --into-db`;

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
