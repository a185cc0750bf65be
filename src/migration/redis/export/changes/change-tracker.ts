/** Collects the Redis keys that a state machine changes, whatever the cause, with the old versions of their records and pages. */
import { REDIS_PREFIX } from '../../../../api/redis/request.ts';
import type { KeyRange } from '../../../../api/transaction.ts';
import { redisKeyOf, type Commands, type RedisKey } from '../../../../api/collections/commands.ts';
import type { StateKey } from '../../../../storage/store/store.ts';
import type { ChangeFeed } from '../../../../state/machine/change-feed.ts';
import {
  collectionId,
  collectionType,
  decodeRecord,
  fieldTimesOf,
  recordLease,
  recordTimeBase,
  storedExpiryMs,
  timeBase,
} from '../../../../state/format/records.ts';
import type { KvStateMachine } from '../../../../state/machine/machine.ts';
import { prefixRange } from '../../../../state/format/namespaces.ts';
import type { Catalog } from '../../../../state/redis/libraries.ts';
import { wholeOf } from '../../../../state/format/stand-in.ts';

/** The size above which changes cannot be one transaction. By default, Redis closes a connection that has queued 1 GB. */
export const TRANSACTION_BYTES_MAX = 256 * 1024 * 1024;
/** A batch takes no further log entry once it has this size. */
const BATCH = { keys: 2_000, bytes: 16 * 1024 * 1024 } as const;
/** The approximate memory of an entry in a map. */
const ENTRY_BYTES = 64;
/** The number of records that each batch examines after the cluster's clock has moved. */
const RETIMED_PER_BATCH = 5_000;

const REDIS_KEYS: KeyRange = prefixRange(REDIS_PREFIX);

export const canExpire = (record: Uint8Array): boolean => storedExpiryMs(record) + recordLease(record) > 0;

/** The wall-clock time at which the TTL or the lease of a record ends, or null. */
export function expiryOf(machine: KvStateMachine, record: Uint8Array): number | null {
  if (!canExpire(record)) return null;
  const atMs = machine.endsAtMs(decodeRecord(record, true)) + (machine.epochMs ?? 0);
  return Math.min(Math.round(atMs), Number.MAX_SAFE_INTEGER);
}

/** The old record of a key that is worth patching. Other keys are small, or kvraft writes them as a whole too. */
export interface Base extends RedisKey {
  readonly record: Uint8Array;
}

export class ChangeTracker {
  readonly machine: KvStateMachine;
  readonly feed: ChangeFeed;
  /** The changed keys of the store. */
  readonly keys = new Map<string, Base | null>();
  /** The old contents of the written pages; undefined for a new page. */
  readonly pages = new Map<StateKey, Uint8Array | undefined>();
  /** Whether a client caused one of the changes, as opposed to expiry or the removal of hidden records. */
  hasWrites = false;
  readonly #isExported: (key: RedisKey) => boolean;
  #bytes = 0;
  /** The function libraries before the batch. */
  #catalog: Catalog;
  /** The keys from this one on still have expiry times from before the clock moved. */
  #retimeFrom: string | null = null;

  constructor(machine: KvStateMachine, isExported: (key: RedisKey) => boolean) {
    this.machine = machine;
    this.#isExported = isExported;
    this.#catalog = machine.redis.libraries.catalog;
    this.feed = machine.openChangeFeed(REDIS_PREFIX, {
      beforeRecordWrite: (key, record) => this.#beforeRecordWrite(key, record),
      beforePageWrite: (key, page) => this.#beforePageWrite(key, page),
    });
  }

  get isFull(): boolean {
    return this.keys.size >= BATCH.keys || this.#bytes >= BATCH.bytes;
  }

  /** If true, the collected changes are incomplete. */
  get hasOverflowed(): boolean {
    return this.#bytes > TRANSACTION_BYTES_MAX;
  }

  /** Whether later batches will have changes even without further log entries. */
  get hasBacklog(): boolean {
    return this.#retimeFrom !== null;
  }

  /** Changed libraries are deleted first, because a function may have moved between them. */
  get libraryCommands(): Commands {
    const { catalog } = this.machine.redis.libraries;
    return [
      ...this.#catalog.notIn(catalog).map(({ name }) => ['FUNCTION', 'DELETE', name]),
      ...catalog.notIn(this.#catalog).map(({ code }) => ['FUNCTION', 'LOAD', 'REPLACE', code]),
    ];
  }

  /** Completes a batch with the keys that have changed without a write to their records. Call this between log entries. */
  finish(): void {
    const { deletedRanges, leasedKeys, hasClockMoved } = this.feed.takeIndirectChanges();
    for (const range of deletedRanges) this.#addRange(range);
    for (const key of leasedKeys) if (this.#add(key)) this.hasWrites = true;
    if (this.libraryCommands.length > 0) this.hasWrites = true;
    if (hasClockMoved) this.#retimeFrom = REDIS_PREFIX;
    this.#retime();
  }

  /** Starts the next batch. */
  clear(): void {
    this.keys.clear();
    this.pages.clear();
    this.#catalog = this.machine.redis.libraries.catalog;
    this.#bytes = 0;
    this.hasWrites = false;
  }

  #beforeRecordWrite(key: string, record: Uint8Array | null): void {
    if (this.#add(key, record?.length) && !this.feed.isRemovingFields)
      this.hasWrites ||= record !== null || this.machine.records.visible(key) !== undefined;
  }

  #beforePageWrite(key: StateKey, page: Uint8Array | null): void {
    if (this.pages.has(key) || this.hasOverflowed) return;
    const old = this.feed.page(key);
    this.pages.set(key, old && Buffer.from(old));
    this.#bytes += ENTRY_BYTES + Math.max(old?.length ?? 0, page?.length ?? 0);
  }

  /** Returns false if the key is not exported. */
  #add(key: string, bytes = 0): boolean {
    if (this.keys.has(key)) return true;
    const redisKey = redisKeyOf(key);
    if (redisKey === null || !this.#isExported(redisKey)) return false;
    if (this.hasOverflowed) return true;
    const old = this.machine.records.stored(key);
    const isBase = old !== undefined && (collectionId(old) !== 0 || collectionType(old) === 'stream');
    this.keys.set(key, isBase ? { ...redisKey, record: Buffer.from(wholeOf(old)) } : null);
    this.#bytes += ENTRY_BYTES + key.length + bytes + (isBase ? old.length : 0);
    return true;
  }

  #addRange(range: KeyRange): void {
    for (const [key] of this.machine.records.storedIn(range)) {
      if (this.#add(key)) this.hasWrites = true;
      if (this.hasOverflowed) return;
    }
  }

  /** A move of the cluster's clock changes the wall-clock time at which relative TTLs and leases end. */
  #retime(): void {
    if (this.#retimeFrom === null) return;
    let left = RETIMED_PER_BATCH;
    for (const [key, record] of this.machine.records.storedIn({ ...REDIS_KEYS, start: this.#retimeFrom })) {
      this.#retimeFrom = key;
      if (left-- === 0 || this.#bytes >= 2 * BATCH.bytes) return;
      const isAbsolute = recordTimeBase(record) >= timeBase.wall && recordLease(record) === 0;
      if (canExpire(record) && !isAbsolute) this.#add(key, record.length);
      // No page of the hash shows this change, so it cannot be patched.
      if (fieldTimesOf(record)?.base === timeBase.elapsed && this.#add(key, record.length))
        this.keys.set(key, null);
    }
    this.#retimeFrom = null;
  }
}
