/** Reads the Redis keys of a held state. All methods must run inside its `read`. */
import { DEFAULT_DATABASES, redisKeyOf, type RedisKey } from '../../api/collections/commands.ts';
import { REDIS_PREFIX } from '../../api/redis/request.ts';
import type { HeldState, SavedState } from '../../storage/store/store.ts';
import { savedOffsets } from '../cluster/clock.ts';
import { keyOfRecord, collectionType, isPagedString, rawValue } from '../format/records.ts';
import { StateHash } from '../format/state-hash.ts';
import { PageStore, type PageStorage } from '../pages/pages.ts';
import { joinPages } from '../pages/string-pages.ts';
import type { FieldClock } from '../redis/expiring-hash.ts';
import { wallTimeAt, type SavedValue } from '../redis/rdb-encoder.ts';
import { openCollection } from '../redis/saved-pages.ts';
import { withStandIns, withValues } from '../values/saved-values.ts';
import { decodeReserved, RESERVED_KEY } from './backup-block.ts';
import { liveRecords, type LiveRecord } from './live-records.ts';

const STEP_RECORDS_MAX = 1_000;

export class HeldKeys {
  readonly values: SavedState;
  readonly #clock: FieldClock;
  /** Reads a large record from its file only if its value is needed. */
  readonly #records: SavedState;
  readonly #databases: number;
  readonly #pages: PageStore;

  /** Keys expire at the log time `stampMs`. `epochMs` is the wall-clock time at log time 0. */
  constructor(held: HeldState, stampMs: number, epochMs: number) {
    // As in `liveRecords`, an import does not delay the expiry.
    const [log, elapsedMs, wallMs] = held.read(savedOffsets);
    this.#clock = { epochMs, offsets: [log, elapsedMs, wallMs, wallMs], hiddenThroughMs: stampMs };
    this.#records = held.read(withStandIns);
    this.values = held.read(withValues);
    const reserved = held.read((state) => state.get(RESERVED_KEY));
    this.#databases = (reserved && decodeReserved(reserved)) ?? DEFAULT_DATABASES;
    // Reading a collection only looks up pages.
    this.#pages = new PageStore(this.values as PageStorage, new StateHash());
  }

  /** Yields null where a step must end. */
  *scan(): Generator<(LiveRecord & RedisKey) | null, void> {
    let count = 0;
    for (const live of liveRecords(this.#records, this.#clock.hiddenThroughMs, REDIS_PREFIX)) {
      if (++count % STEP_RECORDS_MAX === 0) yield null;
      if (typeof live === 'number') continue;
      const { key, record, endMs } = live;
      const redisKey = redisKeyOf(keyOfRecord(key), this.#databases);
      if (redisKey !== null) yield { key, record, endMs, database: redisKey.database, name: redisKey.name };
    }
  }

  read({ database, name, record, endMs }: LiveRecord & RedisKey): SavedValue {
    const type = collectionType(record);
    const clock = this.#clock;
    const expiresAtMs = endMs === Infinity ? null : wallTimeAt(endMs, 0, clock.epochMs);
    const value = type === undefined ? this.#stringOf(record) : openCollection(type, this.#pages, record);
    return { database, name, expiresAtMs, value, clock };
  }

  #stringOf(record: Uint8Array): Uint8Array {
    return isPagedString(record) ? joinPages(record, (key) => this.values.get(key)) : rawValue(record);
  }
}
