/** Brings flushed keys back from the history. `kvraft undo --flush` and the console use it; only the former can go on to a backup. */
import { KvraftError } from '../../common/errors.ts';
import type { Progress } from '../../common/reporter.ts';
import { partsWithHistory } from './history.ts';
import { quotedKey, type KeyStore } from './key-store.ts';
import { planMerge, runMerge, type Merge, type MergePlan, type MergeRules } from './merge.ts';
import { PastKeys, type PastSelection } from './past-keys.ts';

export interface FlushUndo extends MergeRules, Omit<PastSelection, 'parts'>, Pick<Merge, 'warn'> {}

export interface PlannedUndo extends MergePlan {
  /** Writes the keys, and resolves with their number. It fails as `runMerge` does. */
  run(progress: Progress): Promise<number>;
}

/** Compares the keys at version `at` with the current ones, and writes nothing. */
export async function planFlushUndo(store: KeyStore, undo: FlushUndo): Promise<PlannedUndo> {
  const { prefix, into, at, warn } = undo;
  const { parts, skipped } = await partsWithHistory(store, prefix);
  for (const each of skipped)
    warn(`skipping the prefix ${quotedKey(each)}, whose history a quota turns off; --backup includes it`);
  const open = async (): Promise<PastKeys> => new PastKeys(store, { prefix, into, parts, at });
  const merge = { ...undo, store, open, isInPlace: into === undefined };
  const plan = await planMerge(merge, await open());
  const { missing, same, changed, expired } = plan.found;
  if (missing.count + same.count + changed.count + expired === 0)
    throw new KvraftError('NOT_FOUND', `version ${at} has no keys with the prefix ${quotedKey(prefix)}`);
  return { ...plan, run: (progress) => runMerge({ ...merge, progress }, plan) };
}

/** Whether an undo has failed because the history no longer has the keys. It can also end while it is being read. */
export const needsBackup = (error: unknown): error is KvraftError =>
  error instanceof KvraftError && ['COMPACTED', 'WRONG_TYPE'].includes(error.code);
