/**
 * Limits on the data stored under key prefixes, and the usage that counts against them. Usage is updated on
 * every change to a key, and kept in memory between `load` and `save`.
 */
import { crc32 } from 'node:zlib';
import { bytesOf } from '../../base/byte-strings.ts';
import { defined } from '../../base/defined.ts';
import { KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import type { SavedState, StateKey, StateStorage } from '../../storage/store/store.ts';
import {
  decodeAccessChange,
  encodeAccessChange,
  type QuotaChange,
  type QuotaLimits,
  type ShownQuota,
  type Usage,
} from '../../api/access-change.ts';
import type { EvictionPolicy } from '../../api/eviction-policies.ts';
import { MetadataEntry } from '../format/metadata.ts';
import type { StateHash } from '../format/state-hash.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import type { KvOptions } from '../options.ts';
import { prefixEnd, includesRange, rangeOf, type KeyRange } from '../../api/transaction.ts';
import { contentBytes, recordLease, recordVersion, storedExpiryMs } from '../format/records.ts';
import type { OpStatus } from '../../api/replies.ts';

/** A quota and its usage. */
export interface Quota {
  readonly prefix: string;
  readonly limits: QuotaLimits;
  keys: number;
  bytes: number;
  /** Only keys below this one have been counted so far. Null once all have been. */
  cursor: string | null;
  /** The log time at which the next batch of keys is counted. */
  dueMs: number;
  /** The version of a range tombstone over the whole prefix. Older records are not counted. */
  countsFrom?: number;
  /** Present if the limits have an eviction policy. */
  readonly eviction?: EvictionState;
}

interface EvictionState {
  /** The part of the usage that the policy covers. */
  evictable: Usage;
  /** The lowest usage since the limits were set. Above a lowered limit, it replaces that as the start of the headroom. */
  lowest: Usage;
  /** The number of evicted keys. */
  evicted: number;
}

export interface EvictingQuota extends Quota {
  readonly limits: QuotaLimits & { readonly evict: EvictionPolicy };
  readonly eviction: EvictionState;
}

/** A key's record before and after a change, or undefined if the key is absent. */
export interface RecordChange {
  readonly key: string;
  readonly old: Uint8Array | undefined;
  readonly record: Uint8Array | undefined;
}

/**
 * Whether changes can take the usage above a quota: never if it is `enforced`, always if it is `waived`, and with `moving` only if
 * they also take data from a key under that quota.
 */
export type QuotaRule = 'enforced' | 'moving' | 'waived';

/** The net effect of several changes on one quota. */
interface Growth {
  keys: number;
  bytes: number;
  /** The index of the last change that adds to the usage. */
  last: number;
  isSource: boolean;
}

/** The part of `KeySpace` that counting needs. */
interface StoredKeys {
  storedIn(range: KeyRange): Iterable<[key: string, record: Uint8Array]>;
  isFlushed(record: Uint8Array): boolean;
}

/** The pause after counting each batch, in log time, which lets other requests run. */
const INTERVAL_MS = 20;

/** See `KvOptions.evictionHeadroom`. */
const HEADROOM_SHARE = 1 / 8;

const NO_USAGE: Usage = { keys: 0, bytes: 0 };
const NO_QUOTAS: readonly Quota[] = [];

export class Quotas {
  readonly #storage: StateStorage;
  /** Keyed and sorted by prefix. */
  #quotas = new Map<string, Quota>();
  /** The distinct prefix lengths in ascending order. */
  #lengths: readonly number[] = [];
  readonly #unsaved = new Set<Quota>();
  /** The log time of the next counting batch, Infinity if there is none, or undefined if it must be recomputed. */
  #nextMs: number | undefined = undefined;
  /** All quotas, in order. */
  #all: readonly Quota[] = [];
  /** Whether any quota limits the rate of requests. */
  limitsRates = false;
  /** The quotas that have an eviction policy, in order. */
  evicting: readonly EvictingQuota[] = [];
  /** Those of them that also have a limit. A policy alone, as Redis allows it, evicts nothing. */
  caches: readonly EvictingQuota[] = [];
  /** The bytes of evictable keys that each cache can keep while the disks are short of space, or 0 for no limit. */
  readonly diskLimit: MetadataEntry<number>;
  /** The prefixes of the quotas that turn the history off. */
  withoutHistory: readonly string[] = [];
  /** Whether the keys under a prefix must stay as they are. A quota then refuses writes, whatever its policy. */
  isProtected: (prefix: string) => boolean = () => false;

  constructor(storage: StateStorage, hash: StateHash) {
    this.#storage = storage;
    this.diskLimit = new MetadataEntry(storage, hash, 'diskLimit');
  }

  get isEmpty(): boolean {
    return this.#quotas.size === 0;
  }

  *[Symbol.iterator](): Generator<ShownQuota, undefined> {
    for (const quota of this.#quotas.values()) yield shown(quota);
  }

  /** Returns the quota on exactly this prefix, or null. */
  find(prefix: string): ShownQuota | null {
    const quota = this.#quotas.get(prefix);
    return quota === undefined ? null : shown(quota);
  }

  /** Returns the quotas that apply to the key. */
  matching(key: string): readonly Quota[] {
    const all = this.#all;
    // Most often the only quota is Redis's `maxmemory`, and every command comes here several times.
    if (all.length === 1) return key.startsWith((all[0] as Quota).prefix) ? all : NO_QUOTAS;
    const found: Quota[] = [];
    for (const length of this.#lengths) {
      if (length > key.length) break;
      const quota = this.#quotas.get(key.slice(0, length));
      if (quota !== undefined) found.push(quota);
    }
    return found;
  }

  /** The policy of the innermost quota that can evict any key with this prefix. */
  evictionOf(prefix: string): EvictionPolicy | undefined {
    return this.matching(prefix).findLast(({ limits }) => limits.evict !== undefined)?.limits.evict;
  }

  /** Whether the history needs to keep this change of a key only briefly. That applies to caches only if `includesCaches`. */
  isBrief(
    key: string,
    old: Uint8Array | undefined,
    next: Uint8Array | null,
    includesCaches: boolean,
  ): boolean {
    for (const prefix of this.withoutHistory) if (key.startsWith(prefix)) return true;
    if (!includesCaches) return false;
    for (const quota of this.caches) {
      if (!key.startsWith(quota.prefix) || (old !== undefined && !isEvictable(quota, old))) continue;
      if (next === null || isEvictable(quota, next)) return true;
    }
    return false;
  }

  /** The same for all changes in a range. */
  isBriefRange(range: KeyRange, includesCaches: boolean): boolean {
    const covers = (prefix: string): boolean => includesRange(rangeOf(prefix), range);
    if (this.withoutHistory.some(covers)) return true;
    return (
      includesCaches &&
      this.caches.some(({ prefix, limits }) => coverageOf(limits.evict) === 'allkeys' && covers(prefix))
    );
  }

  load(): void {
    this.diskLimit.load();
    this.#unsaved.clear();
    this.#quotas = new Map();
    for (const [storageKey, bytes] of this.#storage.range(prefixRange(namespaces.quota)))
      this.#quotas.set(storageKey.slice(1), parse(bytes));
    this.#arrange();
  }

  /** Removes all quotas. */
  clear(): void {
    for (const prefix of this.#quotas.keys()) this.#storage.delete(keyOf(prefix));
    this.#unsaved.clear();
    this.#quotas = new Map();
    this.#arrange();
  }

  save(): void {
    for (const quota of this.#unsaved)
      this.#storage.put(keyOf(quota.prefix), Buffer.from(JSON.stringify(quota), 'utf8'));
    this.#unsaved.clear();
  }

  /** Returns `too-large` if there are too many quotas. Existing keys are kept even if they exceed the new limits. */
  change(change: QuotaChange, stampMs: number): OpStatus {
    const { action, prefix, ifLimits } = change;
    const old = this.#quotas.get(prefix);
    if (ifLimits !== undefined && identityOf(ifLimits) !== identityOf(old?.limits ?? null))
      return 'version-mismatch';
    if (old !== undefined) this.#unsaved.delete(old);
    if (action === 'remove-quota') {
      if (old === undefined) return 'not-found';
      this.#quotas.delete(prefix);
      this.#storage.delete(keyOf(prefix));
    } else {
      if (old === undefined && this.#quotas.size >= limits.quotasMax) return 'too-large';
      const { keys, bytes, requests, evict } = change;
      // A change of a limit, perhaps from an older client, must not reveal the deleted values by accident.
      const history = (change.history ?? old?.limits.history) === false ? false : undefined;
      // A policy that covers other keys needs another count.
      const isKept =
        old !== undefined && (evict === undefined || coverageOf(evict) === coverageOf(old.limits.evict));
      const { eviction, ...counts }: Omit<Quota, 'limits'> = isKept
        ? old
        : { prefix, keys: 0, bytes: 0, cursor: prefix, dueMs: Math.max(stampMs, 1) };
      const quota: Quota = {
        ...counts,
        limits: { keys, bytes, requests, ...defined({ evict, history }) },
        ...(evict !== undefined && {
          eviction: {
            evictable: eviction?.evictable ?? NO_USAGE,
            lowest: { keys: counts.keys, bytes: counts.bytes },
            evicted: old?.eviction?.evicted ?? 0,
          },
        }),
      };
      this.#quotas.set(prefix, quota);
      this.#unsaved.add(quota);
      if (!isKept) this.#storage.prepareScan?.(namespaces.record);
    }
    this.#arrange();
    return 'ok';
  }

  /**
   * Checks changes that are made together, by their net effect. Returns null if they fit; otherwise the index of the last change
   * that adds to an exceeded quota, and the lowest such index if several are exceeded.
   */
  firstExcess(changes: readonly RecordChange[], rule: QuotaRule): number | null {
    const [first] = changes;
    if (first === undefined || rule === 'waived') return null;
    if (changes.length === 1) {
      // Fast path for the common case, in which no changes need to be summed.
      const growth = growthOf(first.key, first.old, first.record);
      return this.matching(first.key).every((quota) => this.#admits(quota, growth)) ? null : 0;
    }
    const exceeded = this.#exceededBy(changes, rule);
    return exceeded.length === 0 ? null : Math.min(...exceeded.map(([, { last }]) => last));
  }

  /** Whether the changes exceed the byte quota on all keys, and no quota on a longer prefix. */
  exceedsOnlySpace(changes: readonly RecordChange[], rule: QuotaRule): boolean {
    const exceeded = this.#exceededBy(changes, rule);
    return (
      exceeded.length > 0 &&
      exceeded.every(([quota, { bytes }]) => quota.prefix === '' && !hasCapacity(quota, { keys: 0, bytes }))
    );
  }

  #exceededBy(changes: readonly RecordChange[], rule: QuotaRule): [Quota, Growth][] {
    const sums = new Map<Quota, Growth>();
    for (const [index, { key, old, record }] of changes.entries()) {
      const { keys, bytes } = growthOf(key, old, record);
      for (const quota of this.matching(key)) {
        const sum = sums.get(quota) ?? { keys: 0, bytes: 0, last: index, isSource: false };
        sums.set(quota, sum);
        sum.keys += keys;
        sum.bytes += bytes;
        if (keys > 0 || bytes > 0) sum.last = index;
        else if (bytes < 0 && rule === 'moving') sum.isSource = true;
      }
    }
    return [...sums].filter(([quota, sum]) => !sum.isSource && !this.#admits(quota, sum));
  }

  /** Eviction does not help with changes that would exceed the quota all alone. */
  #admits(quota: Quota, growth: Usage): boolean {
    if (hasCapacity(quota, growth)) return true;
    return this.canEvict(quota) && hasCapacity({ limits: quota.limits, keys: 0, bytes: 0 }, growth);
  }

  /** Whether the quota makes space by evicting keys, or may turn out to once they are counted. */
  canEvict({ eviction, cursor, prefix }: Quota): boolean {
    if (eviction === undefined || this.isProtected(prefix)) return false;
    return eviction.evictable.keys > 0 || cursor !== null;
  }

  /** The share of its headroom by which eviction is behind. */
  backlogOf(quota: EvictingQuota, headroom: Usage): number {
    if (quota.cursor !== null) return 0;
    const shareOf = (unit: keyof Usage): number => {
      const limit = quota.limits[unit];
      if (limit === undefined) return 0;
      const behind = quota[unit] - Math.max(limit, quota.eviction.lowest[unit]);
      return behind / Math.max(HEADROOM_SHARE * limit, headroom[unit]);
    };
    const diskBytes = this.diskLimitOf(quota);
    const diskShare = (quota.eviction.evictable.bytes / diskBytes - 1) / HEADROOM_SHARE;
    const share = Math.max(shareOf('keys'), shareOf('bytes'));
    return diskShare > 0 ? Math.max(share, diskShare) : share;
  }

  /** The bytes of evictable keys that the disks have space for, or Infinity. */
  diskLimitOf(quota: EvictingQuota): number {
    return (hasLimit(quota) && this.diskLimit.value) || Infinity;
  }

  /** Whether changes have to wait for eviction, because they add to a quota that has used up its headroom. */
  mustWait(changes: readonly RecordChange[], headroom: Usage): boolean {
    return this.evicting.some(
      (quota) =>
        this.backlogOf(quota, headroom) >= 1 &&
        this.canEvict(quota) &&
        addedBytes(changes.filter(({ key }) => key.startsWith(quota.prefix))) > 0,
    );
  }

  /** Call this after a key was evicted for the quota. */
  evicted(quota: EvictingQuota): void {
    const { keys, bytes } = quota.eviction.lowest;
    quota.eviction.lowest = { keys: Math.min(keys, quota.keys), bytes: Math.min(bytes, quota.bytes) };
    quota.eviction.evicted++;
    this.#unsaved.add(quota);
  }

  /** Updates usage after a key's record changed from `old` to `next` (undefined if absent). */
  changed(key: string, old: Uint8Array | undefined, next: Uint8Array | undefined): void {
    for (const quota of this.matching(key)) {
      if (quota.cursor !== null && key >= quota.cursor) continue;
      count(quota, key, ifCounted(quota, old), ifCounted(quota, next));
      this.#unsaved.add(quota);
    }
  }

  /** Resets all usage after a flush. */
  flushed(): void {
    this.#nextMs = undefined;
    for (const quota of this.#quotas.values())
      this.#unsaved.add(Object.assign(reset(quota), { cursor: null }));
  }

  /** Resets the usage of the prefixes that a range tombstone includes. Other quotas count its records until they are removed. */
  rangeDeleted(range: KeyRange, version: number): void {
    this.#nextMs = undefined;
    for (const quota of this.#quotas.values()) {
      if (!includesRange(range, rangeOf(quota.prefix))) continue;
      this.#unsaved.add(Object.assign(reset(quota), { cursor: null, countsFrom: version }));
    }
  }

  /** Counts records of any version again, as a restore needs. The store must be empty. */
  countAllVersions(): void {
    for (const quota of this.#quotas.values()) {
      if (quota.countsFrom === undefined) continue;
      delete quota.countsFrom;
      this.#unsaved.add(quota);
    }
  }

  /** The log time at which the next batch of keys is counted, or null. */
  get nextMs(): number | null {
    this.#nextMs ??= Math.min(
      ...[...this.#quotas.values()].map(({ cursor, dueMs }) => (cursor === null ? Infinity : dueMs)),
    );
    return this.#nextMs === Infinity ? null : this.#nextMs;
  }

  /** Counts the next batch for one quota if it is due, within the record and byte limits of a purge. */
  run(stampMs: number, { purgedRecordsMax, purgedBytesMax }: KvOptions, keys: StoredKeys): void {
    if ((this.nextMs ?? Infinity) > stampMs) return;
    this.#nextMs = undefined;
    for (const quota of this.#quotas.values()) {
      if (quota.cursor === null || quota.dueMs > stampMs) continue;
      this.#unsaved.add(quota);
      quota.dueMs = stampMs + INTERVAL_MS;
      let records = 0;
      let bytes = 0;
      for (const [key, record] of keys.storedIn({ start: quota.cursor, end: prefixEnd(quota.prefix) })) {
        if (records >= purgedRecordsMax || bytes >= purgedBytesMax) {
          quota.cursor = key;
          return;
        }
        records++;
        bytes += record.length;
        if (!keys.isFlushed(record)) count(quota, key, undefined, record);
      }
      quota.cursor = null;
      if (quota.eviction !== undefined) quota.eviction.lowest = { keys: quota.keys, bytes: quota.bytes };
      return;
    }
  }

  /** Resets the usage counters, for a caller that recounts the stored keys. */
  forget(): void {
    for (const quota of this.#quotas.values()) reset(quota);
  }

  /** The numbers that the state hash covers. */
  get counters(): readonly number[] {
    return [...this.#quotas.values()].flatMap(
      ({ prefix, limits, keys, bytes, cursor, dueMs, countsFrom, eviction }) => [
        crc32(bytesOf(prefix)),
        ...[limits.keys, limits.bytes, limits.requests].map((limit) => (limit === undefined ? 0 : limit + 1)),
        ...[keys, bytes, cursor === null ? 0 : crc32(bytesOf(cursor)) + 1, dueMs],
        ...(countsFrom === undefined ? [] : [countsFrom]),
        ...(eviction === undefined ? [] : [crc32(limits.evict ?? ''), ...countersOf(eviction)]),
        ...(limits.history === false ? [crc32('history')] : []),
      ],
    );
  }

  /** Sorts the quotas, so that their order is the same on all servers regardless of restarts. */
  #arrange(): void {
    this.#quotas = new Map([...this.#quotas].sort(([a], [b]) => (a < b ? -1 : 1)));
    const lengths = new Set([...this.#quotas.keys()].map((prefix) => prefix.length));
    this.#nextMs = undefined;
    this.#lengths = [...lengths].sort((a, b) => a - b);
    const all = [...this.#quotas.values()];
    this.#all = all;
    this.limitsRates = all.some(({ limits }) => limits.requests !== undefined);
    this.evicting = all.filter((quota): quota is EvictingQuota => 'eviction' in quota);
    this.caches = this.evicting.filter(hasLimit);
    this.withoutHistory = all.flatMap(({ prefix, limits }) => (limits.history === false ? [prefix] : []));
  }
}

/** A quota object, which keeps its identity until its limits change. */
export type HeldQuota = Pick<Quota, 'prefix' | 'limits'>;

/** The read-only view of `Quotas` for code outside the state machine. */
export interface QuotaView extends Iterable<ShownQuota> {
  readonly isEmpty: boolean;
  readonly limitsRates: boolean;
  find(prefix: string): ShownQuota | null;
  matching(key: string): readonly HeldQuota[];
  evictionOf(prefix: string): EvictionPolicy | undefined;
}

/** Yields the quotas of a saved state for a backup, each encoded as a `set-quota` change. */
export function* quotaEntries(state: SavedState): IterableIterator<[StateKey, Uint8Array]> {
  for (const [key, bytes] of state.range(prefixRange(namespaces.quota))) {
    const { prefix, limits } = parse(bytes);
    yield [key, encodeAccessChange({ action: 'set-quota', prefix, ...limits })];
  }
}

/** Decodes a quota from a backup, which is untrusted input. Returns null if it is invalid. */
export function quotaOf(key: StateKey, bytes: Uint8Array): QuotaChange | null {
  const change = decodeAccessChange(bytes);
  return change?.action === 'set-quota' && key === keyOf(change.prefix) ? change : null;
}

const identityOf = (limits: QuotaLimits | null): string | null =>
  limits &&
  JSON.stringify([limits.keys, limits.bytes, limits.requests, limits.evict, limits.history !== false]);

const shown = ({ prefix, limits, keys, bytes, cursor, eviction }: Quota): ShownQuota => ({
  ...{ prefix, limits, used: { keys, bytes }, isCounted: cursor === null },
  ...(eviction && { eviction: { evictable: eviction.evictable, evicted: eviction.evicted } }),
});

const countersOf = ({ evictable, lowest, evicted }: EvictionState): number[] => [
  ...[evictable.keys, evictable.bytes, lowest.keys, lowest.bytes, evicted],
];

const hasLimit = ({ limits }: Quota): boolean => (limits.keys ?? limits.bytes) !== undefined;

/** `allkeys` or `volatile`. */
const coverageOf = (policy: EvictionPolicy | undefined): string | undefined => policy?.split('-')[0];

/** A key with a lease is never evicted, because it may be a lock. */
export const isEvictable = ({ limits: { evict } }: Quota, record: Uint8Array): boolean =>
  evict !== undefined &&
  recordLease(record) === 0 &&
  (evict.startsWith('allkeys') || storedExpiryMs(record) !== 0);

/** Adds the change of a key's record to the usage. */
function count(quota: Quota, key: string, old: Uint8Array | undefined, next: Uint8Array | undefined): void {
  const growth = growthOf(key, old, next);
  quota.keys += growth.keys;
  quota.bytes += growth.bytes;
  const { eviction } = quota;
  if (eviction === undefined) return;
  const ifEvictable = (record: Uint8Array | undefined): Uint8Array | undefined =>
    record !== undefined && isEvictable(quota, record) ? record : undefined;
  const { keys, bytes } = growthOf(key, ifEvictable(old), ifEvictable(next));
  eviction.evictable = { keys: eviction.evictable.keys + keys, bytes: eviction.evictable.bytes + bytes };
}

function reset(quota: Quota): Quota {
  if (quota.eviction !== undefined) quota.eviction.evictable = NO_USAGE;
  return Object.assign(quota, NO_USAGE);
}

/** True if the quota allows this growth. A change that does not increase usage always fits. */
function hasCapacity({ limits, keys, bytes }: Pick<Quota, 'limits' | keyof Usage>, growth: Usage): boolean {
  if (growth.keys > 0 && limits.keys !== undefined && keys + growth.keys > limits.keys) return false;
  return growth.bytes <= 0 || limits.bytes === undefined || bytes + growth.bytes <= limits.bytes;
}

/** Returns the change in usage when a key's record goes from `old` to `next` (undefined if absent). */
const growthOf = (key: string, old: Uint8Array | undefined, next: Uint8Array | undefined): Usage => ({
  keys: (next === undefined ? 0 : 1) - (old === undefined ? 0 : 1),
  bytes: sizeOf(key, next) - sizeOf(key, old),
});

/** How many more bytes the keys take after these changes. */
export const addedBytes = (changes: readonly RecordChange[]): number =>
  changes.reduce((sum, { key, old, record }) => sum + growthOf(key, old, record).bytes, 0);

const ifCounted = ({ countsFrom }: Quota, record: Uint8Array | undefined): Uint8Array | undefined =>
  countsFrom !== undefined && record !== undefined && recordVersion(record) < countsFrom ? undefined : record;

/** The size of a key as quotas and `kvraft du` count it. */
export const sizeOf = (key: string, record: Uint8Array | undefined): number =>
  record === undefined ? 0 : key.length + contentBytes(record);

const keyOf = (prefix: string): StateKey => namespaces.quota + prefix;

function parse(bytes: Uint8Array): Quota {
  try {
    return JSON.parse(Buffer.from(bytes).toString('utf8')) as Quota;
  } catch (cause) {
    const message = 'a stored quota is damaged: rebuild this server from the others';
    throw new KvraftError('STORE_DAMAGED', message, { cause });
  }
}
