import { KvraftError } from '../../base/errors.ts';
import type { Client, Entry } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import type { BackupEntry } from '../../kv/backup-block.ts';
import { decodeRecord } from '../../kv/records.ts';
import type { BackupFile } from './reader.ts';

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
    for (const [key, entry] of await inCluster(client, saved, signal)) {
      const how = entry === null ? 'missing' : isSame(key, entry) ? 'same' : 'changed';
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
      ([key, entry]) => entry === null || (existing === 'replace' && !isSame(key, entry)),
    );
    // The client sends calls from the same event-loop iteration together.
    const results = await Promise.all(toWrite.map(([key]) => write(writer, key, existing, signal)));
    written += results.filter(Boolean).length;
    onProgress(written);
  }
  return written;
}

async function* selected(file: BackupFile, prefix: string): AsyncGenerator<SavedKey[], undefined> {
  const begin = `k${Buffer.from(prefix).toString('latin1')}`;
  for await (const { entries } of file.blocks()) {
    const keys = entries.filter(([key]) => key.startsWith(begin));
    for (let at = 0; at < keys.length; at += KEYS_MAX)
      yield keys.slice(at, at + KEYS_MAX).map((entry) => savedKey(entry, file.head.logTimeMs));
  }
  return undefined;
}

function savedKey([key, record]: BackupEntry, logTimeMs: number): SavedKey {
  const { value, flags, expiresAtMs } = decodeRecord(record);
  const ttl = expiresAtMs === 0 ? null : expiresAtMs - logTimeMs;
  return { key: Buffer.from(key.slice(1), 'latin1'), value, flags, ttl };
}

async function inCluster(
  client: Client,
  saved: readonly SavedKey[],
  signal: AbortSignal,
): Promise<(readonly [SavedKey, Entry | null])[]> {
  const entries = await client.getMany(
    saved.map(({ key }) => key),
    { signal },
  );
  return saved.map((key, i) => [key, entries[i] ?? null]);
}

const isSame = (saved: SavedKey, entry: Entry): boolean =>
  saved.flags === entry.flags && Buffer.compare(saved.value, entry.value) === 0;

/** Returns false if the key was not written because another client created it first. */
async function write(
  client: Client,
  { key, value, flags, ttl }: SavedKey,
  existing: Existing,
  signal: AbortSignal,
): Promise<boolean> {
  const options = { signal, flags, ...(ttl !== null && { ttl }) };
  try {
    await client.put(key, value, existing === 'replace' ? options : { ...options, ifAbsent: true });
    return true;
  } catch (error) {
    if (error instanceof KvraftError && error.code === 'EXISTS') return false;
    throw error;
  }
}
