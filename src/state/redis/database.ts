/**
 * The keys as the commands of one Redis request see them: decoded once, checked against the user's permissions, and written back
 * through the transaction when the request ends. Commands name keys without their database's prefix.
 */
import { encodeUtf8 } from '../../base/byte-strings.ts';
import { createPrng, type Prng } from '../../base/prng.ts';
import { supports } from '../../common/releases.ts';
import type { KeyNeed } from '../access/key-patterns.ts';
import { commandDenial, type Permissions } from '../access/permissions.ts';
import { keyBytesCeilingAt } from '../format/key-sizes.ts';
import {
  collectionType,
  isPagedString,
  rawText,
  recordExpiresAtMs,
  recordFlags,
  recordLease,
} from '../format/records.ts';
import { recordTimeBase, timeBase, type CollectionType, type TimeOffsets } from '../format/records.ts';
import type { ShownQuota } from '../../api/access-change.ts';
import type { EvictionPolicy } from '../../api/eviction-policies.ts';
import { isInRange, rangeOf, type KeyRange } from '../../api/transaction.ts';
import type { ExceededLimit } from '../../api/replies.ts';
import { fail } from './arguments.ts';
import { Collection, type RemovedPages } from './collection.ts';
import {
  NULL_ARRAY,
  OVER_MAXMEMORY,
  RedisError,
  type Reply,
  type RespVersion,
} from '../../api/redis/reply.ts';
import { databasePrefix, REDIS_PREFIX, type Blocked, type KeyAccess } from '../../api/redis/request.ts';
import type { OnHidden } from '../keys/key-space.ts';
import { StandIn } from '../format/stand-in.ts';
import type { RequestCursors } from './cursors/request.ts';
import type { FieldClock } from './expiring-hash.ts';
import { KnownSlots } from './known-slots.ts';
import type { Catalog } from './libraries.ts';
import { RequestQuotaRule } from './quota-rules.ts';
import { CONVERTED_COPIES, MEMORY } from './request-memory.ts';
import type { RedisState } from './state.ts';
import { COST, costOfBytes, costOfSorting, OVERHEAD_BYTES, type Work } from './work.ts';
import { PagedString, viewOfRecord, WHOLE_STRING_BYTES_MAX, type StringView } from './paged-string.ts';

export type KeyType = CollectionType | 'string';

export type Value = string | PagedString | Collection;

/** A key with the changes of the request so far. */
export interface Slot {
  /** The key in the store. */
  readonly key: string;
  /** The last request that has used the key. */
  usedBy: Database | null;
  /** The record before the request. A large value is read only when it is decoded (`StandIn`). */
  record: Uint8Array | undefined;
  /** Null if the key does not exist. */
  type: KeyType | null;
  /** Undefined until the record is decoded. */
  value: Value | undefined;
  /** The collection as an earlier request has decoded it, until this request uses it. */
  cached: Collection | undefined;
  /** In log time; 0 for never. */
  expiresAtMs: number;
  /** True if the expiry was given as a wall-clock time, and so follows the wall clock when that is set. */
  isAbsolute: boolean;
  /** Set through other protocols, and kept until the key is overwritten. */
  flags: number;
  lease: number;
  isChanged: boolean;
}

/** What other protocols have attached to a key. */
export type Attachments = Readonly<Pick<Slot, 'flags' | 'lease'>>;

