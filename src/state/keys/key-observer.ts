import type { KeyRange } from '../../api/transaction.ts';

/**
 * Lets one server follow the reads and changes of keys, for the caches of its Redis clients. Its methods run in the middle of applying
 * an entry, so they must neither throw nor use the keys.
 */
export interface KeyObserver {
  /** Runs a Redis request that has a `tag`. Calls within `run` are caused by that request. */
  executing<T>(tag: string, run: () => T): T;
  /** A read-only Redis command has named a key in the database with this prefix. */
  read(prefix: string, name: string): void;
  /** A key was written or removed. Unlike for watches, a new TTL and a restore count too. */
  changed(key: string, hasExpired: boolean): void;
  /** Any keys in the range may have disappeared. */
  hidden(range: KeyRange): void;
  /** Treats the calls of `hidden` within `run` as one. No key is read meanwhile. */
  hiding<T>(run: () => T): T;
  /** A command of the log is complete. */
  applied(): void;
  /** A snapshot has replaced the state. */
  loaded(): void;
}

/** The Redis databases, whose counters and notifications follow the changes of the key space. */
export interface DatabaseObserver {
  /** False until `turnOn`. */
  readonly isOn: boolean;
  readonly observer: KeyObserver | null;
  /** Keys with the prefixes of this many databases are Redis keys. */
  readonly reservedDatabases: number;
  /** Starts counting, or starts again. `records` are the unflushed ones that are already stored under the Redis prefix. */
  turnOn(
    versions: { readonly version: number; readonly flushedThrough: number },
    records: Iterable<readonly [key: string, record: Uint8Array]>,
  ): void;
  /** Called when the change with this version hides all keys, or those of a range. */
  flushed(version: number, range?: KeyRange): void;
  /** Reports a key that no client has deleted. */
  removed(key: string, event: 'expired' | 'evicted'): void;
  /** Reports expired fields of a hash. `isEmptied` is true if the key has gone with them. */
  removedFields(key: string, count: number, isEmptied: boolean): void;
  /** Called before any record is written or removed, with its key's database if it has one. Returns true if that left pages to remove. */
  replaced(
    database: number | null,
    key: string,
    old: Uint8Array | undefined,
    record: Uint8Array | undefined,
  ): boolean;
}
