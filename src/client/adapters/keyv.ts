import { EventEmitter } from 'node:events';
import type { Client } from '../index.ts';
import { invalid } from '../../common/errors.ts';
import { Items, textOf, type Item } from './items.ts';

export interface KeyvKvraftOptions {
  /** The key prefix, which keeps `clear` from deleting other keys. Default: `keyv:`. */
  readonly prefix?: string;
}

/** The options that Keyv expects a store to have. */
interface StoreOptions {
  readonly dialect: 'kvraft';
  readonly url: string;
}

/**
 * A store for Keyv 5 and 6: `new Keyv({ store: new KeyvKvraft(client) })`. The caller must close the client.
 * TTLs use the cluster's clock, so a key expires on all servers at once, regardless of this machine's clock.
 *
 * Keyv 6 clears a namespace key by key. A store with its own `prefix` and no namespace is cleared faster.
 */
export class KeyvKvraft extends EventEmitter {
  /** Keyv 5 creates `keyv.iterator` only if `url` mentions one of the stores that it knows. */
  readonly opts: StoreOptions = { dialect: 'kvraft', url: 'kvraft:iterable-like-etcd' };
  /**
   * Set by Keyv 5, which also prepends it and a colon to its keys. The property is only declared, because
   * Keyv 6 expects a store that has it to separate namespaces itself.
   */
  declare namespace?: string | undefined;
  readonly #items: Items;
  readonly #prefix: string;
  #isAskedByKeyv6 = false;

  constructor(client: Client, { prefix = 'keyv:' }: KeyvKvraftOptions = {}) {
    super();
    this.#items = new Items(client);
    this.#prefix = prefix;
  }

  async get<Value>(key: string): Promise<Value | undefined> {
    return valueOf(await this.#items.get(this.#key(key))) as Value | undefined;
  }

  async getMany<Value>(keys: string[]): Promise<(Value | undefined)[]> {
    const entries = await this.#readMany(keys);
    return entries.map(valueOf) as (Value | undefined)[];
  }

  async has(key: string): Promise<boolean> {
    return (await this.#items.get(this.#key(key))) !== null;
  }

  async hasMany(keys: string[]): Promise<boolean[]> {
    const entries = await this.#readMany(keys);
    return entries.map((entry) => entry !== null);
  }

  /** `ttl` is in milliseconds. A negative `ttl` deletes the key. */
  async set(key: string, value: unknown, ttl?: number): Promise<boolean> {
    await this.#items.write({ name: this.#key(key), value: serialized(value), ttl });
    return true;
  }

  /**
   * Atomic for up to 4,096 entries and 16 MiB. Larger calls are split into batches. If one fails, the earlier
   * batches stay written, and the error says how many entries they contained.
   */
  async setMany(entries: { key: string; value: unknown; ttl?: number }[]): Promise<void> {
    await this.#items.writeMany(
      entries.map(({ key, value, ttl }) => ({ name: this.#key(key), value: serialized(value), ttl })),
    );
    // Keyv 5 returns this result to its caller as `boolean[]`, although its store interface declares `void`.
    return entries.map(() => true) as unknown as void;
  }

  async delete(key: string): Promise<boolean> {
    return this.#items.write({ name: this.#key(key), value: null });
  }

  /** Returns whether any key existed or, for Keyv 6, an array with one result per key. Batched like `setMany`. */
  async deleteMany(keys: string[]): Promise<boolean> {
    const deleted = await this.#items.writeMany(keys.map((key) => ({ name: this.#key(key), value: null })));
    // Keyv 6 would apply a single result to every key, and Keyv 5 would treat any array as true.
    return this.#isAskedByKeyv6 ? (deleted as unknown as boolean) : deleted.includes(true);
  }

  /** Only Keyv 6 reads this property, so the getter serves to detect that version. No capabilities are declared. */
  get capabilities(): undefined {
    this.#isAskedByKeyv6 = true;
    return undefined;
  }

  /** Deletes all keys in the namespace. */
  async clear(): Promise<void> {
    await this.#items.clear(this.#namespacePrefix(this.namespace));
  }

  /** Yields the namespace's keys, without the store's prefix, and their values from one consistent snapshot. */
  async *iterator<Value>(namespace?: string): AsyncGenerator<[string, Value | undefined], void> {
    for await (const item of this.#items.range(this.#namespacePrefix(namespace)))
      yield [item.name.slice(this.#prefix.length), valueOf(item) as Value];
  }

  /** Does nothing, because the caller owns the client. */
  disconnect(): Promise<void> {
    return Promise.resolve();
  }

  #readMany(keys: readonly string[]): Promise<(Item | null)[]> {
    return this.#items.getMany(keys.map((key) => this.#key(key)));
  }

  #key(key: string): string {
    return `${this.#prefix}${key}`;
  }

  #namespacePrefix(namespace: string | undefined): string {
    return namespace ? `${this.#prefix}${namespace}:` : this.#prefix;
  }
}

/** Keyv serializes and parses values itself, so the store returns plain text. */
const valueOf = (item: Item | null): string | undefined => (item === null ? undefined : textOf(item.value));

function serialized(value: unknown): string {
  if (typeof value === 'string') return value;
  throw invalid('Keyv passed an unserialized value to the store: keep its `serialize` option enabled');
}
