/** Compares the keys of an earlier state with those of a cluster, and writes them. */
import { redisKeyOf, type RedisKey, type Send } from '../../api/collections/commands.ts';
import { copyCollection, hasExpiredWhole } from '../../api/collections/copy.ts';
import { isOvertaken } from '../../api/collections/read.ts';
import { textOf } from '../../base/byte-strings.ts';
import { KvraftError } from '../../common/errors.ts';
import type { Client, Entry } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { digestOf, redisOf } from '../../client/collections.ts';
import { isQueueType, QueueCheck, type Finding } from './queue-check.ts';
import type { KeySource, SavedKey } from './saved-keys.ts';
import { settled, StagedQueues, type QueueKey } from './staged-queues.ts';

/** The ways to handle an existing key whose value differs from the backup. */
export const existingChoices = ['keep', 'replace'] as const;
export type Existing = (typeof existingChoices)[number];

export interface KeyGroup {
  count: number;
  /** The first few keys. */
  readonly examples: Buffer[];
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
export async function compare(client: Client, keys: KeySource, signal: AbortSignal): Promise<Comparison> {
  const empty = (): KeyGroup => ({ count: 0, examples: [] });
  const groups = { missing: empty(), same: empty(), changed: empty() };
  const check = new QueueCheck();
  for await (const saved of keys.batches()) {
    for (const [{ key, collection }, how] of await inCluster(client, saved, signal)) {
      if (groups[how].count++ < EXAMPLES_MAX) groups[how].examples.push(key);
      check.add(key, collection?.type, how);
    }
  }
  return { ...groups, expired: keys.expired, check };
}

interface Pass {
  readonly existing: Existing;
  readonly signal: AbortSignal;
  /** The other keys are only compared. */
  readonly writes: (key: SavedKey) => boolean;
  /** Receives the number of keys written since its last call. */
  readonly onWritten: (keys: number) => void;
}

/** Restores missing keys, and also changed keys if `existing` is `replace`. In the result, a key that another client created first has changed. */
export async function writeKeys(
  client: Client,
  keys: KeySource,
  { existing, signal, writes, onWritten }: Pass,
): Promise<QueueCheck> {
  const check = new QueueCheck();
  const writer = KvClient.bringingBack(client);
  for await (const saved of keys.batches()) {
    const compared = await inCluster(client, saved, signal);
    // The client sends calls from the same event-loop iteration together.
    let count = 0;
    const results = await settled(
      compared.map(async ([key, how]) => {
        const isWanted = how === 'missing' || (existing === 'replace' && how === 'changed');
        const isWritten = isWanted && writes(key) ? await write(writer, key, existing, signal) : null;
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
  client: Client,
  keys: KeySource,
  planned: QueueCheck,
  { signal, onWritten }: Pick<Pass, 'signal' | 'onWritten'>,
): Promise<Buffer[]> {
  const isPlanned = (saved: SavedKey): saved is QueueKey =>
    isQueueType(saved.collection?.type) && !planned.existingQueues.has(textOf(saved.key));
  await using queues = new StagedQueues(redisOf(client, signal).write, onWritten);
  for await (const saved of keys.batches()) await queues.add(saved.filter(isPlanned));
  await queues.finish();
  return queues.taken;
}

async function inCluster(
  client: Client,
  saved: readonly SavedKey[],
  signal: AbortSignal,
): Promise<(readonly [SavedKey, Finding])[]> {
  const entries = await client.getMany(
    saved.map(({ key }) => key),
    { signal },
  );
  const { send } = redisOf(client, signal);
  const compared = saved.map(async (key, i) => {
    const entry = entries[i] ?? null;
    return [key, entry === null ? 'missing' : (await isSame(key, entry, send)) ? 'same' : 'changed'] as const;
  });
  return Promise.all(compared);
}

async function isSame(
  { key, flags, value, collection }: SavedKey,
  entry: Entry,
  send: Send,
): Promise<boolean> {
  if (
    flags !== entry.flags ||
    collection?.type !== entry.collection ||
    Buffer.compare(value, entry.value) !== 0
  )
    return false;
  if (collection === undefined) return true;
  try {
    return (await digestOf({ ...collection, ...destinationOf(key), send })) === (await digestOf(collection));
  } catch (error) {
    if (isOvertaken(error)) return false;
    throw error;
  }
}

const destinationOf = (key: Buffer): RedisKey => redisKeyOf(textOf(key)) as RedisKey;

/** Returns false if the key was not written, because another client created it first or all its fields have expired. */
async function write(
  client: Client,
  { key, value, flags, ttlMs, collection }: SavedKey,
  existing: Existing,
  signal: AbortSignal,
): Promise<boolean> {
  if (collection !== undefined) {
    if (existing === 'replace' && (await hasExpiredWhole(collection, Date.now()))) return false;
    const to = { ...destinationOf(key), write: redisOf(client, signal).write, ttlMs };
    return copyCollection(collection, { ...to, replaces: existing === 'replace' });
  }
  const ttl = ttlMs();
  const options = { signal, flags, ...(ttl !== null && { ttl }) };
  try {
    await client.put(key, value, existing === 'replace' ? options : { ...options, ifAbsent: true });
    return true;
  } catch (error) {
    if (error instanceof KvraftError && error.code === 'EXISTS') return false;
    throw error;
  }
}
