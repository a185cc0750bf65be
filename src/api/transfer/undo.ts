/** Reverts keys to their state in the history, with ordinary conditional writes. `kvraft undo` and the console use it. */
import { KvraftError } from '../../common/errors.ts';
import type { Send } from '../collections/commands.ts';
import { copyCollection, hasExpiredWhole } from '../collections/copy.ts';
import type { Source } from '../collections/read.ts';
import { isHidden } from '../export/own-keys.ts';
import { lossOf, partsWithHistory, PASSED_TTL_MS, sourceOf } from './history.ts';
import { quotedKey, type KeyStore, type StoredKey, type StoredRange } from './key-store.ts';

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
}

type CurrentKey = Pick<StoredKey, 'version' | 'collection'>;

/** A value from the history. */
export type PastValue = Omit<StoredKey, 'key' | 'version'>;

/** What to do with one key. */
export type Reversal = { readonly key: string; readonly now: CurrentKey | null } & (
  | {
      readonly action: 'restore';
      readonly before: PastValue;
      readonly ttlMs: number;
      readonly persistsFields: boolean;
    }
  | { readonly action: 'unavailable'; readonly reason: string }
  | { readonly action: 'delete' | 'keep' | 'expired' }
);

export interface Change {
  readonly key: string;
  readonly before: PastValue | null;
  readonly now: CurrentKey | null;
}

export async function reversalOf(
  store: KeyStore,
  { key, before, now }: Change,
  undo: Undo,
): Promise<Reversal> {
  const { clock } = store;
  if (now !== null && undo.keepNewer) return { key, now, action: 'keep' };
  const leftMs = before?.ttlMs == null ? Infinity : before.ttlMs - (clock.monotonicMs() - before.readAtMs);
  const ttlMs = leftMs > PASSED_TTL_MS ? Math.ceil(leftMs) : undo.expiredTtl;
  if (ttlMs === undefined) return { key, now, action: 'expired' };
  // A cluster that keeps no elements could not bring back a collection that the undo removes.
  const type = before?.collection ?? now?.collection;
  const reason = type === undefined ? null : await lossOf(sourceOf(store, key, type, undo.at));
  if (reason !== null) return { key, now, action: 'unavailable', reason };
  if (before === null) return { key, now, action: 'delete' };
  const restore = { key, now, action: 'restore', before } as const;
  const isHash = before.collection === 'hash';
  if (!isHash || !(await hasExpiredWhole(sourceOf(store, key, 'hash', undo.at), clock.wallMs())))
    return { ...restore, ttlMs, persistsFields: false };
  // A hash expires with its last field.
  return undo.expiredTtl === undefined
    ? { key, now, action: 'expired' }
    : { ...restore, ttlMs: undo.expiredTtl, persistsFields: true };
}

/** Fails if the key has changed since it was read. Resolves with the new version if a value other than a collection was written. */
export async function revert(store: KeyStore, reversal: Reversal, { at }: Undo): Promise<number | null> {
  const { key, now } = reversal;
  if (reversal.action === 'delete' && now !== null)
    await store.write({ op: 'delete', key, ifVersion: now.version });
  if (reversal.action !== 'restore') return null;
  const { before, ttlMs } = reversal;
  if (before.collection !== undefined) {
    await revertCollection(store, sourceOf(store, key, before.collection, at), reversal);
    return null;
  }
  const { value, flags } = before;
  const expiry = ttlMs === Infinity ? {} : { ttl: ttlMs };
  return store.write({ op: 'put', key, value, flags, ifVersion: now?.version ?? null, ...expiry });
}

