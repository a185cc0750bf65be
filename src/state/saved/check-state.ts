import { KvraftError } from '../../common/errors.ts';
import type { StateKey, StateStorage } from '../../storage/store/store.ts';
import { accessEntries } from '../access/access.ts';
import { ChangeLog } from '../past/change-log.ts';
import { expiryKey } from '../format/expiry.ts';
import { EXPIRY_INDEXES, expiryEntriesOf } from '../keys/key-expiry.ts';
import { checkHistory } from '../history/saved-history.ts';
import { decodeLease, leaseKey, leaseMemberKey } from '../leases/leases.ts';
import { hashedCounters, loadHeader, type StateHeader } from './state-header.ts';
import { metadataEntries } from '../format/metadata.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import { defaultKvOptions } from '../options.ts';
import { Quotas } from '../keys/quotas.ts';
import {
  keyOfRecord,
  checkRecord,
  collectionId,
  hasHistory,
  isPagedString,
  recordLease,
  recordVersion,
} from '../format/records.ts';
import { checkPages, rootPagesOf } from '../redis/saved-pages.ts';
import { redisRows, RedisState } from '../redis/state.ts';
import { loadSessions } from '../sessions/session-storage.ts';
import { StateHash } from '../format/state-hash.ts';
import { ValueStorage } from '../values/value-storage.ts';
import { joinPages } from '../pages/string-pages.ts';

/** The result of checking a saved state. */
export interface StateCheck {
  readonly keyCount: number;
  /** The hash recomputed from the contents of the storage. */
  readonly stateHash: string;
  /** The hash that was maintained while commands were applied, and then saved. */
  readonly savedStateHash: string;
}

/**
 * Reads everything that `save` wrote and recomputes the state hash. Throws `STORE_DAMAGED` at the first
 * inconsistency. Damage that leaves the entries well-formed shows as a difference between the two hashes.
 */
export function checkState(below: StateStorage): StateCheck {
  const storage = checkValueFiles(below);
  const header = loadHeader(storage);
  const hash = new StateHash();
  const quotas = new Quotas(storage, hash);
  quotas.load();
  const savedQuotas = quotas.counters;
  quotas.forget();
  const { keyCount, flushedCount } = addRecords(storage, hash, header, quotas);
  addSessions(storage, hash);
  addLeases(storage, hash);
  for (const [key, bytes] of accessEntries(storage)) hash.addEntry(key, bytes);
  for (const [key, bytes] of metadataEntries(storage)) hash.addEntry(key, bytes);
  for (const [key, bytes] of redisRows(storage)) hash.addEntry(key, bytes);
  for (const [key, bytes] of storage.range(prefixRange(namespaces.pubsub))) hash.addEntry(key, bytes);
  const redis = new RedisState(storage, hash);
  redis.load();
  new ChangeLog(storage).load(header.changesCompactedThrough);
  checkHistory(storage);
  const counters = hashedCounters({ ...header, keyCount, flushedCount });
  const stateHash = hash.digest([...counters, ...quotas.counters, ...redis.counters]);
  hash.restore(header.sums);
  return {
    keyCount,
    stateHash,
    savedStateHash: hash.digest([...hashedCounters(header), ...savedQuotas, ...redis.counters]),
  };
}

/** Verifies the value files of a saved state, and returns a view of it with the values. Throws `STORE_DAMAGED`. */
export function checkValueFiles(below: StateStorage): StateStorage {
  const storage = new ValueStorage(below, defaultKvOptions);
  storage.open();
  storage.check();
  return storage;
}

function addRecords(
  storage: StateStorage,
  hash: StateHash,
  { flushedThrough, migration }: StateHeader,
  quotas: Quotas,
): { readonly keyCount: number; readonly flushedCount: number } {
  let keyCount = 0;
  let flushedCount = 0;
  const expiring = new Map(EXPIRY_INDEXES.map((namespace) => [namespace, 0]));
  let leased = 0;
  const collections = new Map<number, readonly number[] | null>();
  for (const [storageKey, record] of storage.range(prefixRange(namespaces.record))) {
    const key = keyOfRecord(storageKey);
    checkRecord(key, record);
    if (isPagedString(record)) joinPages(record, (page) => storage.get(page));
    hash.replaceRecord(storageKey, undefined, record);
    if (collectionId(record) !== 0)
      collections.set(collectionId(record), isPagedString(record) ? null : rootPagesOf(record));
    if (migration.dueMs === 0 && !hasHistory(record))
      throw damaged(`record of key ${show(key)} was missed by a migration`);
    if (recordVersion(record) < flushedThrough) flushedCount++;
    else {
      keyCount++;
      quotas.changed(key, undefined, record);
    }
    for (const [namespace, expiresAtMs] of expiryEntriesOf(record)) {
      expiring.set(namespace, (expiring.get(namespace) ?? 0) + 1);
      if (storage.get(expiryKey(expiresAtMs, key, namespace)) === undefined)
        throw damaged(`expiry of key ${show(key)} is missing`);
    }
    const lease = recordLease(record);
    if (lease !== 0) {
      leased++;
      if (storage.get(leaseMemberKey(lease, key)) === undefined || storage.get(leaseKey(lease)) === undefined)
        throw damaged(`lease of key ${show(key)} is missing`);
    }
  }
  checkPages(storage, hash, collections);
  for (const [namespace, count] of expiring) countDown(storage, namespace, count, 'expiry index');
  countDown(storage, namespaces.leaseKey, leased, 'index of leased keys');
  return { keyCount, flushedCount };
}

function addSessions(storage: StateStorage, hash: StateHash): void {
  for (const session of loadSessions(storage)) {
    hash.addSession(session);
    for (const [number, results] of session.replies) hash.add(hash.shareOfReply(session.id, number, results));
  }
}

function addLeases(storage: StateStorage, hash: StateHash): void {
  let count = 0;
  for (const [key, bytes] of storage.range(prefixRange(namespaces.lease))) {
    const lease = decodeLease(bytes);
    if (lease === null) throw damaged(`lease ${show(key)} is damaged`);
    const entry = expiryKey(lease.expiresAtMs, key.slice(1), namespaces.leaseExpiry);
    if (storage.get(entry) === undefined) throw damaged(`expiry of lease ${show(key)} is missing`);
    hash.addEntry(key, bytes);
    count++;
  }
  countDown(storage, namespaces.leaseExpiry, count, 'lease expiry index');
}

/** Checks that an index has no entries beyond the `count` that were expected and found. */
function countDown(storage: StateStorage, namespace: StateKey, count: number, what: string): void {
  let left = count;
  for (const [entry] of storage.range(prefixRange(namespace))) {
    if (--left < 0) throw damaged(`${what} has an extra entry at or before ${show(entry)}`);
  }
}

const show = (key: string): string => JSON.stringify(key);

const damaged = (what: string): KvraftError =>
  new KvraftError('STORE_DAMAGED', `the stored ${what}: rebuild this server from the others`);
