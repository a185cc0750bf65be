/** Brings keys of an earlier state back into a cluster that has other keys. That state is in a backup or in the history. */
import { counted } from '../../base/counted.ts';
import { KvraftError } from '../../common/errors.ts';
import type { Progress } from '../../common/reporter.ts';
import type { KeySource } from './key-source.ts';
import { quotedKey, type KeyStore } from './key-store.ts';
import { compare, writeKeys, writeQueues, type Comparison, type Existing } from './merge-passes.ts';
import { isQueueType } from './queue-check.ts';

/** Newer values that keep a merge from starting: of a queue with this prefix, or with a null `queue`, of any key. */
export interface Conflict {
  readonly key: string;
  readonly queue: string | null;
}

export interface MergeRules {
  /** Without it, any key that has a different value is a conflict. */
  readonly existing?: Existing | undefined;
  /** Accepts that earlier and newer keys of a queue are mixed. */
  readonly allowMixing?: true | undefined;
  /** Returns what the user can do about a conflict, in the options of the command. */
  readonly advise: (conflict: Conflict) => Promise<string>;
}

interface MergeCheck extends MergeRules {
  readonly store: KeyStore;
  readonly warn: (warning: string) => void;
}

export interface Merge extends MergeCheck {
  readonly progress: Progress;
  /** False if the keys get other names, which no client is using. */
  readonly isInPlace: boolean;
  readonly open: () => Promise<KeySource>;
}

export interface MergePlan {
  readonly found: Comparison;
  /** Why nothing can be written, with advice, or null. */
  readonly conflict: string | null;
  /** The number of keys to write. */
  readonly total: number;
}

const NAMED_QUEUES_MAX = 20;

/** Compares every selected key, and writes nothing. */
export async function planMerge(merge: MergeCheck, keys: KeySource): Promise<MergePlan> {
  const { store, existing, allowMixing, advise, warn } = merge;
  const found = await compare(store, keys);
  const { missing, same, changed, check } = found;
  const [key] = changed.examples;
  const refused = async (facts: string, conflict: Conflict): Promise<MergePlan> => ({
    ...{ found, total: 0 },
    conflict: `${facts}: nothing was restored; ${await advise(conflict)}`,
  });
  if (existing === 'replace') return { found, conflict: null, total: missing.count + changed.count };
  const mixed = allowMixing ? null : check.mixed;
  if (mixed !== null)
    return refused(
      `the prefix ${quotedKey(mixed.prefix)} looks like that of a job queue, and has newer keys, such as ${quotedKey(mixed.key)}; mixing them with the earlier keys would strand jobs`,
      { key: mixed.key, queue: mixed.prefix },
    );
  if (key !== undefined && existing === undefined)
    return refused(
      `the cluster has a different value for ${counted(changed.count, 'earlier key')}, such as ${quotedKey(key)} (missing: ${missing.count}, unchanged: ${same.count})`,
      { key: check.changedQueue ?? key, queue: null },
    );
  if (check.changedQueue !== null)
    warn(
      `keeping the newer elements of ${counted(check.queues.changed, 'collection')}, such as ${quotedKey(check.changedQueue)}; if that is a queue, its earlier jobs come back only with --into-db`,
    );
  return { found, conflict: null, total: missing.count };
}

/** Returns the number of keys written. Throws `EXISTS` for a conflict, also for one that another client causes meanwhile. */
export async function runMerge(merge: Merge, { found, conflict, total }: MergePlan): Promise<number> {
  const { store, progress, existing = 'keep' } = merge;
  if (conflict !== null) throw new KvraftError('EXISTS', conflict);
  if (total === 0) return 0;
  let restored = 0;
  const onWritten = (keys: number): void => progress.update((restored += keys), total);
  const counting = async <T>(pass: (keys: KeySource) => Promise<T>): Promise<T> => {
    try {
      return await pass(await merge.open());
    } catch (error) {
      throw error instanceof KvraftError ? new InterruptedMerge(error, restored, total) : error;
    }
  };
  const stop = async (facts: string, key: string, queue: string): Promise<never> => {
    const message = `another client wrote ${facts}; ${await merge.advise({ key, queue })}`;
    throw new KvraftError('EXISTS', message, { outcome: 'unknown' });
  };
  const pass = { existing, onWritten };
  if (!merge.isInPlace || existing === 'replace' || found.check.queues.missing === 0) {
    await counting((keys) => writeKeys(store, keys, { ...pass, writes: () => true }));
    return restored;
  }
  // A running worker must not find the ID of a job before the job itself.
  const passOf = (isQueue: boolean) => (keys: KeySource) =>
    writeKeys(store, keys, {
      ...pass,
      writes: ({ collection }) => isQueueType(collection?.type) === isQueue,
    });
  const { mixed } = await counting(passOf(false));
  if (merge.allowMixing) {
    await counting(passOf(true));
    return restored;
  }
  if (mixed !== null)
    await stop(`${quotedKey(mixed.key)} meanwhile, so no queue has come back`, mixed.key, mixed.prefix);
  const taken = await counting((keys) => writeQueues(store, keys, found.check, pass));
  const [first] = taken;
  if (first === undefined) return restored;
  const more = taken.length > NAMED_QUEUES_MAX ? ` and ${taken.length - NAMED_QUEUES_MAX} more` : '';
  return stop(
    `${taken.slice(0, NAMED_QUEUES_MAX).map(quotedKey).join(', ')}${more} meanwhile, so no earlier job of ${taken.length === 1 ? 'that queue' : 'those queues'} has come back; all other queues have, so do not requeue them`,
    first,
    first,
  );
}

/** A failure while keys were being written. */
export class InterruptedMerge extends KvraftError {
  readonly restored: number;
  /** The cause and the count, without advice. */
  readonly facts: string;

  constructor(cause: KvraftError, restored: number, total: number) {
    const keys = counted(total, 'key');
    const count =
      restored === 0 ? `up to ${keys} still missing` : `at least ${restored} of ${keys} were restored`;
    // That is true only of the last request.
    const facts = `${cause.message.replace(': nothing was changed', '')}; ${count}`;
    super(cause.code, `${facts}: run the same command again to restore the rest`, {
      outcome: 'unknown',
      cause,
    });
    this.restored = restored;
    this.facts = facts;
  }
}
