import { RateLimiterMemcache, RateLimiterRes, type RateLimiterStoreAbstract } from 'rate-limiter-flexible';
import type { Client } from '../index.ts';
import { count, countOf, type Count } from './count.ts';
import { keyOf, type Key } from './keys.ts';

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
 * The count is a whole number, as in `RateLimiterMemory`, and `reward` never reduces it below 0.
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
    // RateLimiterMemory drops the fraction of each new count, which is the same as rounding the change down.
    const whole = Math.floor(points);
    if (!isSet) return count(this.#client, this.#key(key), whole, windowMs);
    const start = Math.max(0, whole);
    await this.#client.put(this.#key(key), String(start), windowMs === null ? {} : { ttl: windowMs });
    return { count: start, msLeft: windowMs };
  }

  async _get(key: string): Promise<Count | null> {
    const entry = await this.#client.get(this.#key(key));
    return entry === null ? null : countOf(entry);
  }

  async _delete(key: string): Promise<boolean> {
    return (await this.#client.delete(this.#key(key))).deleted;
  }

  _getRateLimiterRes(_key: string, changed: number, { count, msLeft }: Count): RateLimiterRes {
    const isFirst = changed > 0 && count === Math.floor(changed);
    return new RateLimiterRes(Math.max(0, this.points - count), msLeft ?? -1, count, isFirst);
  }

  /** Without a `keyPrefix`, the library passes a numeric key on as it is. */
  #key(key: string | number): Key {
    return keyOf(this.#client, String(key));
  }
}
