/** Says how many keys an evicting quota deletes: before a change where that can be estimated, and after data was copied. */
import { counted } from '../../base/counted.ts';
import { hasCode } from '../../common/errors.ts';
import type { JsonBytes } from '../collections/commands.ts';
import type { Quota, QuotaLimits } from '../http/access.ts';
import { rangeOf } from '../transaction.ts';
import { quotedKey, type KeyStore } from './key-store.ts';

/** A number of keys, and the size of those keys and their values. */
export interface Amount {
  readonly keys: number;
  readonly bytes: number;
}

/** The keys from which the contents of a prefix are estimated. */
const SAMPLE: Amount = { keys: 1_000, bytes: 1_024 * 1_024 };
const COUNTED_MAX = 100_000;

/** Exact for binary values and ASCII. */
export const sizeOf = (value: JsonBytes): number =>
  typeof value === 'string' ? value.length : Math.floor((value.base64.length * 3) / 4);

/** The number of keys that must go for `used` to fit, if they have the average size. */
function excessOf(used: Amount, evictable: number, max: Pick<QuotaLimits, 'keys' | 'bytes'>): number {
  const bytes = used.bytes - (max.bytes ?? Infinity);
  const forBytes = bytes > 0 ? Math.ceil((bytes * used.keys) / used.bytes) : 0;
  return Math.min(Math.round(evictable), Math.max(used.keys - (max.keys ?? Infinity), forBytes));
}

/** The number of keys that a quota would evict if it got `added` more, which it can all evict. */
export const evictionsFor = ({ keys, bytes, eviction }: Quota, added: Amount): number =>
  excessOf(
    { keys: keys.used + added.keys, bytes: bytes.used + added.bytes },
    (eviction?.evictable.keys ?? 0) + added.keys,
    { keys: keys.max ?? Infinity, bytes: bytes.max ?? Infinity },
  );

export async function evictingQuotas(store: KeyStore): Promise<readonly Quota[]> {
  const quotas = await store.quotas().catch((error: unknown) => {
    // A full restore refuses this request until it is complete, and can then have replaced the users.
    if ((['RESTORING', 'UNAUTHENTICATED'] as const).some((code) => hasCode(error, code))) return [];
    throw error;
  });
  return quotas.filter(({ eviction }) => eviction !== undefined);
}

/**
 * Runs a task that copies data into the cluster, and then warns about each quota that may have evicted some of it. A cluster that
 * `isRestoring` would not list its quotas before.
 */
export async function warningOfEvictions<T>(
  store: KeyStore,
  copy: () => Promise<T>,
  warn: (warning: string) => void,
  isRestoring = false,
): Promise<T> {
  const earlier = isRestoring ? [] : await evictingQuotas(store);
  const before = new Map(earlier.map(({ prefix, eviction }) => [prefix, eviction?.evicted ?? 0]));
  const result = await copy();
  for (const quota of await evictingQuotas(store)) {
    const pending = evictionsFor(quota, { keys: 0, bytes: 0 });
    const lost = (quota.eviction?.evicted ?? 0) - (before.get(quota.prefix) ?? 0) + pending;
    if (lost > 0)
      warn(
        `the quota on ${quotedKey(quota.prefix)} is evicting keys, which can include the new ones: it loses ${pending > 0 ? 'about ' : ''}${counted(lost, 'key')}`,
      );
  }
  return result;
}

/** What a prefix holds, as far as it can be found out quickly. */
export interface PrefixContents extends Amount {
  /** The number of keys that have a TTL. */
  readonly expiring: number;
  /** True if there can be many more keys or bytes. */
  readonly isLowerBound: boolean;
  /** True if `expiring` is extrapolated from the first keys, which can differ from the others. */
  readonly isSampled: boolean;
  /** True if `bytes` includes the actual size of every key. */
  readonly hasAllBytes: boolean;
}

export async function contentsOf(store: KeyStore, prefix: string): Promise<PrefixContents> {
  const sample = { keys: 0, bytes: 0, expiring: 0, hasCollections: false };
  for await (const { key, value, ttlMs, collection } of store.range(rangeOf(prefix))) {
    sample.bytes += key.length + sizeOf(value);
    sample.expiring += ttlMs === null ? 0 : 1;
    sample.hasCollections ||= collection !== undefined;
    if (++sample.keys === SAMPLE.keys || sample.bytes >= SAMPLE.bytes) break;
  }
  const quota = (await store.quotas()).find((each) => each.prefix === prefix && each.isCounted);
  const keys = quota?.keys.used ?? (await store.count(prefix, COUNTED_MAX));
  const scale = keys / Math.max(1, sample.keys);
  return {
    keys,
    bytes: quota?.bytes.used ?? sample.bytes * scale,
    expiring: sample.expiring * scale,
    isLowerBound: quota === undefined && (keys === COUNTED_MAX || sample.hasCollections),
    isSampled: keys > sample.keys,
    hasAllBytes: quota !== undefined || (keys <= sample.keys && !sample.hasCollections),
  };
}

/** The warning for a quota that can evict existing keys as soon as it is set, or null. Null `contents` could not be read. */
export function lossUnder(contents: PrefixContents | null, limits: QuotaLimits): string | null {
  if (limits.evict === undefined) return null;
  if (contents === null)
    return 'the existing keys could not be counted, so this quota may evict any number of them';
  const { keys, expiring, isLowerBound, isSampled, hasAllBytes } = contents;
  const isVolatile = limits.evict.startsWith('volatile');
  const lost = excessOf(contents, isVolatile ? expiring : keys, limits);
  const isExcessUnknown =
    (isLowerBound && keys === COUNTED_MAX) || (!hasAllBytes && limits.bytes !== undefined);
  const mayLoseMore = isExcessUnknown || (isSampled && excessOf(contents, keys, limits) > lost);
  if (lost === 0)
    return mayLoseMore
      ? 'this quota can evict existing keys at once: their number is unknown until it is set'
      : null;
  const estimate = `this quota evicts ${isLowerBound ? 'at least' : 'about'} ${lost} of the existing keys at once`;
  return mayLoseMore && !isLowerBound ? `${estimate}, or more if the first keys are not typical` : estimate;
}

/** Like `lossUnder`, for a prefix. It never rejects, because a quota can be set without an estimate. */
export async function estimateLoss(
  store: KeyStore,
  prefix: string,
  limits: QuotaLimits,
): Promise<string | null> {
  if (limits.evict === undefined) return null;
  return lossUnder(await contentsOf(store, prefix).catch(() => null), limits);
}
