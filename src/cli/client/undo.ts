/** Reverts keys to their state in the history, with ordinary conditional writes. */
import { REDIS_PREFIX } from '../../api/redis/request.ts';
import { KvraftError } from '../../base/errors.ts';
import { isHidden } from '../../base/own-keys.ts';
import type { Client, Entry, KeyEntry, Moment, Range, StoredValue } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { wrongType } from './collections.ts';

/** The maximum number of writes in flight. */
const WRITES_MAX = 100;
/** The maximum number of keys listed in an error message. */
const NAMED_MAX = 3;
/** The TTL of an earlier value whose time has passed. */
const PASSED_TTL_MS = 1;

export interface UndoRules {
  /** Leave every key that exists now as it is. */
  readonly keepNewer?: true;
  /** The TTL for the keys whose time has passed, or Infinity for none. Without it, they are not brought back. */
  readonly expiredTtl?: number;
}

/** What to do with one key. */
export type Reversal = { readonly key: Uint8Array; readonly now: KeyEntry | null } & (
  | { readonly action: 'restore'; readonly before: StoredValue; readonly ttlMs: number }
  | { readonly action: 'delete' | 'keep' | 'expired' }
);

/** A value from the history. */
export interface PastValue {
  readonly value: StoredValue;
  /** The milliseconds that it would still live, or null if it does not expire. */
  readonly ttlMs: number | null;
}

/** Throws `WRONG_TYPE` if the key cannot be reverted. */
export function reversalOf(
  key: Uint8Array,
  before: PastValue | null,
  now: KeyEntry | null,
  rules: UndoRules,
): Reversal {
  if (now !== null && rules.keepNewer) return { key, now, action: 'keep' };
  const leftMs = before?.ttlMs ?? Infinity;
  const ttlMs = leftMs > PASSED_TTL_MS ? Math.ceil(leftMs) : rules.expiredTtl;
  if (ttlMs === undefined) return { key, now, action: 'expired' };
  checkRevertible(Buffer.from(key).toString(), before?.value ?? null, now);
  return before === null
    ? { key, now, action: 'delete' }
    : { key, now, action: 'restore', before: before.value, ttlMs };
}

/** The history has no elements, so an undo can neither bring a collection back nor be undone after removing one. */
function checkRevertible(key: string, before: StoredValue | null, now: KeyEntry | null): void {
  if (before?.collection !== undefined) {
    const message = `${JSON.stringify(key)} was a Redis ${before.collection}, and the history does not keep its elements: nothing was changed; use kvraft restore --prefix`;
    throw new KvraftError('WRONG_TYPE', message);
  }
  if (now?.collection !== undefined)
    throw wrongType(
      key,
      now.collection,
      'its elements could not be brought back, so nothing was changed; delete it first',
    );
}

/** Fails if the key has changed since it was read. Resolves with the new version if a value was written. */
export async function revert(
  client: Client,
  reversal: Reversal,
  signal: AbortSignal,
): Promise<{ readonly version: number } | null> {
  const { key, now } = reversal;
  if (reversal.action === 'delete' && now !== null)
    await client.delete(key, { signal, ifVersion: now.version });
  if (reversal.action !== 'restore') return null;
  const { before, ttlMs } = reversal;
  const condition = now === null ? ({ ifAbsent: true } as const) : { ifVersion: now.version };
  const expiry = ttlMs === Infinity ? {} : { ttl: ttlMs };
  return KvClient.bringingBack(client).put(key, before.value, {
    signal,
    flags: before.flags,
    ...condition,
    ...expiry,
  });
}

export interface PrefixUndo extends UndoRules {
  readonly prefix: string;
  readonly to: Moment;
  readonly signal: AbortSignal;
}

export interface Undone {
  readonly counts: Readonly<Record<Reversal['action'], number>>;
  /** The store's version before the undo, which can be used to revert the undo. */
  readonly version: number;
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
  const { prefix, signal } = undo;
  // A duration would name a later version with each request. Only a duration can name the empty store, version 0.
  const at = (await client.range({ prefix, at: undo.to, limit: 1, signal }).version) || undo.to;
  if (prefix.startsWith(REDIS_PREFIX) || REDIS_PREFIX.startsWith(prefix)) {
    const range = { prefix: prefix.length > REDIS_PREFIX.length ? prefix : REDIS_PREFIX, signal };
    for await (const { key, before, now } of changes(client.range({ ...range, at }), client.range(range)))
      reversalOf(key.keyBytes, before, now, undo);
  }
  const present = client.range({ prefix, signal });
  const version = await present.version;
  const counts = { restore: 0, delete: 0, keep: 0, expired: 0 };
  const conflicts: string[] = [];
  const handle = async ({ key, before, now }: Change): Promise<void> => {
    try {
      const reversal = reversalOf(key.keyBytes, before, now, undo);
      await perform(reversal);
      counts[reversal.action]++;
    } catch (error) {
      if (!isConflict(error)) throw error;
      conflicts.push(JSON.stringify(key.key));
    }
  };
  const batch: Change[] = [];
  const flush = (): Promise<unknown> => Promise.all(batch.splice(0).map(handle));
  for await (const change of changes(client.range({ prefix, at, signal }), present))
    if (!isHidden(change.key.key, prefix) && batch.push(change) === WRITES_MAX) await flush();
  await flush();
  if (conflicts.length === 0) return { counts, version };
  const names = `${conflicts.slice(0, NAMED_MAX).join(', ')}${conflicts.length > NAMED_MAX ? ', …' : ''}`;
  const message = `another client changed ${conflicts.length} of the keys during the undo, so these were not reverted: ${names}`;
  throw new KvraftError('VERSION_MISMATCH', message);
}

interface Change {
  readonly key: KeyEntry;
  readonly before: PastValue | null;
  readonly now: KeyEntry | null;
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
    yield { key: (value ?? now) as Entry, before, now };
  }
}

/** The types have been checked before the first write, so a wrong one is a concurrent change too. */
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
