import type { CollectionType } from '../api/collections/commands.ts';

/** A stored value. */
export interface StoredValue {
  /** The value's bytes. This is a copy that the caller can modify. */
  readonly value: Uint8Array;
  /** The 32-bit flags that memcached clients store with a value. 0 if not set. */
  readonly flags: number;
  /** The type of a Redis collection; absent for an ordinary value. The value of a collection only describes it. */
  readonly collection?: CollectionType;
  /** Decodes the value as UTF-8. */
  string(): string;
  /** The same as `string`, so that an entry in a template string is its value. */
  toString(): string;
  /** Parses the value as JSON. Throws a `SyntaxError` if it is invalid. The type `T` is not checked. */
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the type parameter is a more readable cast
  json<T = unknown>(): T;
}

/** A key and its metadata, without the value. `key` is decoded as UTF-8, and `keyBytes` has the raw bytes. */
export interface KeyEntry {
  readonly key: string;
  readonly keyBytes: Uint8Array;
  /** The version of the key's last change. Versions come from a store-wide counter and are never reused. */
  readonly version: number;
  /**
   * The remaining TTL in milliseconds (at least 1) at the time of the read, or `null` if the key does not
   * expire. For a key with a lease, this is the remaining time of the lease, which its holder keeps renewing.
   */
  readonly ttl: number | null;
  /**
   * In a read with `at`, `ttl` is `null`, and this is the time that an expiring value would have left now, or 1 if that has
   * passed. In a range, it counts from the first page.
   */
  readonly pastTtl?: number;
  /** The 32-bit flags that memcached clients store with a value. */
  readonly flags: number;
  /** The type of a Redis collection; absent for an ordinary value. The value of a collection only describes it. */
  readonly collection?: CollectionType;
}

/** A key with its value. */
export interface Entry extends KeyEntry, StoredValue {}
