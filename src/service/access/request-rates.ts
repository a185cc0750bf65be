import type { Clock } from '../../base/clock.ts';
import { KvraftError } from '../../base/errors.ts';
import type { HeldQuota, QuotaView } from '../../kv/quotas.ts';

const MS_PER_S = 1_000;

/** Requests that may come at once, and when that was so. What many bring together may take more: then the next ones wait for longer. */
interface Bucket {
  left: number;
  atMs: number;
}

/** Holds requests for the keys of a quota to so many a second. Each server counts those that it gets itself. */
export class RequestRates {
  /** Another state may take the place of the one that there is. */
  readonly #quotas: () => QuotaView;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  /** A quota that is changed begins with a full one. */
  readonly #buckets = new WeakMap<HeldQuota, Bucket>();

  constructor(quotas: () => QuotaView, clock: Pick<Clock, 'monotonicMs'>) {
    this.#quotas = quotas;
    this.#clock = clock;
  }

  /** Counts a request for each of these keys. Why they have to wait; null: they do not, and are counted. */
  refusal(keys: Iterable<string>): KvraftError | null {
    const quotas = this.#quotas();
    if (quotas.isEmpty) return null;
    const taken = new Map<Bucket, number>();
    for (const key of keys) {
      for (const quota of quotas.matching(key)) {
        const perSecond = quota.limits.requests;
        if (perSecond === undefined) continue;
        const bucket = this.#bucketOf(quota, perSecond);
        if (bucket.left < 1) return tooMany(quota.prefix, perSecond);
        taken.set(bucket, (taken.get(bucket) ?? 0) + 1);
      }
    }
    for (const [bucket, requests] of taken) bucket.left -= requests;
    return null;
  }

  #bucketOf(quota: HeldQuota, perSecond: number): Bucket {
    const nowMs = this.#clock.monotonicMs();
    const bucket = this.#buckets.get(quota) ?? { left: perSecond, atMs: nowMs };
    this.#buckets.set(quota, bucket);
    bucket.left = Math.min(perSecond, bucket.left + ((nowMs - bucket.atMs) * perSecond) / MS_PER_S);
    bucket.atMs = nowMs;
    return bucket;
  }
}

function tooMany(prefix: string, perSecond: number): KvraftError {
  const keys = prefix === '' ? 'all keys together' : `keys that begin with ${JSON.stringify(prefix)}`;
  const message = `the quota of ${keys} allows ${perSecond} requests a second at each server: try again a little later`;
  return new KvraftError('QUOTA_EXCEEDED', message, { retryable: true });
}
