import type { Clock } from '../../base/clock.ts';
import type { Permissions } from '../../state/access/permissions.ts';
import type { Due } from '../../state/format/expiry.ts';
import { expiryIndexes, type LeasedKey } from '../../state/machine/listings.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import { redisKeyOf } from '../../api/collections/commands.ts';
import { prefixEnd } from '../../api/transaction.ts';
import type { RecordView } from '../../state/format/records.ts';

/** Entries that a scan reads in one turn of the event loop. */
const SCAN_CHUNK = 2_000;
/** The maximum number of waiters listed per etcd lock. */
const WAITING_MAX = 20;

/** The number of readable keys of each expiry index in which to look for Redis locks. Locks expire soon, so they come early. */
const EXPIRING_MAX = 10_000;
/** Matches `locks:report`, `bull:mail:7:lock` and `jobLock`, but not `blocked:ada` or `clock`. */
const LOCK_NAME = /(?<![bcBC])(?:lock|LOCK)|Lock/;

export interface FoundLock extends LeasedKey {
  readonly record: RecordView;
  /** The leases of the etcd clients that wait for this lock, each with its own key. */
  readonly queue: readonly number[];
}

/**
 * Returns the first `limit` results that `select` does not map to null. `read` returns the entries after a given one, at most `count`.
 * Only results count against the limit, so the length of a page and its cursor reveal nothing about the skipped entries.
 */
export async function scan<Entry, Result>(
  clock: Pick<Clock, 'nextTurn'>,
  limit: number,
  read: (after: Entry | undefined, count: number) => readonly Entry[],
  select: (entry: Entry) => Result | null,
): Promise<Result[]> {
  const results: Result[] = [];
  let last: Entry | undefined;
  for (let count = Math.min(limit, SCAN_CHUNK); ; count = SCAN_CHUNK) {
    const entries = read(last, count);
    for (last of entries) {
      const result = select(last);
      if (result !== null && results.push(result) === limit) return results;
    }
    if (entries.length < count) return results;
    await new Promise<void>((resolve) => clock.nextTurn(resolve));
  }
}

/** Finds the readable locks after a key, ordered by lease. `permissions` is null without authentication. */
export const findLocks = (
  machine: KvStateMachine,
  clock: Pick<Clock, 'nextTurn'>,
  after: LeasedKey,
  limit: number,
  permissions: Permissions | null,
): Promise<FoundLock[]> =>
  scan(
    clock,
    limit,
    (last: LeasedKey = after, count) => machine.listings.leasedKeys(last, count),
    (key) => (permissions?.may('read', key.key) === false ? null : lockOf(machine, key, permissions)),
  );

/**
 * Guesses which readable keys are Redis locks: strings that expire and are named like a lock, the first to expire first. The state
 * does not record that a key was set with NX, so a lock cannot be told from any other such string.
 */
export async function guessRedisLocks(
  machine: KvStateMachine,
  clock: Pick<Clock, 'nextTurn'>,
  limit: number,
  permissions: Permissions | null,
): Promise<Pick<FoundLock, 'key' | 'record'>[]> {
  const lockOfName = (key: string): Pick<FoundLock, 'key' | 'record'>[] => {
    if (!LOCK_NAME.test(redisKeyOf(key, machine.reservedDatabases)?.name ?? '')) return [];
    const record = machine.get(key, { keysOnly: true, withHistory: true });
    return record === undefined || record.collection !== undefined ? [] : [{ key, record }];
  };
  const found = await Promise.all(
    expiryIndexes.map((index) =>
      scan(
        clock,
        EXPIRING_MAX,
        (last: Due = { atMs: 0, key: '' }, count) => machine.listings.expiringKeys(index, last, count),
        ({ key }) => (permissions?.may('read', key) === false ? null : lockOfName(key)),
      ),
    ),
  );
  // A lock that is renewed during the scan is found twice.
  return [...new Map(found.flat(2).map((lock) => [lock.key, lock])).values()]
    .sort((a, b) => machine.endsAtMs(a.record) - machine.endsAtMs(b.record))
    .slice(0, limit);
}

function lockOf(
  machine: KvStateMachine,
  leased: LeasedKey,
  permissions: Permissions | null,
): FoundLock | null {
  const { key, lease, isLock = true } = leased;
  const name = etcdName(machine, leased);
  if (!isLock && name === null) return null;
  const record = machine.get(key, { withHistory: true });
  if (record?.lease !== lease) return null;
  if (name !== null) {
    // The holder of an etcd lock depends on all keys under its name.
    if (permissions?.mayRange('read', name, prefixEnd(name)) === false) return null;
    const queue = queueBelow(machine, name);
    return queue[0]?.key === key
      ? { key, lease, record, queue: queue.slice(1).map(({ lease }) => lease) }
      : null;
  }
  // Overwriting the key of a lock breaks the lock.
  return record.history?.changes === 1 ? { key, lease, record, queue: [] } : null;
}

/**
 * Each etcd client that requests a lock or joins an election creates the key `<name>/<lease id in hex>`.
 * Returns the prefix `<name>/`, or null if the key does not have this form.
 */
function etcdName(machine: KvStateMachine, { key, lease }: LeasedKey): string | null {
  const own = machine.leaseName(lease).toString(16);
  return key.endsWith(`/${own}`) ? key.slice(0, -own.length) : null;
}

/** The contenders for an etcd lock in creation order: the oldest key holds the lock, and the others wait. */
function queueBelow(
  machine: KvStateMachine,
  name: string,
): { readonly key: string; readonly lease: number }[] {
  const query = { start: name, end: prefixEnd(name), limit: WAITING_MAX + 1, bytesMax: Infinity };
  return machine
    .range({ ...query, keysOnly: true, withHistory: true })
    .entries.map(({ key, record }) => ({ key, lease: record.lease, created: record.history?.created ?? 0 }))
    .filter(({ key, lease }) => lease !== 0 && etcdName(machine, { key, lease }) === name)
    .sort((a, b) => a.created - b.created);
}
