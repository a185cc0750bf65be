import { RateLimiterMemcache, RateLimiterRes, type RateLimiterStoreAbstract } from 'rate-limiter-flexible';
import type { Client } from '../client/index.ts';
import { count, countOf, type Count } from './count.ts';

/** The base class of the library's stores. The library exports only its type. */
const StoreLimiter = Object.getPrototypeOf(RateLimiterMemcache) as typeof RateLimiterStoreAbstract;
type StoreLimiter = RateLimiterStoreAbstract;

type StoreOptions = ConstructorParameters<typeof RateLimiterStoreAbstract>[0];

export interface RateLimiterKvraftOptions extends StoreOptions {
  /** The kvraft client, which the caller must close. */
  readonly storeClient: Client;
}

/**
 * A rate-limiter-flexible limiter that counts in the cluster:
 * `new RateLimiterKvraft({ storeClient: client, points: 5, duration: 1 })`.
 * `reward` never reduces the count below 0.
 */
export class RateLimiterKvraft extends StoreLimiter {
  readonly #client: Client;

  constructor(options: RateLimiterKvraftOptions) {
    super(options);
    this.#client = options.storeClient;
  }

  // The library calls the following methods.

  async _upsert(key: string, points: number, durationMs: number, isSet: boolean): Promise<Count> {
    const windowMs = durationMs > 0 ? durationMs : null;
    if (!isSet) return count(this.#client, key, points, windowMs);
    await this.#client.put(key, String(points), windowMs === null ? {} : { ttl: windowMs });
    return { count: points, msLeft: windowMs };
  }

  async _get(key: string): Promise<Count | null> {
    const entry = await this.#client.get(key);
    return entry === null ? null : countOf(entry);
  }

  async _delete(key: string): Promise<boolean> {
    return (await this.#client.delete(key)).deleted;
  }

  _getRateLimiterRes(_key: string, changed: number, { count, msLeft }: Count): RateLimiterRes {
    return new RateLimiterRes(Math.max(0, this.points - count), msLeft ?? -1, count, count === changed);
  }
}
