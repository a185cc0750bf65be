/**
 * Changes the number of Redis databases, so that no key changes its meaning or disappears from view. See
 * docs/adr/0078-number-of-databases.md.
 */
import { databasePrefixes } from '../../api/redis/request.ts';
import type { Settings } from '../cluster/settings.ts';
import type { KeySpace } from '../keys/key-space.ts';
import type { LiveImport } from './live-import.ts';
import type { RedisState } from './state.ts';

interface CountParts {
  readonly keys: KeySpace;
  readonly redis: RedisState;
  readonly settings: Settings;
  readonly liveImport: LiveImport;
}

export class DatabaseCount {
  readonly #parts: CountParts;

  constructor(parts: CountParts) {
    this.#parts = parts;
  }

  /** Call this before `redisDatabases` changes. Returns false if it must not, because a database that it removes or adds is in use. */
  prepare(count: number): boolean {
    const current = this.#parts.settings.values.redisDatabases;
    this.#parts.keys.turnOnRedis();
    return count < current ? this.#neededOf(current) <= count : this.reserve(count);
  }

  /** Reserves the prefixes of the first `count` databases. Returns false if a new one has a record, even a hidden one. */
  reserve(count: number): boolean {
    const { keys, redis } = this.#parts;
    if (count <= redis.reservedDatabases) return true;
    if (this.#hasRecords(databasePrefixes(count).slice(redis.reservedDatabases))) return false;
    keys.turnOnRedis();
    redis.reservedDatabases = count;
    return true;
  }

  /** Corrects `redisDatabases` after a restore: the cluster's own value must not hide restored keys, and that of a backup is untrusted. */
  afterRestore(): void {
    const { redis, settings } = this.#parts;
    const current = settings.values.redisDatabases;
    const count = Math.min(
      redis.reservedDatabases,
      Math.max(current, this.#neededOf(redis.reservedDatabases)),
    );
    if (count !== current) settings.change({ redisDatabases: count });
  }

  /** Each lookup skips the prefixes up to the next record. */
  #hasRecords(prefixes: readonly string[]): boolean {
    let next = '';
    for (const prefix of prefixes.toSorted()) {
      if (next < prefix) {
        const [first] = this.#parts.keys.storedIn({ start: prefix, end: null });
        if (first === undefined) return false;
        [next] = first;
      }
      if (next.startsWith(prefix)) return true;
    }
    return false;
  }

  /** The lowest count that includes those of the first `count` databases that have keys or are being imported. */
  #neededOf(count: number): number {
    const { redis, liveImport } = this.#parts;
    const filled = redis.databasesToVisit(count).filter((database) => (redis.keyCount(database) ?? 0) > 0);
    return 1 + Math.max(filled.at(-1) ?? 0, liveImport.databases.at(-1) ?? 0);
  }
}
