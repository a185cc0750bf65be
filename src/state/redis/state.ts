/**
 * What the state machine keeps for Redis besides the keys. Nothing is kept, counted or hashed until the first Redis request or key
 * reaches the log, so a cluster that does not use the port pays almost nothing.
 */
import type { Flush } from '../../api/redis/flushes.ts';
import { bytesOf, textOf } from '../../base/byte-strings.ts';
import type { SavedState, StateKey, StateStorage } from '../../storage/store/store.ts';
import type { KeyRange } from '../../api/access-change.ts';
import { rangeOf } from '../../api/transaction.ts';
import { MetadataEntry } from '../format/metadata.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import { collectionId, contentBytes, recordVersion } from '../format/records.ts';
import type { DatabaseObserver, KeyObserver } from '../keys/key-observer.ts';
import type { StateHash } from '../format/state-hash.ts';
import { encodeNumber, encodeText, hashText, Reader } from '../../api/redis/encoding.ts';
import { PageStore, type PageOptions, type PageStorage } from '../pages/pages.ts';
import { StoredCursors } from './cursors/stored.ts';
import { ExpiryTotals } from './expiry-totals.ts';
import { Libraries } from './libraries.ts';
import { PubSub } from './pubsub.ts';
import {
  databaseNumbers,
  databaseOf,
  databasePrefix,
  DEFAULT_DATABASES,
  REDIS_PREFIX,
  type RequestOrigin,
} from '../../api/redis/request.ts';

/** The `#fixedCounters`, the versions of `#created`, optionally the `expiries`, and then any `#furtherCounters`. */
const HEADER_KEY: StateKey = `${namespaces.machine}redis`;

const BUCKETS = 4_096;
/** The pause between batches of discarded pages, in log time. */
const REMOVAL_INTERVAL_MS = 20;
/** How far a server's estimate must be from the replicated epoch to replace it. A follower's is off by the network delay. */
const EPOCH_TOLERANCE_MS = { leader: 20, follower: 1_000 } as const;

/** What this server has seen of the keys, for INFO. */
export interface KeyStatistics {
  hits: number;
  misses: number;
  expired: number;
  expiredFields: number;
  evicted: number;
}

/** The row of a script; see `lua/script-store.ts`. */
export interface StoredScript {
  readonly mode: string;
  readonly pool: string;
  readonly isUsed: boolean;
  /** Identifies the source. The SHA-1 cannot, because two texts can be made to share one. */
  readonly digest: string;
}

interface DatabaseCounters {
  keys: number;
  /** Records up to this version may still be stored, but are not among the `keys`. */
  flushedThrough: number;
  /** Including hidden ones. Counted only in further databases. */
  records: number;
}

export class RedisState implements DatabaseObserver {
  readonly #storage: StateStorage;
  readonly #hash: StateHash;
  readonly pages: PageStore;
  /** True once the state is maintained. */
  isOn = false;
  /** The wall-clock time at log time 0 according to the requests, or 0. It counts only until the first clock command. */
  #epochMs = 0;
  #removalDueMs = 0;
  readonly #reserved: MetadataEntry<number>;
  readonly flushes: MetadataEntry<readonly Flush[]>;
  /** The default databases, and the further ones that have records. Empty until `turnOn`. */
  readonly #databases = new Map<number, DatabaseCounters>();
  /** The version at which a key was last created, by the key's hash. WATCH needs it for a key that came and went. */
  #created = new Float64Array(0);
  #createdSum = 0;
  /** The collections that the request being committed has moved to other keys. */
  readonly movedIds = new Set<number>();
  /** Caches the decoded rows of stored scripts by their SHA-1. The pools of `lua/script-store.ts` limit their number. */
  readonly scripts = new Map<string, StoredScript>();
  readonly libraries: Libraries;
  readonly pubsub: PubSub;
  readonly cursors: StoredCursors;
  /** True if this server has an audit log, and needs to know the keys that each request used. */
  isAudited = false;
  /** Null unless a client of this server uses client-side caching. */
  observer: KeyObserver | null = null;
  readonly keyStatistics: KeyStatistics = { hits: 0, misses: 0, expired: 0, expiredFields: 0, evicted: 0 };
  expiries = new ExpiryTotals(null);

  constructor(storage: PageStorage, hash: StateHash, options?: PageOptions) {
    this.#storage = storage;
    this.#hash = hash;
    this.#reserved = new MetadataEntry(storage, hash, 'reservedDatabases');
    this.flushes = new MetadataEntry(storage, hash, 'redisFlushes');
    this.pages = new PageStore(storage, hash, options);
    this.libraries = new Libraries(storage, hash);
    this.pubsub = new PubSub(storage, hash);
    this.cursors = new StoredCursors(storage, hash);
  }