async function revertCollection(
  store: KeyStore,
  source: Source,
  { key, now, ttlMs, persistsFields }: Extract<Reversal, { action: 'restore' }>,
): Promise<void> {
  const { clock } = store;
  const endMs = clock.monotonicMs() + ttlMs;
  const plain = store.redisWriter();
  const fenced = now === null ? plain : store.redisWriter({ key, version: now.version });
  const write: Send = (database, commands, purpose) =>
    (commands.some(([name]) => name === 'RENAME') ? fenced : plain)(database, commands, purpose);
  const leftMs = (): number | null => (ttlMs === Infinity ? null : endMs - clock.monotonicMs());
  try {
    const to = { ...source, write, replaces: now !== null, ttlMs: leftMs, persistsFields };
    if (await copyCollection(source, to)) return;
  } catch (error) {
    if (!(error instanceof KvraftError && error.code === 'FENCED')) throw error;
  }
  const message = `another client changed ${quotedKey(key)} during the undo`;
  throw new KvraftError(now === null ? 'EXISTS' : 'VERSION_MISMATCH', message);
}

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
  readonly skipped: readonly string[];
}

/**
 * Calls `perform` for each key with the prefix that differs from its earlier state. Keys that change concurrently are skipped,
 * and cause a `VERSION_MISMATCH` at the end.
 */
export async function undoPrefix(
  store: KeyStore,
  undo: PrefixUndo,
  perform: (reversal: Reversal) => Promise<unknown>,
): Promise<Undone> {
  const { prefix, at, checkedAt } = undo;
  const { parts, skipped } = await partsWithHistory(store, prefix);
  const version = await store.version(prefix);
  const counts = { restore: 0, delete: 0, keep: 0, expired: 0, unavailable: 0 };
  const conflicts: string[] = [];
  const handle = async (change: Change): Promise<void> => {
    try {
      const reversal = await reversalOf(store, change, undo);
      await perform(reversal);
      counts[reversal.action]++;
    } catch (error) {
      if (!isConflict(error)) throw error;
      conflicts.push(quotedKey(change.key));
    }
  };
  // The workers share one iterator, so a large collection does not hold up the keys behind it.
  const pending = (async function* () {
    for (const part of parts) yield* changes(store.range(part, at), store.range(part, checkedAt));
  })();
  const work = async (): Promise<void> => {
    for await (const change of pending) if (!isHidden(change.key, prefix)) await handle(change);
  };
  // A failure waits for the other keys in flight, so that no collection is left half copied.
  for (const result of await Promise.allSettled(Array.from({ length: WRITES_MAX }, work)))
    if (result.status === 'rejected') throw result.reason;
  if (conflicts.length === 0) return { counts, version, skipped };
  const names = `${conflicts.slice(0, NAMED_MAX).join(', ')}${conflicts.length > NAMED_MAX ? ', …' : ''}`;
  const message = `another client changed ${conflicts.length} of the keys during the undo, so these were not reverted: ${names}`;
  throw new KvraftError('VERSION_MISMATCH', message);
}

/** `WRONG_TYPE` means that a collection was edited while it was being copied. */
export const isConflict = (error: unknown): boolean =>
  error instanceof KvraftError &&
  ['VERSION_MISMATCH', 'EXISTS', 'NOT_FOUND', 'WRONG_TYPE'].includes(error.code);

/** Merges two ranges in key order, and yields the keys that differ. */
async function* changes(past: StoredRange, present: StoredRange): AsyncGenerator<Change, void> {
  const [left, right] = [past[Symbol.asyncIterator](), present[Symbol.asyncIterator]()];
  const next = async (keys: AsyncIterator<StoredKey>): Promise<StoredKey | null> => {
    const { done, value } = await keys.next();
    return done === true ? null : value;
  };
  let [a, b] = [await next(left), await next(right)];
  while (a !== null || b !== null) {
    const { key } = (a === null || (b !== null && b.key < a.key) ? b : a) as StoredKey;
    const [before, now] = [a?.key === key ? a : null, b?.key === key ? b : null];
    if (before?.version !== now?.version) yield { key, before, now };
    if (before !== null) a = await next(left);
    if (now !== null) b = await next(right);
  }
}
