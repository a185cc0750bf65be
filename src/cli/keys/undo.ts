/** Reverts keys to their state in the history, with ordinary conditional writes. */
import type { Send } from '../../api/collections/commands.ts';
import type { Source } from '../../api/collections/read.ts';
import { isHidden } from '../../api/export/own-keys.ts';
import { bytesOf } from '../../base/byte-strings.ts';
import { lineText } from '../../base/escape.ts';
import type { Client, Entry, KeyEntry, Range, StoredValue } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { KvraftError } from '../../common/errors.ts';
import { copyCollection, hasExpiredWhole, redisOf } from '../../client/collections.ts';
import { partsWithHistory } from './past-keys.ts';
import { lossOf, PASSED_TTL_MS, sourceOf, versionAt } from './past.ts';

/** The maximum number of writes in flight. */
const WRITES_MAX = 100;
/** The maximum number of keys listed in an error message. */
const NAMED_MAX = 3;

export interface UndoRules {
  /** Leave every key that exists now as it is. */
  readonly keepNewer?: true;
  /** The TTL for the keys whose time has passed, or Infinity for none. Without it, they are not brought back. */
  readonly expiredTtl?: number;
}

export interface Undo extends UndoRules {
  /** The version to revert to. */
  readonly at: number;
  readonly signal: AbortSignal;
}

/** What to do with one key. */
export type Reversal = { readonly key: Uint8Array; readonly now: KeyEntry | null } & (
  | {
      readonly action: 'restore';
      readonly before: StoredValue;
      readonly ttlMs: number;
      readonly persistsFields: boolean;
    }
  | { readonly action: 'unavailable'; readonly reason: string }
  | { readonly action: 'delete' | 'keep' | 'expired' }
);

/** A value from the history. */
export interface PastValue {
  readonly value: StoredValue;
  /** The milliseconds that it would still live, or null if it does not expire. */
  readonly ttlMs: number | null;
}

export interface Change {
  readonly key: Uint8Array;
  readonly before: PastValue | null;
  readonly now: KeyEntry | null;
}

export async function reversalOf(
  client: Client,
  { key, before, now }: Change,
  undo: Undo,
): Promise<Reversal> {
  if (now !== null && undo.keepNewer) return { key, now, action: 'keep' };
  const leftMs = before?.ttlMs ?? Infinity;
  const ttlMs = leftMs > PASSED_TTL_MS ? Math.ceil(leftMs) : undo.expiredTtl;
  if (ttlMs === undefined) return { key, now, action: 'expired' };
  // A cluster that keeps no elements could not bring back a collection that the undo removes.
  const type = before?.value.collection ?? now?.collection;
  const reason = type === undefined ? null : await lossOf(sourceOf(client, key, type, undo.signal, undo.at));
  if (reason !== null) return { key, now, action: 'unavailable', reason };
  if (before === null) return { key, now, action: 'delete' };
  const restore = { key, now, action: 'restore', before: before.value } as const;
  const isHash = before.value.collection === 'hash';
  if (!isHash || !(await hasExpiredWhole(sourceOf(client, key, 'hash', undo.signal, undo.at), Date.now())))
    return { ...restore, ttlMs, persistsFields: false };
  // A hash expires with its last field.
  return undo.expiredTtl === undefined
    ? { key, now, action: 'expired' }
    : { ...restore, ttlMs: undo.expiredTtl, persistsFields: true };
}

/** Fails if the key has changed since it was read. Resolves with the new version if a value other than a collection was written. */
export async function revert(
  client: Client,
  reversal: Reversal,
  { at, signal }: Undo,
): Promise<{ readonly version: number } | null> {
  const { key, now } = reversal;
  if (reversal.action === 'delete' && now !== null)
    await client.delete(key, { signal, ifVersion: now.version });
  if (reversal.action !== 'restore') return null;
  const { before, ttlMs } = reversal;
  if (before.collection !== undefined) {
    await revertCollection(client, sourceOf(client, key, before.collection, signal, at), reversal, signal);
    return null;
  }
  const condition = now === null ? ({ ifAbsent: true } as const) : { ifVersion: now.version };
  const expiry = ttlMs === Infinity ? {} : { ttl: ttlMs };
  return KvClient.bringingBack(client).put(key, before.value, {
    signal,
    flags: before.flags,
    ...condition,
    ...expiry,
  });
}

async function revertCollection(
  client: Client,
  source: Source,
  { key, now, ttlMs, persistsFields }: Extract<Reversal, { action: 'restore' }>,
  signal: AbortSignal,
): Promise<void> {
  const endMs = performance.now() + ttlMs;
  const plain = redisOf(client, signal);
  // A fence holds while its key has this version, whether or not the key is a lock.
  const fenced = now === null ? plain : redisOf(client, signal, { fence: { lock: key, token: now.version } });
  const write: Send = (database, commands, purpose) =>
    (commands.some(([name]) => name === 'RENAME') ? fenced : plain).write(database, commands, purpose);
  const leftMs = (): number | null => (ttlMs === Infinity ? null : endMs - performance.now());
  try {
    const to = { ...source, write, replaces: now !== null, ttlMs: leftMs, persistsFields };
    if (await copyCollection(source, to)) return;
  } catch (error) {
    if (!(error instanceof KvraftError && error.code === 'FENCED')) throw error;
  }
  const message = `another client changed ${nameOf(key)} during the undo`;
  throw new KvraftError(now === null ? 'EXISTS' : 'VERSION_MISMATCH', message);
}

