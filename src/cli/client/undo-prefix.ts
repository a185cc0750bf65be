import { KvraftError } from '../../base/errors.ts';
import type { Client, Entry, Moment, Range } from '../../client/index.ts';
import { revertKey } from './revert-key.ts';
import { isHidden } from './own-keys.ts';

/** The maximum number of writes in flight. */
const WRITES_MAX = 100;
/** The maximum number of keys listed in an error message. */
const NAMED_MAX = 3;

export interface Undone {
  readonly restored: number;
  readonly deleted: number;
  /** The store's version before the undo, which can be used to revert the undo. */
  readonly version: number;
}

/**
 * Reverts all keys with a prefix to their values at an earlier point, and deletes keys that did not exist
 * then. Keys that change concurrently are skipped, and cause a `VERSION_MISMATCH` at the end.
 */
export async function undoPrefix(
  client: Client,
  prefix: string,
  at: Moment,
  signal: AbortSignal,
): Promise<Undone> {
  const present = client.range({ prefix, signal });
  const version = await present.version;
  const counts = { restored: 0, deleted: 0 };
  const conflicts: string[] = [];
  let writes: Promise<unknown>[] = [];
  for await (const [before, now] of pairs(client.range({ prefix, at, signal }), present)) {
    const key = (before ?? now) as Entry;
    if (before?.version === now?.version || isHidden(key.key, prefix)) continue;
    const noted = revertKey(client, key.keyBytes, before, now, signal).then(
      (written) => counts[written === null ? 'deleted' : 'restored']++,
      (error: unknown) => {
        if (!isConflict(error)) throw error;
        conflicts.push(JSON.stringify(key.key));
      },
    );
    if (writes.push(noted) < WRITES_MAX) continue;
    await Promise.all(writes);
    writes = [];
  }
  await Promise.all(writes);
  if (conflicts.length === 0) return { ...counts, version };
  const names = `${conflicts.slice(0, NAMED_MAX).join(', ')}${conflicts.length > NAMED_MAX ? ', …' : ''}`;
  const message = `another client changed ${conflicts.length} of the keys during the undo, so these were not reverted: ${names}`;
  throw new KvraftError('VERSION_MISMATCH', message);
}

const isConflict = (error: unknown): boolean =>
  error instanceof KvraftError && ['VERSION_MISMATCH', 'EXISTS', 'NOT_FOUND'].includes(error.code);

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
