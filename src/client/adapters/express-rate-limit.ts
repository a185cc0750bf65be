import type { ClientRateLimitInfo, Options, Store } from 'express-rate-limit';
import type { Client } from '../index.ts';
import { count, countOf, type Count } from './count.ts';
import { keyOf, type Key } from './keys.ts';

export interface KvraftRateLimitOptions {
  /** The key prefix. Use a different one for each limiter. Default: `rate-limit:`. */
  readonly prefix?: string;
}

/**
 * A store for express-rate-limit: `rateLimit({ store: new KvraftRateLimitStore(client), … })`. All instances
 * of an application share the counters, which survive the failure of a kvraft server. The caller must close
 * the client.
 */
export class KvraftRateLimitStore implements Store {
  readonly localKeys = false;
  readonly prefix: string;
  readonly #client: Client;
  #windowMs = 60_000;

  constructor(client: Client, { prefix = 'rate-limit:' }: KvraftRateLimitOptions = {}) {
    this.#client = client;
    this.prefix = prefix;
  }

  init({ windowMs }: Options): void {
    this.#windowMs = windowMs;
  }

  async get(key: string): Promise<ClientRateLimitInfo | undefined> {
    const entry = await this.#client.get(this.#key(key));
    return entry === null ? undefined : infoOf(countOf(entry));
  }

  async increment(key: string): Promise<ClientRateLimitInfo> {
    return infoOf(await count(this.#client, this.#key(key), 1, this.#windowMs));
  }

  async decrement(key: string): Promise<void> {
    await this.#client.increment(this.#key(key), -1, { ttl: this.#windowMs });
  }

  async resetKey(key: string): Promise<void> {
    await this.#client.delete(this.#key(key));
  }

  async resetAll(): Promise<void> {
    await this.#client.deletePrefix(this.prefix);
  }

  #key(key: string): Key {
    return keyOf(this.#client, `${this.prefix}${key}`);
  }
}

const infoOf = ({ count, msLeft }: Count): ClientRateLimitInfo => ({
  totalHits: count,
  // oxlint-disable-next-line no-restricted-globals -- the library expects local wall-clock time
  resetTime: msLeft === null ? undefined : new Date(Date.now() + msLeft),
});