export const nameOf = (key: Uint8Array): string => `"${lineText(key).replaceAll('"', '\\"')}"`;

export interface PrefixUndo extends Undo {
  readonly prefix: string;
  /** A key that has changed after this version is a conflict. Default: the version at which the undo starts. */
  readonly checkedAt?: number;
}

export interface Undone {
  readonly counts: Readonly<Record<Reversal['action'], number>>;
  /** The store's version before the undo, which can be used to revert the undo. */
  readonly version: number;
  /** The prefixes that were left out, because a quota turns their history off. */
  readonly skipped: readonly Uint8Array[];
}

/**
 * Calls `perform` for each key with the prefix that differs from its earlier state. Keys that change concurrently are skipped,
 * and cause a `VERSION_MISMATCH` at the end.
 */
export async function undoPrefix(
  client: Client,
  undo: PrefixUndo,
  perform: (reversal: Reversal) => Promise<unknown>,
): Promise<Undone> {
  const { prefix, at, checkedAt, signal } = undo;
  const { parts, skipped } = await partsWithHistory(client, prefix, signal);
  const version = await versionAt(client, prefix, undefined, signal);
  const counts = { restore: 0, delete: 0, keep: 0, expired: 0, unavailable: 0 };
  const conflicts: string[] = [];
  const handle = async (change: Change): Promise<void> => {
    try {
      const reversal = await reversalOf(client, change, undo);
      await perform(reversal);
      counts[reversal.action]++;
    } catch (error) {
      if (!isConflict(error)) throw error;
      conflicts.push(nameOf(change.key));
    }
  };
  // The workers share one iterator, so a large collection does not hold up the keys behind it.
  const pending = (async function* () {
    for (const { start, end } of parts) {
      const bounds = { start: bytesOf(start), ...(end !== null && { end: bytesOf(end) }), signal };
      yield* changes(
        client.range({ ...bounds, at }),
        client.range({ ...bounds, ...(checkedAt !== undefined && { at: checkedAt }) }),
      );
    }
  })();
  const work = async (): Promise<void> => {
    for await (const change of pending)
      if (!isHidden(Buffer.from(change.key).toString(), prefix)) await handle(change);
  };
  // A failure waits for the other keys in flight, so that no collection is left half copied.
  for (const result of await Promise.allSettled(Array.from({ length: WRITES_MAX }, work)))
    if (result.status === 'rejected') throw result.reason;
  if (conflicts.length === 0) return { counts, version, skipped };
  const names = `${conflicts.slice(0, NAMED_MAX).join(', ')}${conflicts.length > NAMED_MAX ? ', …' : ''}`;
  const message = `another client changed ${conflicts.length} of the keys during the undo, so these were not reverted: ${names}`;
  throw new KvraftError('VERSION_MISMATCH', message);
}

/** Yields the keys that differ between two ranges. */
async function* changes(past: Range, present: Range): AsyncGenerator<Change, void> {
  await past.version;
  // All TTLs of a range are as of its first page.
  const openedMs = performance.now();
  for await (const [value, now] of pairs(past, present)) {
    if (value?.version === now?.version) continue;
    const before = value && {
      value,
      get ttlMs() {
        return value.pastTtl === undefined ? null : value.pastTtl - (performance.now() - openedMs);
      },
    };
    yield { key: ((value ?? now) as Entry).keyBytes, before, now };
  }
}

/** `WRONG_TYPE` means that a collection was edited while it was being copied. */
const isConflict = (error: unknown): boolean =>
  error instanceof KvraftError &&
  ['VERSION_MISMATCH', 'EXISTS', 'NOT_FOUND', 'WRONG_TYPE'].includes(error.code);

/** Merges two ranges in key order, pairing the entries that have the same key. */
async function* pairs(
  before: Range,
  now: Range,
): AsyncGenerator<[before: Entry | null, now: Entry | null], void> {
  const [left, right] = [before[Symbol.asyncIterator](), now[Symbol.asyncIterator]()];
  const next = async (entries: AsyncIterator<Entry>): Promise<Entry | null> => {
    const { done, value } = await entries.next();
    return done === true ? null : value;
  };
  let [a, b] = await Promise.all([next(left), next(right)]);
  while (a !== null || b !== null) {
    const order = a === null ? 1 : b === null ? -1 : Buffer.compare(a.keyBytes, b.keyBytes);
    yield [order <= 0 ? a : null, order >= 0 ? b : null];
    if (order <= 0) a = await next(left);
    if (order >= 0) b = await next(right);
  }
}
