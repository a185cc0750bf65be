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
  /** A command of the log is complete. */
  applied(): void;
  /** A snapshot has replaced the state. */
  loaded(): void;
}