  /** Receives keyspace notifications; null while they are off. */
  get onEvent(): PubSub['notify'] | null {
    return this.pubsub.events === '' ? null : this.pubsub.notify;
  }

  turnOn(
    { version, flushedThrough }: { readonly version: number; readonly flushedThrough: number },
    records: Iterable<readonly [key: string, record: Uint8Array]>,
  ): void {
    this.isOn = true;
    this.#databases.clear();
    for (const index of databaseNumbers(DEFAULT_DATABASES))
      this.#databases.set(index, { keys: 0, flushedThrough, records: 0 });
    this.#created = new Float64Array(BUCKETS).fill(version);
    this.#createdSum = 0;
    this.expiries = new ExpiryTotals(null);
    for (const [key, record] of records) this.#count(this.databaseOf(key), key, undefined, record);
  }

  get epochMs(): number {
    return this.#epochMs;
  }

  /** The epoch for a request from this origin, before the first clock command. */
  epochFor({ epochMs, isLeader }: RequestOrigin): number {
    const toleranceMs = EPOCH_TOLERANCE_MS[isLeader ? 'leader' : 'follower'];
    return epochMs !== 0 && Math.abs(epochMs - this.#epochMs) > toleranceMs ? epochMs : this.#epochMs;
  }

  adoptEpoch(origin: RequestOrigin): number {
    return (this.#epochMs = this.epochFor(origin));
  }

  /** The highest number of databases that the cluster has ever had, and at least the default. Keys with their prefixes are Redis keys. */
  get reservedDatabases(): number {
    return this.#reserved.value ?? DEFAULT_DATABASES;
  }

  /** Only `DatabaseCount` raises this. */
  set reservedDatabases(count: number) {
    this.#reserved.value = count;
  }

  databaseOf(key: string): number | null {
    return databaseOf(key, this.reservedDatabases);
  }

  /** Null while the keys are not counted. */
  keyCount(database: number): number | null {
    return this.isOn ? (this.#databases.get(database)?.keys ?? 0) : null;
  }

  /** The first `count` databases in order, without the further ones that are empty. */
  databasesToVisit(count: number): number[] {
    const further = this.#further.flatMap(([index, { keys }]) => (index < count && keys > 0 ? index : []));
    return [...databaseNumbers(Math.min(count, DEFAULT_DATABASES)), ...further];
  }

  /** Adds up to `limit` of the `records`, which start at `expiries.uncountedFrom`, to the totals. */
  countExpiries(records: Iterable<readonly [key: string, record: Uint8Array]>, limit: number): void {
    this.expiries.uncountedFrom = null;
    let left = limit;
    for (const [key, record] of records) {
      if (left-- === 0) return void (this.expiries.uncountedFrom = key);
      const index = this.databaseOf(key);
      if (index !== null && recordVersion(record) > (this.#databases.get(index)?.flushedThrough ?? Infinity))
        this.expiries.count(index, key, record, 1);
    }
  }

  /** False if the key has certainly not been created after this version. */
  mayBeCreatedAfter(key: string, version: number): boolean {
    return (this.#created[hashText(key) % BUCKETS] as number) > version;
  }

  row(name: string): string | undefined {
    const bytes = this.#storage.get(namespaces.redis + name);
    return bytes && textOf(bytes);
  }

  setRow(name: string, text: string | undefined): void {
    this.scripts.clear();
    this.#hash.replaceEntry(
      this.#storage,
      namespaces.redis + name,
      text === undefined ? text : bytesOf(text),
    );
  }

  flushed(version: number, range: KeyRange = rangeOf('')): void {
    for (const [index, database] of this.#databases) {
      const { start, end } = rangeOf(databasePrefix(index));
      const isCovered = range.start <= start && (range.end === null || range.end >= (end as string));
      if (!isCovered) continue;
      Object.assign(database, { keys: 0, flushedThrough: version });
      this.expiries.clear(index);
    }
  }

  removed(key: string, event: 'expired' | 'evicted'): void {
    const database = this.databaseOf(key);
    if (database === null) return;
    this.keyStatistics[event]++;
    this.#notify(event === 'expired' ? 'x' : 'e', event, database, key);
  }

  removedFields(key: string, count: number, isEmptied: boolean): void {
    const database = this.databaseOf(key);
    if (database === null) return;
    this.keyStatistics.expiredFields += count;
    this.#notify('x', 'hexpired', database, key);
    if (isEmptied) this.#notify('g', 'del', database, key);
  }

  #notify(group: string, event: string, database: number, key: string): void {
    this.onEvent?.({ group, event, database, key: key.slice(databasePrefix(database).length) });
  }

  replaced(
    database: number | null,
    key: string,
    old: Uint8Array | undefined,
    record: Uint8Array | undefined,
  ): boolean {
    this.#count(database, key, old, record);
    const id = old === undefined ? 0 : collectionId(old);
    if (id === 0 || this.movedIds.has(id) || (record !== undefined && collectionId(record) === id))
      return false;
    this.pages.discard(id, contentBytes(old as Uint8Array));
    return this.pages.discardedCount > 0;
  }

  /** The log time of the next batch of discarded pages, or null. */
  get nextMs(): number | null {
    return this.pages.discardedCount === 0 ? null : this.#removalDueMs;
  }

  removeDiscarded(stampMs: number, batches = 1): void {
    if ((this.nextMs ?? Infinity) > stampMs) return;
    for (let batch = 0; batch < batches && this.pages.discardedCount > 0; batch++)
      this.pages.removeDiscarded();
    this.#removalDueMs = stampMs + REMOVAL_INTERVAL_MS;
  }

  /** The numbers that the state hash covers. */
  get counters(): readonly number[] {
    return this.isOn ? [...this.#fixedCounters, ...this.#furtherCounters] : [];
  }

  save(): void {
    if (!this.isOn) return;
    const numbers = [...this.#fixedCounters, ...this.#created].map(encodeNumber).join('');
    const expiries = this.expiries.uncountedFrom === null ? this.expiries.saved : '';
    const further = this.#furtherCounters.map(encodeNumber).join('');
    const rest = expiries === '' && further === '' ? '' : encodeText(expiries) + further;
    this.#storage.put(HEADER_KEY, bytesOf(numbers + rest));
  }

  load(): void {
    this.scripts.clear();
    this.#reserved.load();
    this.flushes.load();
    this.libraries.load();
    this.pubsub.load();
    this.cursors.load();
    this.pages.dropCache();
    const bytes = this.#storage.get(HEADER_KEY);
    const reader = bytes && new Reader(textOf(bytes));
    const next = (): number => reader?.number() ?? 0;
    this.isOn = reader !== undefined;
    this.#epochMs = next();
    this.#removalDueMs = next();
    this.pages.lastId = next();
    this.pages.discardedCount = next();
    this.#createdSum = next();
    this.#databases.clear();
    for (const index of databaseNumbers(this.isOn ? DEFAULT_DATABASES : 0))
      this.#databases.set(index, { keys: next(), flushedThrough: next(), records: 0 });
    this.#created = Float64Array.from({ length: this.isOn ? BUCKETS : 0 }, next);
    const expiries = reader?.isAtEnd === true ? '' : reader?.text();
    this.expiries = expiries === '' ? new ExpiryTotals(REDIS_PREFIX) : new ExpiryTotals(null, expiries);
    while (reader?.isAtEnd === false)
      this.#databases.set(next(), { keys: next(), flushedThrough: next(), records: next() });
  }

  /** The databases after the default ones that have records, in order. */
  get #further(): (readonly [index: number, counters: DatabaseCounters])[] {
    return [...this.#databases].filter(([index]) => index >= DEFAULT_DATABASES).sort(([a], [b]) => a - b);
  }

  get #fixedCounters(): number[] {
    const { lastId, discardedCount } = this.pages;
    const databases = [...this.#databases.values()]
      .slice(0, DEFAULT_DATABASES)
      .flatMap(({ keys, flushedThrough }) => [keys, flushedThrough]);
    return [this.#epochMs, this.#removalDueMs, lastId, discardedCount, this.#createdSum, ...databases];
  }

  get #furtherCounters(): number[] {
    return this.#further.flatMap(([index, { keys, flushedThrough, records }]) => [
      index,
      keys,
      flushedThrough,
      records,
    ]);
  }

  #count(
    index: number | null,
    key: string,
    old: Uint8Array | undefined,
    record: Uint8Array | undefined,
  ): void {
    if (index === null) return;
    let database = this.#databases.get(index);
    if (database === undefined)
      this.#databases.set(index, (database = { keys: 0, flushedThrough: 0, records: 0 }));
    if (index >= DEFAULT_DATABASES) {
      database.records += Number(record !== undefined) - Number(old !== undefined);
      if (database.records === 0) {
        this.#databases.delete(index);
        return this.expiries.clear(index);
      }
    }
    const wasCounted = old !== undefined && recordVersion(old) > database.flushedThrough;
    database.keys += Number(record !== undefined) - Number(wasCounted);
    if (wasCounted) this.expiries.count(index, key, old, -1);
    if (record !== undefined && recordVersion(record) > database.flushedThrough)
      this.expiries.count(index, key, record, 1);
    if (wasCounted || record === undefined) return;
    const bucket = hashText(key) % BUCKETS;
    this.#created[bucket] = Math.max(this.#created[bucket] as number, recordVersion(record));
    this.#createdSum = (Math.imul(this.#createdSum, 31) + bucket) >>> 0;
  }
}

export const redisRows = (state: SavedState): Iterable<[StateKey, Uint8Array]> =>
  state.range(prefixRange(namespaces.redis));
