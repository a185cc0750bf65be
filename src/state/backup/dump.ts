/** Streams the Redis keys of a saved state as an RDB file, in steps that take a few milliseconds and little memory. */
import { DEFAULT_DATABASES, redisKeyOf } from '../../api/collections/commands.ts';
import { VERSION } from '../../api/redis/rdb/format.ts';
import { REDIS_PREFIX } from '../../api/redis/request.ts';
import type { MemoryAccount } from '../../common/memory-account.ts';
import type { HeldState, SavedState } from '../../replication/store/store.ts';
import { savedOffsets } from '../cluster/clock.ts';
import { collectionField, COLLECTION, collectionType, contentBytes } from '../format/records.ts';
import { hasExpiringFields, isPagedString, rawValue } from '../format/records.ts';
import { StateHash } from '../format/state-hash.ts';
import { PageStore, type PageStorage } from '../pages/pages.ts';
import { joinPages } from '../pages/string-pages.ts';
import type { FieldClock } from '../redis/expiring-hash.ts';
import {
  RdbEncoder,
  versionNeededBy,
  versionToWrite,
  wallTimeAt,
  type RdbFormat,
  type SavedValue,
} from '../redis/rdb-encoder.ts';
import { savedLibraries, savedLibraryChanges } from '../redis/libraries.ts';
import { openCollection } from '../redis/saved-pages.ts';
import { withStandIns, withValues } from '../values/saved-values.ts';
import { decodeReserved, RESERVED_KEY } from './backup-block.ts';
import { StateBackup } from './backup.ts';
import { liveRecords, type LiveRecord } from './live-records.ts';

const STEP_RECORDS_MAX = 1_000;
/** The most that the lengths, the type and the expiry time of a key take in the file, and the length or score of an element. */
const OVERHEAD_BYTES = { key: 16, element: 8 } as const;

const NOTHING = Buffer.alloc(0);

export interface DumpOptions extends RdbFormat {
  /** If true, the file has only the function libraries. */
  readonly omitsKeys?: boolean;
}

export class StateDump {
  /** The version of the last change of a key in the state, plus the number of changes of its function libraries. */
  readonly version: number;
  /** These are complete once `next` has returned the first bytes. */
  readonly totals = {
    keys: 0,
    libraries: 0,
    estimatedBytes: 0,
    neededRdbVersion: VERSION.streams as number,
    rdbVersion: 0,
  };
  readonly #held: HeldState;
  readonly #memory: MemoryAccount;
  readonly #logTimeMs: number;
  readonly #wallTimeMs: number;
  readonly #clock: FieldClock;
  /** Reads a large record from its file only if its value is needed. */
  readonly #records: SavedState;
  readonly #values: SavedState;
  readonly #databases: number;
  readonly #pages: PageStore;
  readonly #chunks: Iterator<Buffer, void>;
  #chargedBytes = 0;

