/** Compares the keys of an earlier state with those of a cluster, and writes them. */
import { hasCode } from '../../common/errors.ts';
import { fromJson, redisKeyOf, type RedisKey } from '../collections/commands.ts';
import { copyCollection, hasExpiredWhole } from '../collections/copy.ts';
import { digestWith } from '../collections/digest.ts';
import { isOvertaken } from '../collections/read.ts';
import type { KeySource, SavedKey } from './key-source.ts';
import type { KeyStore, StoredKey } from './key-store.ts';
import { isQueueType, QueueCheck, type Finding } from './queue-check.ts';
import { settled, StagedQueues, type QueueKey } from './staged-queues.ts';

/** The ways to handle an existing key whose value differs from the backup. */
export const existingChoices = ['keep', 'replace'] as const;
export type Existing = (typeof existingChoices)[number];

export interface KeyGroup {
  count: number;
  /** The first few keys. */
  readonly examples: string[];
}

/** How the keys of a backup compare with those in the cluster. */
export interface Comparison {
  /** The keys that do not exist in the cluster. */
  readonly missing: KeyGroup;
  /** The keys that have the same value in the cluster. */
  readonly same: KeyGroup;
  /** The keys that have a different value in the cluster. */
  readonly changed: KeyGroup;
  /** The number of keys that have expired since the backup. */
  readonly expired: number;
  readonly check: QueueCheck;
}

const EXAMPLES_MAX = 10;

/** Compares the selected keys with the keys in the cluster. */
export async function compare(store: KeyStore, keys: KeySource): Promise<Comparison> {
  const empty = (): KeyGroup => ({ count: 0, examples: [] });
  const groups = { missing: empty(), same: empty(), changed: empty() };
  const check = new QueueCheck();
  for await (const saved of keys.batches()) {
    for (const [{ key, collection }, how] of await inCluster(store, saved)) {
      if (groups[how].count++ < EXAMPLES_MAX) groups[how].examples.push(key);
      check.add(key, collection?.type, how);
    }
  }
  return { ...groups, expired: keys.expired, check };
}

interface Pass {
  readonly existing: Existing;
  /** The other keys are only compared. */
  readonly writes: (key: SavedKey) => boolean;
  /** Receives the number of keys written since its last call. */
  readonly onWritten: (keys: number) => void;
}

/** Restores missing keys, and also changed keys if `existing` is `replace`. In the result, a key that another client created first has changed. */
export async function writeKeys(
  store: KeyStore,
  keys: KeySource,
  { existing, writes, onWritten }: Pass,
): Promise<QueueCheck> {
  const check = new QueueCheck();
  for await (const saved of keys.batches()) {
    const compared = await inCluster(store, saved);
    // The client sends calls from the same event-loop iteration together.
    let count = 0;
    const results = await settled(
      compared.map(async ([key, how]) => {
        const isWanted = how === 'missing' || (existing === 'replace' && how === 'changed');
        const isWritten = isWanted && writes(key) ? await write(store, key, existing) : null;
        if (isWritten === true) count++;
        return isWritten;
      }),
    ).finally(() => onWritten(count));
    for (const [at, [{ key, collection }, how]] of compared.entries())
      check.add(key, collection?.type, results[at] === false ? 'changed' : how);
  }
  return check;
}

/**
 * Restores the lists, sorted sets and streams that `planned` has found missing, each queue as a whole. Returns a key of each queue
 * that was left out because another client has created that key.
 */
export async function writeQueues(
  store: KeyStore,
  keys: KeySource,
  planned: QueueCheck,
  { onWritten }: Pick<Pass, 'onWritten'>,
): Promise<string[]> {
  const isPlanned = (saved: SavedKey): saved is QueueKey =>
    isQueueType(saved.collection?.type) && !planned.existingQueues.has(saved.key);
  const queues = new StagedQueues(store, onWritten);
  try {
    for await (const saved of keys.batches()) await queues.add(saved.filter(isPlanned));
    await queues.finish();
    return queues.taken;
  } finally {
    await queues.close();
  }
}

async function inCluster(
  store: KeyStore,
  saved: readonly SavedKey[],
): Promise<(readonly [SavedKey, Finding])[]> {
  const current = await store.getBatch(saved.map(({ key }) => key));
  const compared = saved.map(async (key, at) => {
    const now = current[at] ?? null;
    return [key, now === null ? 'missing' : (await isSame(store, key, now)) ? 'same' : 'changed'] as const;
  });
  return Promise.all(compared);
}

async function isSame(
  store: KeyStore,
  { key, flags, value, collection }: SavedKey,
  now: StoredKey,
): Promise<boolean> {
  if (flags !== now.flags || collection?.type !== now.collection || fromJson(value) !== fromJson(now.value))
    return false;
  if (collection === undefined) return true;
  const current = { ...collection, ...destinationOf(key), send: store.redisReader() };
  try {
    return (await digestWith(store.createHash, current)) === (await digestWith(store.createHash, collection));
  } catch (error) {
    if (isOvertaken(error)) return false;
    throw error;
  }
}

const destinationOf = (key: string): RedisKey => redisKeyOf(key) as RedisKey;

/** Returns false if the key was not written, because another client created it first or all its fields have expired. */
async function write(
  store: KeyStore,
  { key, value, flags, ttlMs, collection }: SavedKey,
  existing: Existing,
): Promise<boolean> {
  const replaces = existing === 'replace';
  if (collection !== undefined) {
    if (replaces && (await hasExpiredWhole(collection, store.clock.wallMs()))) return false;
    return copyCollection(collection, { ...destinationOf(key), write: store.redisWriter(), ttlMs, replaces });
  }
  const ttl = ttlMs();
  try {
    await store.write({
      op: 'put',
      key,
      value,
      flags,
      ...(ttl !== null && { ttl }),
      ...(!replaces && { ifVersion: null }),
    });
    return true;
  } catch (error) {
    if (hasCode(error, 'EXISTS')) return false;
    throw error;
  }
}