/** What a request runs on. */
export interface Context extends FieldClock {
  readonly state: RedisState;
  readonly work: Work;
  /** False to compile scripts even if they are cached. */
  readonly usesScriptCache?: boolean;
  /** The cluster version. */
  readonly release: number;
  /** The log time of the request. */
  readonly stampMs: number;
  readonly valueBytesMax: number;
  /** Null if everything is allowed. */
  readonly permissions: Permissions | null;
  readonly user: string;
  /** The same on all replicas for a request in the log. */
  readonly seed: number;
  /** The record of a key that has not expired. */
  record(key: string): Uint8Array | undefined;
  /** The keys in a range that have not expired, in order. See `KeySpace.visibleIn`. */
  scan(range: KeyRange, onHidden: OnHidden): Iterable<readonly [key: string, record: Uint8Array]>;
  /** Present if `record` returns the records of an earlier version. */
  readonly removedPage?: RemovedPages | undefined;
  /** True for a read that only this server runs. */
  readonly isLocal?: boolean;
  /** Returns false if an import or an alarm refuses all changes of the selected database. Absent if the request only reads. */
  readonly allowsWrites?: (db: Database) => boolean;
  /** True if a scan of the range may have to skip the records of a large deletion. */
  mayHaveDeletedIn(range: KeyRange): boolean;
  /** The quota on all Redis keys, as it was before the request. */
  redisQuota(): ShownQuota | null;
  /** See `Quotas.evictionOf`. */
  evictionOf(prefix: string): EvictionPolicy | undefined;
  /** The keys of a lease that has `SHARED_OWNER`; none for any other lease. */
  sharedKeysOf(lease: number): Iterable<string>;
}

export const wrongType = (): RedisError =>
  new RedisError('WRONGTYPE Operation against a key holding the wrong kind of value');

/** A larger database is flushed with a range tombstone. */
export const FLUSHED_SINGLY_MAX = 1_000;
const NONE_FLUSHED: ReadonlySet<string> = new Set();

/** A resumable local scan stops after this many hidden records, and any resumable scan after as many keys that no pattern matches. They take a few milliseconds. */
const HIDDEN_PER_SCAN_MAX = 4_096;

/** The value of a larger record stays in its value file until it is decoded. */
const READ_BYTES_MAX = 1_024;

const ACCESSES_UNSEARCHED_MAX = 1_024;

/** The share of the working set that unchanged strings can take. */
const STRINGS_SHARE = 1 / 4;

export class Database {
  readonly context: Context;
  readonly work: Work;
  /** The selected database. */
  index: number;
  resp: RespVersion;
  /** The name of the command that runs, or empty before the first. */
  command = '';
  /** The keys that the request has used, in the order of first use. */
  readonly slots: Slot[] = [];
  /** Changes to the rows of `RedisState`, where undefined removes one. */
  changedRows: Map<string, string | undefined> | null = null;
  /** The function libraries, if the request has changed them. */
  changedCatalog: Catalog | null = null;
  /** What the scripts of a local read need from the log (`KeepCommand`). */
  scripts: (readonly [string, string, ...string[]])[] | null = null;
  /** Null until the request uses SCAN. */
  cursors: RequestCursors | null = null;
  /** Runs once the request's writes are committed, with the store's version before them. */
  readonly afterCommit: ((versionBefore: number) => void)[] = [];
  /** Set by a blocking command that found nothing. It is ignored in MULTI blocks and scripts. */
  blocked: Blocked | null = null;
  /** Every permission check, for the audit log; null on a server without one. */
  readonly accesses: KeyAccess[] | null;
  readonly quota = new RequestQuotaRule();
  /** The limit that a command has exceeded, even if a script has caught the error. */
  exceeded: ExceededLimit | undefined = undefined;
  /** True while a script runs. */
  isInScript = false;
  /** True while a script runs that is not allowed to write. */
  isInReadOnlyScript = false;
  /** True for the writes of a live import, whose keys stay until the source deletes them. */
  isImport = false;
  readonly #known: KnownSlots<Slot>;
  #flushed: Set<string> | null = null;
  #prng: Prng | undefined;
  /**
   * The sizes of the databases that the request has asked for, and the keys that it may have created. Both are kept up to date from their
   * first use, so that a loop of DBSIZE or SCAN does not examine all slots each time.
   */
  #sizes: Map<number, number> | null = null;
  #created: Set<Slot> | null = null;
  /** For each prefix that has been scanned, the highest key that has earned work. */
  #scannedThrough: Map<string, string> | null = null;
  /** The views of large strings. Each earns work for its string once. */
  #views: Map<Slot, StringView> | null = null;
  /** The size of the stored strings that the request has read, and the slots of those that it has not kept. */
  #stringBytes = 0;
  #dropped: Set<Slot> | null = null;
  #accessed: Record<'read' | 'write', Set<string>> | null = null;