  /**
   * TTLs count from the log time `stampMs`, which is the wall-clock time `nowMs` if the state has no clock. Throws `RESTORING` if the
   * state is a partly restored backup.
   */
  constructor(held: HeldState, stampMs: number, nowMs: number, options: DumpOptions, memory: MemoryAccount) {
    const { version, wallTimeMs = nowMs } = new StateBackup(held, stampMs).facts;
    this.version = version + held.read(savedLibraryChanges);
    this.#held = held;
    this.#memory = memory;
    this.#logTimeMs = stampMs;
    this.#wallTimeMs = wallTimeMs;
    this.#clock = {
      epochMs: wallTimeMs - stampMs,
      offsets: held.read(savedOffsets),
      hiddenThroughMs: stampMs,
    };
    this.#records = held.read(withStandIns);
    this.#values = held.read(withValues);
    const reserved = held.read((state) => state.get(RESERVED_KEY));
    this.#databases = (reserved && decodeReserved(reserved)) ?? DEFAULT_DATABASES;
    // Reading a collection only looks up pages.
    this.#pages = new PageStore(this.#values as PageStorage, new StateHash());
    this.#chunks = this.#encode(options);
  }

  /** Returns the next chunk of the file, which can be empty, or null after the last. Throws `SNAPSHOT_EXPIRED`. */
  next(): Buffer | null {
    return this.#held.read(() => this.#chunks.next().value ?? null);
  }

  close(): void {
    this.#charge(0);
    this.#held.close();
  }

  *#encode({ omitsKeys = false, ...format }: DumpOptions): Generator<Buffer, void> {
    const { totals } = this;
    const libraries = savedLibraries(this.#values);
    totals.libraries = libraries.length;
    for (const { code } of libraries) totals.estimatedBytes += code.length + OVERHEAD_BYTES.key;
    if (libraries.length > 0) totals.neededRdbVersion = VERSION.functions;
    // The version is at the start of the file, so finding the oldest one that loses nothing takes a pass of its own.
    for (const live of omitsKeys ? [] : this.#scan()) {
      if (live === null) yield NOTHING;
      else this.#count(live);
    }
    totals.rdbVersion = versionToWrite(totals.neededRdbVersion, format);
    const encoder = new RdbEncoder(totals.rdbVersion, this.#wallTimeMs, format.rdbListpacks);
    yield* encoder.addLibraries(libraries.splice(0));
    for (const live of omitsKeys ? [] : this.#scan()) {
      const saved = live && this.#read(live);
      if (live === null) yield NOTHING;
      else if (saved !== null) yield* encoder.add(saved);
    }
    yield encoder.end();
  }

  /** Yields null where a step must end. */
  *#scan(): Generator<LiveRecord | null, void> {
    let count = 0;
    for (const live of liveRecords(this.#records, this.#logTimeMs, REDIS_PREFIX)) {
      if (typeof live !== 'number') yield live;
      if (++count % STEP_RECORDS_MAX === 0) yield null;
    }
  }

  #count({ key, record }: LiveRecord): void {
    const { totals } = this;
    const redisKey = redisKeyOf(key.slice(1), this.#databases);
    if (redisKey === null) return;
    const type = collectionType(record);
    const elements = type === undefined ? 0 : collectionField(record, COLLECTION.length);
    totals.keys++;
    totals.estimatedBytes +=
      redisKey.name.length + contentBytes(record) + OVERHEAD_BYTES.key + elements * OVERHEAD_BYTES.element;
    const neededMax = hasExpiringFields(record)
      ? VERSION.fieldTtls
      : type === 'stream'
        ? VERSION.activeTimes
        : 0;
    if (type !== undefined && totals.neededRdbVersion < neededMax) {
      const needed = versionNeededBy({
        value: openCollection(type, this.#pages, record),
        clock: this.#clock,
      });
      totals.neededRdbVersion = Math.max(totals.neededRdbVersion, needed);
    }
  }

  #read({ key, record, endMs }: LiveRecord): SavedValue | null {
    const redisKey = redisKeyOf(key.slice(1), this.#databases);
    if (redisKey === null) return null;
    const type = collectionType(record);
    this.#charge(type === undefined ? contentBytes(record) : record.length);
    return {
      database: redisKey.database,
      name: redisKey.name,
      expiresAtMs: endMs === Infinity ? null : wallTimeAt(endMs, this.#logTimeMs, this.#wallTimeMs),
      value: type === undefined ? this.#stringOf(record) : openCollection(type, this.#pages, record),
      clock: this.#clock,
    };
  }

  #stringOf(record: Uint8Array): Uint8Array {
    return isPagedString(record) ? joinPages(record, (key) => this.#values.get(key)) : rawValue(record);
  }

  /** A string stays in memory until its last chunk. */
  #charge(bytes: number): void {
    this.#memory.charge(bytes - this.#chargedBytes);
    this.#chargedBytes = bytes;
  }
}
