import { redisKeyOf, type RedisKey, type Send } from '../../base/collections/commands.ts';
import { isOvertaken, type Source } from '../../base/collections/read.ts';
import { KvraftError } from '../../base/errors.ts';
import type { Client, Entry } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import type { BackupEntry } from '../../state/backup/backup-block.ts';
import { namespaces } from '../../state/namespaces.ts';
import { collectionId, decodeRecord } from '../../state/keys/records.ts';
import { wallTimeOf, type BackupHead } from '../../state/backup/format.ts';
import { databaseOf, REDIS_PREFIX } from '../../api/redis/request.ts';
import { copyCollection, digestOf, redisOf } from '../client/collections.ts';
import type { BackupFile } from './reader.ts';
import { SavedCollections } from './saved-collections.ts';

/** The ways to handle an existing key whose value differs from the backup. */
export const existingChoices = ['keep', 'replace'] as const;
export type Existing = (typeof existingChoices)[number];

/** How the keys of a backup compare with those in the cluster. */
export interface Comparison {
  /** The number of keys that do not exist in the cluster. */
  missing: number;
  /** The number of keys that have the same value in the cluster. */
  same: number;
  /** The number of keys that have a different value in the cluster. */
  changed: number;
  /** The first key with a different value. */
  firstChanged: string | null;
}

/** A key from the backup. */
interface SavedKey {
  readonly key: Buffer;
  readonly value: Uint8Array;
  readonly flags: number;
  /** The remaining TTL when the backup was taken, or null if the key does not expire. */
  readonly ttl: number | null;
  /** If present, `value` is only a description. */
  readonly collection: Source | undefined;
}

/** The maximum number of keys per read, and of writes in flight. */
const KEYS_MAX = 500;

/** Compares the backup's keys that have this prefix with the keys in the cluster. */
export async function compare(
  client: Client,
  file: BackupFile,
  prefix: string,
  signal: AbortSignal,
): Promise<Comparison> {
  const found: Comparison = { missing: 0, same: 0, changed: 0, firstChanged: null };
  for await (const saved of selected(file, prefix)) {
    for (const [key, how] of await inCluster(client, saved, signal)) {
      found[how]++;
      if (how === 'changed') found.firstChanged ??= key.key.toString();
    }
  }
  return found;
}

/** Restores missing keys, and also changed keys if `existing` is `replace`. Returns the number of keys written. */
export async function restorePrefix(
  client: Client,
  file: BackupFile,
  prefix: string,
  existing: Existing,
  { signal, onProgress }: { readonly signal: AbortSignal; readonly onProgress: (keys: number) => void },
): Promise<number> {
  let written = 0;
  const writer = KvClient.bringingBack(client);
  for await (const saved of selected(file, prefix)) {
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

/** The collections of a chunk can be read only until the next chunk is requested. */
async function* selected(file: BackupFile, prefix: string): AsyncGenerator<SavedKey[], undefined> {
  const begin = namespaces.record + Buffer.from(prefix).toString('latin1');
  const needsPages = prefix.startsWith(REDIS_PREFIX) || REDIS_PREFIX.startsWith(prefix);
  using collections = new SavedCollections(file.head);
  for await (const { entries } of file.blocks()) {
    let keys: SavedKey[] = [];
    for (const entry of entries) {
      const [key, record] = entry;
      if (needsPages && key.startsWith(namespaces.page)) collections.addPage(entry);
      if (!key.startsWith(namespaces.record)) continue;
      const saved = key.startsWith(begin) ? savedKey(entry, file.head, collections) : null;
      if (saved !== null && (saved.ttl ?? Infinity) > 0) keys.push(saved);
      // The pages of a collection precede its record.
      const hasPages = collectionId(record) !== 0;
      if (keys.length === KEYS_MAX || (hasPages && keys.length > 0)) {
        yield keys;
        keys = [];
      }
      if (hasPages) collections.dropPages();
    }
    if (keys.length > 0) yield keys;
  }
  return undefined;
}

function savedKey([key, record]: BackupEntry, head: BackupHead, collections: SavedCollections): SavedKey {
  const { value, flags, expiresAtMs, collection: type } = decodeRecord(record);
  // The TTL of a Redis key continues to run after the backup.
  const ageMs = databaseOf(key.slice(1)) === null ? 0 : Math.max(0, Date.now() - wallTimeOf(head));
  const ttl = expiresAtMs === 0 ? null : expiresAtMs - head.logTimeMs - ageMs;
  const collection = type && {
    ...(redisKeyOf(key.slice(1)) as RedisKey),
    type,
    send: collections.sendTo(record),
  };
  return { key: Buffer.from(key.slice(1), 'latin1'), value, flags, ttl, collection };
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
  { key, value, flags, ttl, collection }: SavedKey,
  existing: Existing,
  signal: AbortSignal,
): Promise<boolean> {
  if (collection !== undefined) {
    const to = { ...collection, write: redisOf(client, signal).write, ttlMs: () => ttl };
    return copyCollection(collection, { ...to, replaces: existing === 'replace' });
  }
  const options = { signal, flags, ...(ttl !== null && { ttl }) };
  try {
    await client.put(key, value, existing === 'replace' ? options : { ...options, ifAbsent: true });
    return true;
  } catch (error) {
    if (error instanceof KvraftError && error.code === 'EXISTS') return false;
    throw error;
  }
}
