/** Streams the Redis keys of a saved state as an RDB file, in steps that take a few milliseconds and little memory. */
import type { RedisKey } from '../../api/collections/commands.ts';
import { VERSION } from '../../api/redis/rdb/format.ts';
import type { MemoryAccount } from '../../common/memory-account.ts';
import type { HeldState } from '../../storage/store/store.ts';
import {
  collectionField,
  COLLECTION,
  collectionType,
  contentBytes,
  hasExpiringFields,
} from '../format/records.ts';
import {
  RdbEncoder,
  versionNeededBy,
  versionToWrite,
  type RdbFormat,
  type SavedValue,
} from '../redis/rdb-encoder.ts';
import { savedLibraries, savedLibraryChanges } from '../redis/libraries.ts';
import { factsOf } from './backup.ts';
import { HeldKeys } from './held-keys.ts';
import type { LiveRecord } from './live-records.ts';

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
  readonly #wallTimeMs: number;
  readonly #keys: HeldKeys;
  readonly #chunks: Iterator<Buffer, void>;
  #chargedBytes = 0;

  /**
   * TTLs count from the log time `stampMs`, which is the wall-clock time `nowMs` if the state has no clock. Throws `RESTORING` if the
   * state is a partly restored backup.
   */
  constructor(held: HeldState, stampMs: number, nowMs: number, options: DumpOptions, memory: MemoryAccount) {
    const { version, wallTimeMs = nowMs } = factsOf(held, stampMs);
    this.version = version + held.read(savedLibraryChanges);
    this.#held = held;
    this.#memory = memory;
    this.#wallTimeMs = wallTimeMs;
    this.#keys = new HeldKeys(held, stampMs, wallTimeMs - stampMs);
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
    const libraries = savedLibraries(this.#keys.values);
    totals.libraries = libraries.length;
    for (const { code } of libraries) totals.estimatedBytes += code.length + OVERHEAD_BYTES.key;
    if (libraries.length > 0) totals.neededRdbVersion = VERSION.functions;
    // The version is at the start of the file, so finding the oldest one that loses nothing takes a pass of its own.
    for (const live of omitsKeys ? [] : this.#keys.scan()) {
      if (live === null) yield NOTHING;
      else this.#count(live, format.readerVersion);
    }
    totals.rdbVersion = versionToWrite(totals.neededRdbVersion, format);
    const encoder = new RdbEncoder(totals.rdbVersion, this.#wallTimeMs, format.rdbListpacks);
    yield* encoder.addLibraries(libraries.splice(0));
    for (const live of omitsKeys ? [] : this.#keys.scan()) {
      if (live === null) yield NOTHING;
      else yield* encoder.add(this.#read(live));
    }
    yield encoder.end();
  }

  #count(live: LiveRecord & RedisKey, readerVersion: number | undefined): void {
    const { totals } = this;
    const { name, record } = live;
    const type = collectionType(record);
    const elements = type === undefined ? 0 : collectionField(record, COLLECTION.length);
    totals.keys++;
    totals.estimatedBytes +=
      name.length + contentBytes(record) + OVERHEAD_BYTES.key + elements * OVERHEAD_BYTES.element;
    const neededMax = hasExpiringFields(record)
      ? VERSION.fieldTtls
      : type === 'stream'
        ? VERSION.activeTimes
        : 0;
    if (totals.neededRdbVersion < neededMax)
      totals.neededRdbVersion = Math.max(
        totals.neededRdbVersion,
        versionNeededBy(this.#keys.read(live), readerVersion),
      );
  }

  #read(live: LiveRecord & RedisKey): SavedValue {
    const { record } = live;
    this.#charge(collectionType(record) === undefined ? contentBytes(record) : record.length);
    return this.#keys.read(live);
  }

  /** A string stays in memory until its last chunk. */
  #charge(bytes: number): void {
    this.#memory.charge(bytes - this.#chargedBytes);
    this.#chargedBytes = bytes;
  }
}
