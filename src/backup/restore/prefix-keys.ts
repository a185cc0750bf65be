import type { Send } from '../../api/collections/commands.ts';
import { isOvertaken } from '../../api/collections/read.ts';
import { KvraftError } from '../../common/errors.ts';
import type { Client, Entry } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { copyCollection, digestOf, redisOf } from '../../client/collections.ts';
import type { SavedKey, SavedKeys } from './saved-keys.ts';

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
}

const EXAMPLES_MAX = 10;

/** Compares the selected keys with the keys in the cluster. */
export async function compare(client: Client, keys: SavedKeys, signal: AbortSignal): Promise<Comparison> {
  const empty = (): KeyGroup => ({ count: 0, examples: [] });
  const groups = { missing: empty(), same: empty(), changed: empty() };
  for await (const saved of keys.batches()) {
    for (const [{ key }, how] of await inCluster(client, saved, signal)) {
      if (groups[how].count++ < EXAMPLES_MAX) groups[how].examples.push(key);
    }
  }
  return { ...groups, expired: keys.expired };
}

/** Restores missing keys, and also changed keys if `existing` is `replace`. Returns the number of keys written. */
export async function restorePrefix(
  client: Client,
  keys: SavedKeys,
  existing: Existing,
  { signal, onProgress }: { readonly signal: AbortSignal; readonly onProgress: (keys: number) => void },
): Promise<number> {
  let written = 0;
  const writer = KvClient.bringingBack(client);
  for await (const saved of keys.batches()) {
    const toWrite = (await inCluster(client, saved, signal)).filter(
      ([, how]) => how === 'missing' || (existing === 'replace' && how === 'changed'),
    );
    // The client sends calls from the same event-loop iteration together.
    const results = await Promise.all(toWrite.map(([key]) => write(writer, key, existing, signal)));
    written += results.filter(Boolean).length;
    onProgress(written);
  }
  return written;
}

async function inCluster(
  client: Client,
  saved: readonly SavedKey[],
  signal: AbortSignal,
): Promise<(readonly [SavedKey, 'missing' | 'same' | 'changed'])[]> {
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

async function isSame({ flags, value, collection }: SavedKey, entry: Entry, send: Send): Promise<boolean> {
  if (
    flags !== entry.flags ||
    collection?.type !== entry.collection ||
    Buffer.compare(value, entry.value) !== 0
  )
    return false;
  if (collection === undefined) return true;
  const current = await digestOf({ ...collection, send }).catch((error: unknown) => {
    if (!isOvertaken(error)) throw error;
  });
  return current === (await digestOf(collection));
}

/** Returns false if the key was not written because another client created it first. */
async function write(
  client: Client,
  { key, value, flags, ttlMs, collection }: SavedKey,
  existing: Existing,
  signal: AbortSignal,
): Promise<boolean> {
  if (collection !== undefined) {
    const to = { ...collection, write: redisOf(client, signal).write, ttlMs };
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