  constructor(context: Context, index: number, resp: RespVersion, known = new KnownSlots<Slot>()) {
    this.#known = known;
    this.context = context;
    this.work = context.work;
    this.index = index;
    this.resp = resp;
    this.accesses = context.state.isAudited ? [] : null;
  }

  get prefix(): string {
    return databasePrefix(this.index);
  }

  /** The number of databases. */
  get databases(): number {
    return this.work.settings.redisDatabases;
  }

  /** Whether the commands of Redis 7.2 accept the options that later versions have added. */
  get hasNewerOptions(): boolean {
    return supports(this.context.release, 'newerCommands');
  }

  /** The prefixes of the large databases that have been flushed. Their stored keys no longer count. */
  get flushed(): ReadonlySet<string> {
    return this.#flushed ?? NONE_FLUSHED;
  }

  /** The wall-clock time, which stands still during a request. */
  get nowMs(): number {
    return this.context.stampMs + this.context.epochMs;
  }

  get random(): Prng {
    return (this.#prng ??= createPrng(this.context.seed));
  }

  /** Runs `action` with another database selected. */
  within<T>(index: number, action: () => T): T {
    const own = this.index;
    this.index = index;
    try {
      return action();
    } finally {
      this.index = own;
    }
  }

  /** Throws unless the key is within the size limit and the user has the permission. */
  require(right: 'read' | 'write', key: string, need?: KeyNeed): void {
    const bytesMax = keyBytesCeilingAt(this.context.release) - this.prefix.length;
    if (key.length > bytesMax)
      this.refuse('keyBytesMax', `a key of ${key.length} bytes exceeds the limit of ${bytesMax}`);
    const { permissions } = this.context;
    const isAllowed =
      permissions?.usesAllKeys !== false || permissions.mayUse(right, this.prefix + key, need);
    if (this.accesses !== null && !(isAllowed && this.#isRepeatedAccess(right, key)))
      this.accesses.push({ right, key: this.prefix + key, isPrefix: false, isAllowed });
    if (!isAllowed) throw this.denial(`the '${key}' key`);
  }

  /** Throws unless the user has the permission on the whole database, or a rule allows the command. */
  requireAll(right: 'read' | 'write'): void {
    const { permissions } = this.context;
    const { start, end } = rangeOf(this.prefix);
    const isAllowed = permissions?.mayRange(right, start, end) !== false || this.isGranted;
    this.accesses?.push({ right, key: start, isPrefix: true, isAllowed });
    if (!isAllowed) throw this.denial(`all keys of database ${this.index}`);
  }

  /** Whether an ACL rule allows the command that runs. */
  get isGranted(): boolean {
    return this.command !== '' && this.context.permissions?.grants(this.command) === true;
  }

  /** The error for a command that a role denies. */
  deniedCommand(name: string, right: 'read' | 'write'): RedisError {
    this.accesses?.push({ right, key: this.prefix, isPrefix: true, isAllowed: false, deniedCommand: name });
    return new RedisError(`NOPERM ${commandDenial(encodeUtf8(this.context.user), name)}`);
  }

  /** Whether a command that only needs to read the key can also update it. */
  canWrite(key: string): boolean {
    const { allowsWrites, permissions } = this.context;
    return (
      allowsWrites?.(this) === true &&
      !this.isInReadOnlyScript &&
      permissions?.mayUse('write', this.prefix + key) !== false
    );
  }

  /** Fails the command because of a limit. */
  refuse(limit: ExceededLimit, message: string): never {
    this.exceeded = limit;
    fail(message);
  }

  /** The error for a missing permission. Unlike all other text here, the user's name is Unicode. */
  denial(target: string): RedisError {
    const user = encodeUtf8(this.context.user);
    return new RedisError(`NOPERM User ${user} has no permissions to access ${target}`);
  }

  typeOf(key: string): KeyType | null {
    return this.#slot(key).type;
  }

  /** Counts a hit or a miss for INFO, if the request has looked up the key. A command that `hasChanged` it counts its stored record. */
  countLookup(key: string, hasChanged: boolean): void {
    const slot = this.#known.get(this.index, key);
    if (slot?.usedBy !== this) return;
    const { keyStatistics } = this.context.state;
    if (hasChanged ? slot.record === undefined : slot.type === null) keyStatistics.misses++;
    else keyStatistics.hits++;
  }

  /** Counts fields that the request has deleted or replaced because of their expiry times, for INFO. */
  countExpiredFields(count: number): void {
    this.afterCommit.push(() => (this.context.state.keyStatistics.expiredFields += count));
  }

  /** The key's value of any type. */
  value(key: string): Value | undefined {
    return this.#decoded(this.#slot(key));
  }

  string(key: string): string | undefined {
    const slot = this.#slot(key);
    const isUnread = slot.value === undefined;
    const text =
      this.#dropped?.has(slot) === true ? this.work.rereading(() => this.#text(slot)) : this.#text(slot);
    if (isUnread && text !== undefined) this.#keepOrDrop(slot, text.length);
    return text;
  }

  /** Like `string`, for a command that uses only a part. A missing key gives the empty string. */
  stringView(key: string): StringView {
    const slot = this.#slot(key);
    const { type, value, record } = slot;
    const isUnread = type === 'string' && value === undefined && record !== undefined;
    if (!isUnread || !this.isPaged(record.length))
      return (this.#typed(slot, 'string') as string | PagedString | undefined) ?? '';
    const view = this.#views?.get(slot) ?? viewOfRecord(record, this.work);
    (this.#views ??= new Map()).set(slot, view);
    return view;
  }

  /** Whether a string of this size is read and changed in parts. */
  isPaged(bytes: number): boolean {
    return bytes > WHOLE_STRING_BYTES_MAX && supports(this.context.release, 'pagedStrings');
  }

  /** A missing key gives an empty collection. It becomes the key's value once it has elements and `changed` is called. */
  collection(key: string, type: CollectionType): Collection {
    const slot = this.#slot(key);
    const existing = this.#typed(slot, type) as Collection | undefined;
    if (existing !== undefined) return existing;
    this.#discardValue(slot);
    return (slot.value = this.newCollection(type));
  }

  newCollection(type: CollectionType): Collection {
    this.work.memory.keep(MEMORY.collection);
    return new Collection(type, this.context.state.pages, this.work);
  }

  /** Records a change to the key's collection, and its event. Deletes the key if that leaves it empty, unless it is a stream. */
  changed(key: string, event: string): void {
    const slot = this.#slot(key);
    const { type, length } = slot.value as Collection;
    this.#write(key, slot, type);
    this.notify(EVENT_GROUPS[type], event, key);
    if (length === 0 && type !== 'stream') this.delete(key, 'del');
  }

  /** Records a change to the key's collection that has no event. */
  touch(key: string): void {
    this.#slot(key).isChanged = true;
  }

  /** Replaces the key's value. With `isUpdate`, an existing key keeps its expiry. */
  set(key: string, value: Value, isUpdate = false): void {
    if (typeof value === 'string') this.checkSize(value.length);
    const slot = this.#slot(key);
    if (typeof value === 'string')
      this.work.hold(
        value.length - (typeof slot.value === 'string' && slot.isChanged ? slot.value.length : 0),
      );
    if (!isUpdate) slot.expiresAtMs = slot.flags = slot.lease = 0;
    slot.value = value;
    this.#write(key, slot, value instanceof Collection ? value.type : 'string');
  }

  /** Replaces the key with a computed collection, or deletes it if that is empty. Returns the number of elements. */
  store(key: string, collection: Collection, event: string): number {
    if (collection.length === 0) this.delete(key, 'del');
    else {
      this.set(key, collection);
      this.notify(EVENT_GROUPS[collection.type], event, key);
    }
    return collection.length;
  }

  /** Returns false if the key does not exist. */
  delete(key: string, event: string | null): boolean {
    const slot = this.#slot(key);
    if (slot.type === null) return false;
    this.#resize(-1);
    slot.type = null;
    this.#discardValue(slot);
    slot.cached = undefined;
    slot.expiresAtMs = slot.flags = slot.lease = 0;
    slot.isChanged = true;
    if (event !== null) this.notify('g', event, key);
    return true;
  }

  /** Deletes all keys of the selected database, and returns their number. With more than `singlyMax`, it uses a range tombstone. */
  flush(singlyMax = FLUSHED_SINGLY_MAX): number {
    const { prefix, size } = this;
    this.context.state.observer?.hidden(rangeOf(prefix));
    const keys: string[] = [];
    if (size > singlyMax || (size > 0 && this.context.mayHaveDeletedIn(rangeOf(prefix)))) {
      (this.#flushed ??= new Set()).add(prefix);
      for (const { key } of this.slots) if (key.startsWith(prefix)) keys.push(key.slice(prefix.length));
    } else this.scan('', '', (key) => keys.push(key) > 0);
    for (const key of keys) this.delete(key, null);
    this.#sizes?.delete(this.index);
    return size;
  }

  /** Whether a key of the store is in one of the `flushed` databases. */
  isFlushed(key: string): boolean {
    return this.#flushed?.has(key.slice(0, key.indexOf('/', REDIS_PREFIX.length) + 1)) === true;
  }

  /** Throws if a string or an element of this size cannot be stored, and otherwise charges for the bytes to copy. */
  checkSize(bytes: number, chargedBytes = bytes): void {
    const { valueBytesMax } = this.context;
    if (bytes > valueBytesMax)
      this.refuse('valueBytesMax', `string exceeds maximum allowed size (${valueBytesMax} bytes)`);
    this.work.charge(costOfBytes(chargedBytes));
  }

  /** The wall-clock time at which the key expires, or null. */
  expiry(key: string): number | null {
    const { expiresAtMs } = this.#slot(key);
    if (expiresAtMs === 0) return null;
    const { epochMs, release } = this.context;
    // A relative TTL moves with the cluster's clock, so it can pass the cap of `setExpiry`.
    const atMs = expiresAtMs + epochMs;
    return supports(release, 'cappedExpiryTimes') ? Math.min(atMs, Number.MAX_SAFE_INTEGER) : atMs;
  }

  /** See `Slot.isAbsolute`. */
  hasAbsoluteExpiry(key: string): boolean {
    return this.#slot(key).isAbsolute;
  }

  /** Sets the wall-clock time at which an existing key expires. */
  setExpiry(key: string, atMs: number | null, isAbsolute = false): void {
    const { epochMs } = this.context;
    const slot = this.#slot(key);
    // The record is rewritten from the decoded value.
    const value = this.#decoded(slot);
    if (typeof value === 'string' && !slot.isChanged) this.work.hold(value.length);
    slot.expiresAtMs = atMs === null ? 0 : Math.max(1, Math.min(atMs, Number.MAX_SAFE_INTEGER) - epochMs);
    slot.isAbsolute = isAbsolute;
    slot.isChanged = true;
  }

  /** Returns the key's attachments, so that another key can get them. Throws if the user is not allowed to attach keys to its lease. */
  attachments(key: string): Attachments {
    const { flags, lease } = this.#slot(key);
    const { permissions } = this.context;
    // As in the other protocols, a user must not add a key that keeps the users of a shared lease from revoking it.
    if (permissions?.mayAll('write') === false)
      for (const member of this.context.sharedKeysOf(lease)) {
        this.work.charge(COST.element);
        if (!permissions.mayUse('write', member)) throw this.denial(`the lease of the '${key}' key`);
      }
    return { flags, lease };
  }

  /** Call this after `set`. */
  attach(key: string, attachments: Attachments): void {
    Object.assign(this.#slot(key), attachments);
  }

  /**
   * Visits the readable keys that have a prefix and are not below `from`, in order, until `visit` returns false. It must not use the
   * database. Keys that the user cannot read are never examined, so they do not show in a cursor or in the work, unless they share
   * the prefix of one of the user's patterns.
   *
   * With `onPause`, it can also stop among many such keys or hidden records, and then passes the key to resume at.
   */
  scan(
    prefix: string,
    from: string,
    visit: (key: string, type: KeyType) => boolean,
    onPause?: (key: string) => void,
  ): void {
    const own = this.prefix;
    const range = { start: own + (from > prefix ? from : prefix), end: rangeOf(own + prefix).end };
    if (range.end !== null && range.start >= range.end) return;
    this.work.charge(COST.page);
    this.accesses?.push({ right: 'read', key: own + prefix, isPrefix: true, isAllowed: true });
    const scanned = own + prefix;
    const scannedThrough = (this.#scannedThrough ??= new Map<string, string>());
    let hiddenLeft = onPause !== undefined && this.context.isLocal === true ? HIDDEN_PER_SCAN_MAX : Infinity;
    const continuesAfter = (key: string): boolean => {
      if (--hiddenLeft === 0) onPause?.(key.slice(own.length));
      return hiddenLeft > 0;
    };
    const { permissions } = this.context;
    let unmatchedLeft = HIDDEN_PER_SCAN_MAX;
    for (const part of permissions?.usablePartsOf(range) ?? [range]) {
      if (hiddenLeft <= 0) return;
      for (const [key, type] of this.#keysIn(part, continuesAfter)) {
        if (key > (scannedThrough.get(scanned) ?? '') && this.#isStored(key)) {
          scannedThrough.set(scanned, key);
          this.work.earnData(1, 0);
        }
        this.work.charge(COST.key);
        if (permissions?.hasKeyPatterns === true && !permissions.mayUse('read', key)) {
          if (onPause !== undefined && --unmatchedLeft === 0) return onPause(key.slice(own.length));
        } else if (!visit(key.slice(own.length), type)) return;
      }
    }
  }

  /** The number of keys in the selected database. Expired keys count until they are removed, as in Redis. */
  get size(): number {
    const known = this.#sizes?.get(this.index);
    this.work.examineSlots(known === undefined ? this.slots.length : 0, this.slots.length);
    if (known !== undefined) return known;
    const isFlushed = this.isFlushed(this.prefix);
    let size = isFlushed ? 0 : this.context.state.keyCount(this.index);
    if (size === null) {
      size = 0;
      for (const _ of this.#stored(rangeOf(this.prefix))) size++;
      this.work.charge(COST.element * size);
    }
    for (const { key, record, type } of this.slots)
      if (key.startsWith(this.prefix))
        size += Number(type !== null) - Number(record !== undefined && !isFlushed);
    // Release 3 charges for each count of the stored keys.
    if (this.context.state.isOn) (this.#sizes ??= new Map()).set(this.index, size);
    return size;
  }

  get catalog(): Catalog {
    return this.changedCatalog ?? this.context.state.libraries.catalog;
  }

  /** Refuses a request that declares that it adds data, if the keys already exceed `maxmemory` and none can be evicted. */
  requireMemory(): void {
    const quota = this.context.redisQuota();
    if (quota === null || quota.limits.evict !== undefined || this.isImport) return;
    if (quota.used.bytes > (quota.limits.bytes ?? Infinity)) throw new RedisError(OVER_MAXMEMORY);
  }

  /** Replicated state that is not a key, such as the text of a script. */
  row(name: string): string | undefined {
    return this.changedRows?.has(name) === true ? this.changedRows.get(name) : this.context.state.row(name);
  }

  notify(group: string, event: string, key: string): void {
    const { onEvent } = this.context.state;
    const database = this.index;
    if (onEvent === null) return;
    this.work.memory.keep(MEMORY.event + key.length);
    this.afterCommit.push(() => onEvent({ group, event, database, key }));
  }

  /** Notes what the command waits for, and returns the reply for a timeout. */
  block(keys: readonly string[], timeoutMs: number, retry?: readonly string[], retryMs?: number): Reply {
    const blocked = { keys: keys.map((key) => this.prefix + key), timeoutMs, retry };
    this.blocked = retryMs === undefined ? blocked : { ...blocked, retryMs };
    return NULL_ARRAY;
  }

  /** A script can use the same key millions of times. Few accesses are not worth the search. */
  #isRepeatedAccess(right: 'read' | 'write', key: string): boolean {
    if ((this.accesses?.length ?? 0) < ACCESSES_UNSEARCHED_MAX) return false;
    const seen = (this.#accessed ??= { read: new Set(), write: new Set() })[right];
    return seen.size === seen.add(this.prefix + key).size;
  }

  /** Scans the stored keys of this database, until `continuesAfter` returns false for a hidden one. */
  #stored(
    range: KeyRange,
    continuesAfter = (_hidden: string): boolean => true,
  ): Iterable<readonly [key: string, record: Uint8Array]> {
    if (this.context.state.keyCount(this.index) === 0) return [];
    return this.context.scan(range, (record, key) => {
      this.work.passHidden(record);
      return continuesAfter(key);
    });
  }

  *#keysIn(
    range: KeyRange,
    continuesAfter: (hidden: string) => boolean,
  ): Generator<readonly [string, KeyType], undefined> {
    const isFlushed = this.isFlushed(range.start);
    const created: [string, KeyType][] = [];
    this.#created ??= new Set(this.slots.filter(({ isChanged, type }) => isChanged && type !== null));
    for (const { key, record, type } of this.#created)
      if ((record === undefined || isFlushed) && type !== null && isInRange(range, key))
        created.push([key, type]);
    this.work.examineSlots(this.#created.size, this.slots.length);
    this.work.charge(costOfSorting(created.length));
    created.sort(([a], [b]) => (a < b ? 1 : -1));
    for (const [key, record] of isFlushed ? [] : this.#stored(range, continuesAfter)) {
      while (created.length > 0 && (created.at(-1) as [string, KeyType])[0] < key)
        yield created.pop() as [string, KeyType];
      const slot = this.#known.get(this.index, key.slice(this.prefix.length));
      const type = slot?.usedBy === this ? slot.type : (collectionType(record) ?? 'string');
      this.work.charge(this.work.costOfUnusedValue(record));
      if (type !== null) yield [key, type];
      // Passing a key that the request has deleted takes as long as visiting one.
      else this.work.examineSlots(COST.key / COST.slot, 0);
    }
    yield* created.reverse();
    return undefined;
  }

  /** Whether a key that a scan has found was there before the request. */
  #isStored(key: string): boolean {
    const slot = this.#known.get(this.index, key.slice(this.prefix.length));
    return slot?.usedBy !== this || slot.record !== undefined;
  }

  #text(slot: Slot): string | undefined {
    const value = this.#typed(slot, 'string') as string | PagedString | undefined;
    return value instanceof PagedString ? value.copy() : value;
  }

  /** Keeps a string that has just been read only while it fits into the working set. */
  #keepOrDrop(slot: Slot, bytes: number): void {
    const { state, release } = this.context;
    this.#stringBytes += bytes;
    if (
      this.#stringBytes <= STRINGS_SHARE * state.pages.workingSetBytes ||
      !supports(release, 'growingWorkBudget')
    )
      return;
    this.work.memory.keep(-CONVERTED_COPIES * (slot.record?.length ?? 0));
    this.work.memory.use(bytes);
    slot.value = undefined;
    if (slot.record instanceof StandIn) slot.record.release();
    (this.#dropped ??= new Set()).add(slot);
  }

  #discardValue(slot: Slot): void {
    if (slot.value instanceof Collection) this.work.memory.keep(-MEMORY.collection);
    slot.value = undefined;
  }

  #typed(slot: Slot, type: KeyType): Value | undefined {
    if (slot.type !== null && slot.type !== type) throw wrongType();
    return this.#decoded(slot);
  }

  #decoded(slot: Slot): Value | undefined {
    const { type, record } = slot;
    if (type === null) return undefined;
    if (slot.value !== undefined || record === undefined) return slot.value;
    this.work.earnData(0, record.length);
    this.work.charge(costOfBytes(record.length));
    this.work.memory.keep(CONVERTED_COPIES * record.length + (type === 'string' ? 0 : MEMORY.collection));
    const { pages } = this.context.state;
    if (type !== 'string')
      slot.value =
        slot.cached?.reopen() ?? new Collection(type, pages, this.work, record, this.context.removedPage);
    else slot.value = isPagedString(record) ? new PagedString(pages, this.work, record) : rawText(record);
    return slot.value;
  }

  #resize(growth: number): void {
    const size = this.#sizes?.get(this.index);
    if (size !== undefined) this.#sizes?.set(this.index, size + growth);
  }

  #write(key: string, slot: Slot, type: KeyType): void {
    if (slot.type === null) {
      this.notify('n', 'new', key);
      this.#resize(1);
      this.#created?.add(slot);
    }
    if (!slot.isChanged) {
      this.work.charge(COST.changedKey);
      this.work.memory.keep(MEMORY.changedKey);
    }
    slot.type = type;
    slot.cached = undefined;
    slot.isChanged = true;
  }

  #slot(key: string): Slot {
    let slot = this.#known.get(this.index, key);
    if (slot?.usedBy === this) return slot;
    this.require('read', key);
    if (slot === undefined || this.isFlushed(slot.key)) {
      const stored = this.prefix + key;
      const record = this.isFlushed(stored) ? undefined : this.context.record(stored);
      slot = slotOf(stored, record, this.context.offsets);
      this.#known.set(this.index, key, slot);
    }
    const recordBytes =
      slot.record === undefined ? 0 : MEMORY.key + Math.min(slot.record.length, READ_BYTES_MAX);
    this.work.hold(OVERHEAD_BYTES.key + key.length, MEMORY.key + key.length + recordBytes);
    if (slot.record !== undefined) this.work.earnKey();
    this.work.charge(COST.key + this.work.costOfUnusedValue(slot.record));
    // The charge for decoding a string also covers rewriting it, so every request decodes it.
    if (slot.type === 'string') slot.value = undefined;
    else if (this.work.ignoresCaches && slot.value !== undefined) {
      slot.cached = slot.value as Collection;
      slot.value = undefined;
    }
    slot.usedBy = this;
    slot.isChanged = false;
    this.slots.push(slot);
    return slot;
  }
}

const slotOf = (key: string, record: Uint8Array | undefined, offsets: TimeOffsets): Slot => ({
  key,
  usedBy: null,
  record,
  type: record === undefined ? null : (collectionType(record) ?? 'string'),
  value: undefined,
  cached: undefined,
  expiresAtMs: record === undefined ? 0 : recordExpiresAtMs(record, offsets),
  isAbsolute: record !== undefined && recordTimeBase(record) >= timeBase.wall,
  flags: record === undefined ? 0 : recordFlags(record),
  lease: record === undefined ? 0 : recordLease(record),
  isChanged: false,
});

const EVENT_GROUPS = { hash: 'h', list: 'l', set: 's', zset: 'z', stream: 't' } as const;
