/** Removes the expired fields of a hash that still has others. The key space removes a hash whose fields have all expired. */
import { Malformed } from '../../api/redis/encoding.ts';
import { supports } from '../../common/releases.ts';
import { decodeRecord, encodeRecord, fieldDeadlinesOf, withFieldTimes } from '../format/records.ts';
import type { KeySpace } from '../keys/key-space.ts';
import type { FieldRemover, TakeBudget } from '../keys/removal.ts';
import type { BatchCache } from './batch-cache.ts';
import { ExpiringHash } from './expiring-hash.ts';
import { openCollection } from './saved-pages.ts';
import type { RedisState } from './state.ts';

const NEVER = { shiftMs: 0, firstMs: Number.MAX_SAFE_INTEGER, lastMs: Number.MAX_SAFE_INTEGER };

export class FieldRemoval implements FieldRemover {
  /** True while the writes to the storage are those of a removal. */
  isRunning = false;
  readonly #keys: KeySpace;
  readonly #redis: RedisState;
  readonly #cache: BatchCache;
  readonly #release: () => number;

  constructor(keys: KeySpace, redis: RedisState, cache: BatchCache, release: () => number) {
    this.#keys = keys;
    this.#redis = redis;
    this.#cache = cache;
    this.#release = release;
  }

  remove(key: string, record: Uint8Array, take: TakeBudget): void {
    const keys = this.#keys;
    if (!take(record.length)) return;
    this.#cache.discard();
    this.isRunning = true;
    keys.beginTransaction(1);
    try {
      this.#rewrite(key, record, take);
    } catch (error) {
      if (!(error instanceof Malformed || error instanceof TypeError)) throw error;
      // A backup can hold any bytes in a collection. Commands report the damage, and expiry must not try again forever.
      keys.touch(key, record, withFieldTimes(record, NEVER));
    }
    this.isRunning = false;
    this.#cache.discard();
  }

  /** Whether a stored hash has fields that have expired by this log time. */
  isDue(record: Uint8Array, stampMs: number): boolean {
    const deadlines = fieldDeadlinesOf(record);
    return deadlines !== null && deadlines.firstMs <= stampMs + this.#keys.clock.offsets[deadlines.base];
  }

  #rewrite(key: string, record: Uint8Array, take: TakeBudget): void {
    const keys = this.#keys;
    const collection = openCollection('hash', this.#redis.pages, record);
    const clock = { epochMs: 0, offsets: keys.clock.offsets, hiddenThroughMs: keys.goneThroughMs };
    const count = this.#removeFrom(new ExpiringHash(collection, clock), take);
    if (collection.length === 0) throw new Malformed();
    const view = { ...decodeRecord(record, true), version: keys.version + 1, marks: 0 };
    keys.put(
      key,
      record,
      encodeRecord({ ...view, type: collection.storedType, value: collection.encode() }, record),
    );
    collection.writePages();
    this.#redis.removedFields(key, count, false);
  }

  /** Returns the number of removed fields. */
  #removeFrom(hash: ExpiringHash, take: TakeBudget): number {
    if (supports(this.#release(), 'cutFields') && hash.isAlmostExpired) {
      // This takes about as long as a whole batch.
      take(Infinity);
      return hash.cutExpired();
    }
    const { workingSet } = hash.collection.work;
    let takenBytes = 0;
    return hash.removeExpired((bytes) => {
      const pageBytes = workingSet.changedBytes - takenBytes;
      takenBytes += pageBytes;
      return take(bytes + pageBytes);
    });
  }
}
