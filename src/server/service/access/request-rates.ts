import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { HeldQuota, QuotaView } from '../../../state/keys/quotas.ts';
import type { KeyRange } from '../../../api/access-change.ts';

const MS_PER_S = 1_000;

/**
 * A token bucket: the requests left at time `atMs`. A large batch can overdraw it, and later requests then wait longer.
 */
interface Bucket {
  left: number;
  atMs: number;
}

/** Enforces the request rates of quotas. Each server counts only the requests that it receives. */
export class RequestRates {
  /** Returns the current quotas. This is a function because a snapshot can replace the state. */
  readonly #quotas: () => QuotaView;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  /** A quota that is changed starts with a full bucket. */
  readonly #buckets = new WeakMap<HeldQuota, Bucket>();

  /** The quotas that each connection has exhausted through `charge`. */
  readonly #debts = new WeakMap<object, Set<HeldQuota>>();

  constructor(quotas: () => QuotaView, clock: Pick<Clock, 'monotonicMs'>) {
    this.#quotas = quotas;
    this.#clock = clock;
  }

  /** Counts one request for each key, and one for each list of ranges. If a quota is exhausted, counts nothing and returns the error. */
  refusal(targets: Iterable<string | readonly KeyRange[]>): KvraftError | null {
    const taken = new Map<Bucket, number>();
    let longest: { readonly prefix: string; readonly perSecond: number; readonly waitS: number } | null =
      null;
    for (const quota of this.#quotasOf(targets)) {
      const perSecond = quota.limits.requests;
      if (perSecond === undefined) continue;
      const bucket = this.#bucketOf(quota, perSecond);
      if (bucket.left < 1) {
        const waitS = waitSeconds(bucket.left, perSecond);
        if (longest === null || waitS > longest.waitS) longest = { prefix: quota.prefix, perSecond, waitS };
      }
      taken.set(bucket, (taken.get(bucket) ?? 0) + 1);
    }
    if (longest !== null) return new RateExceeded(longest.prefix, longest.perSecond, longest.waitS);
    for (const [bucket, requests] of taken) bucket.left -= requests;
    return null;
  }

  /** Like `refusal`, for a request of this connection that has already run. */
  charge(connection: object, targets: Iterable<string | readonly KeyRange[]>): void {
    for (const quota of this.#quotasOf(targets)) {
      const perSecond = quota.limits.requests;
      if (perSecond === undefined || --this.#bucketOf(quota, perSecond).left >= 1) continue;
      this.#debts.set(connection, (this.#debts.get(connection) ?? new Set<HeldQuota>()).add(quota));
    }
  }

  /** Returns an error while a quota that the connection has exhausted through `charge` admits no request. Counts nothing. */
  debtRefusal(connection: object): KvraftError | null {
    const debts = this.#debts.get(connection) ?? new Set<HeldQuota>();
    for (const quota of debts) {
      const perSecond = quota.limits.requests ?? 0;
      const { left } = this.#bucketOf(quota, perSecond);
      if (left < 1 && this.#quotas().matching(quota.prefix).includes(quota))
        return new RateExceeded(quota.prefix, perSecond, waitSeconds(left, perSecond));
      debts.delete(quota);
    }
    return null;
  }

  /** Yields a quota once for each target that counts against it. */
  *#quotasOf(targets: Iterable<string | readonly KeyRange[]>): Generator<HeldQuota, undefined> {
    const quotas = this.#quotas();
    for (const target of targets)
      yield* typeof target === 'string' ? quotas.matching(target) : overlapping(quotas, target);
    return undefined;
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

/** A rate of 0 never refills, so the client can only poll for a change of the quota. */
const waitSeconds = (left: number, perSecond: number): number =>
  perSecond === 0 ? 1 : Math.ceil((1 - left) / perSecond);

/** The quotas whose prefix has keys in one of the ranges. */
function overlapping(quotas: QuotaView, ranges: readonly KeyRange[]): Set<HeldQuota> {
  const found = new Set<HeldQuota>();
  for (const { start, end } of ranges) {
    if (end !== null && end <= start) continue;
    const within = [...quotas].filter(({ prefix }) => prefix > start && (end === null || prefix < end));
    for (const key of [start, ...within.map(({ prefix }) => prefix)])
      for (const quota of quotas.matching(key)) found.add(quota);
  }
  return found;
}

/** The refusal of a request that exceeds a rate quota. */
export class RateExceeded extends KvraftError {
  /** The whole seconds until every quota of the request admits one again. */
  readonly waitS: number;

  constructor(prefix: string, perSecond: number, waitS: number) {
    const keys = prefix === '' ? 'all keys' : `keys with the prefix ${JSON.stringify(prefix)}`;
    const when = waitS > 1 ? `in ${waitS} seconds` : 'shortly';
    const message = `the quota for ${keys} allows ${perSecond} requests per second on each server: try again ${when}`;
    super('QUOTA_EXCEEDED', message, { retryable: true });
    this.waitS = waitS;
  }
}
