/**
 * The keys as the commands of one Redis request see them: decoded once, checked against the user's permissions, and written back
 * through the transaction when the request ends. Commands name keys without their database's prefix.
 */
import { encodeUtf8 } from '../../base/byte-strings.ts';
import { createPrng, type Prng } from '../../base/prng.ts';
import { limits } from '../../common/limits.ts';
import type { KeyNeed } from '../access/key-patterns.ts';
import { commandDenial } from '../access/permissions.ts';
import { isPagedString, rawText, type CollectionType } from '../format/records.ts';
import { rangeOf } from '../../api/transaction.ts';
import type { ExceededLimit } from '../../api/replies.ts';
import { fail } from './arguments.ts';
import { Collection } from './collection.ts';
import type { Context } from './context.ts';
import {
  NULL_ARRAY,
  OVER_MAXMEMORY,
  RedisError,
  type Reply,
  type RespVersion,
} from '../../api/redis/reply.ts';
import {
  databasePrefix,
  REDIS_PREFIX,
  type Blocked,
  type KeyAccess,
  type RedisRequest,
} from '../../api/redis/request.ts';
import { StandIn } from '../format/stand-in.ts';
import type { RequestCursors } from './cursors/request.ts';
import { KeyScanner } from './key-scanner.ts';
import { KnownSlots } from './known-slots.ts';
import type { Catalog } from './libraries.ts';
import { RequestQuotaRule } from './quota-rules.ts';
import { CONVERTED_COPIES, MEMORY } from './request-memory.ts';
import { slotOf, type Attachments, type KeyType, type Slot, type Value } from './slot.ts';
import { COST, costOfBytes, OVERHEAD_BYTES, type Work } from './work.ts';
import { PagedString, viewOfRecord, WHOLE_STRING_BYTES_MAX, type StringView } from './paged-string.ts';

export const wrongType = (): RedisError =>
  new RedisError('WRONGTYPE Operation against a key holding the wrong kind of value');

/** A larger database is flushed with a range tombstone. */
export const FLUSHED_SINGLY_MAX = 1_000;
const NONE_FLUSHED: ReadonlySet<string> = new Set();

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
  readonly #known: KnownSlots;
  readonly #seed: number;
  #flushed: Set<string> | null = null;
  #prng: Prng | undefined;
  /** Null until the request scans or counts keys. */
  #scanner: KeyScanner | null = null;
  /** The views of large strings. Each earns work for its string once. */
  #views: Map<Slot, StringView> | null = null;
  /** The size of the stored strings that the request has read, and the slots of those that it has not kept. */
  #stringBytes = 0;
  #dropped: Set<Slot> | null = null;
  #accessed: Record<'read' | 'write', Set<string>> | null = null;

  /** `seed` is the same on all replicas for a request in the log. */
  constructor(
    context: Context,
    { database, resp }: Pick<RedisRequest, 'database' | 'resp'>,
    seed: number,
    known = new KnownSlots(),
  ) {
    this.#seed = seed;
    this.#known = known;
    this.context = context;
    this.work = context.work;
    this.index = database;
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

  /** The prefixes of the large databases that have been flushed. Their stored keys no longer count. */
  get flushed(): ReadonlySet<string> {
    return this.#flushed ?? NONE_FLUSHED;
  }

  /** The wall-clock time, which stands still during a request. */
  get nowMs(): number {
    return this.context.stampMs + this.context.epochMs;
  }

  get random(): Prng {
    return (this.#prng ??= createPrng(this.#seed));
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
    const bytesMax = limits.keyBytesCeiling - this.prefix.length;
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
    return bytes > WHOLE_STRING_BYTES_MAX;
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
    this.#scanner?.onDeleted();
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
    this.#scanner?.onFlushed();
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
    // A relative TTL moves with the cluster's clock, so it can pass the cap of `setExpiry`.
    return Math.min(expiresAtMs + this.context.epochMs, Number.MAX_SAFE_INTEGER);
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

  /** See `KeyScanner.scan`. */
  scan(...args: Parameters<KeyScanner['scan']>): void {
    this.#openScanner().scan(...args);
  }

  /** The number of keys in the selected database. Expired keys count until they are removed, as in Redis. */
  get size(): number {
    return this.#openScanner().size;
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

  #openScanner(): KeyScanner {
    return (this.#scanner ??= new KeyScanner(this, this.#known));
  }

  #text(slot: Slot): string | undefined {
    const value = this.#typed(slot, 'string') as string | PagedString | undefined;
    return value instanceof PagedString ? value.copy() : value;
  }

  /** Keeps a string that has just been read only while it fits into the working set. */
  #keepOrDrop(slot: Slot, bytes: number): void {
    this.#stringBytes += bytes;
    if (this.#stringBytes <= STRINGS_SHARE * this.context.state.pages.workingSetBytes) return;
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

  #write(key: string, slot: Slot, type: KeyType): void {
    if (slot.type === null) {
      this.notify('n', 'new', key);
      this.#scanner?.onCreated(slot);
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
      this.#known.set(this.index, key, slot, this);
    }
    const recordBytes =
      slot.record === undefined ? 0 : MEMORY.key + Math.min(slot.record.length, READ_BYTES_MAX);
    this.work.hold(OVERHEAD_BYTES.key + key.length, MEMORY.key + key.length + recordBytes);
    if (slot.record !== undefined) this.work.earnKey();
    this.work.charge(COST.key);
    // The charge for decoding a string also covers rewriting it, so every request decodes it.
    if (slot.type === 'string') slot.value = undefined;
    else if (slot.value !== undefined) {
      slot.cached = slot.value as Collection;
      slot.value = undefined;
    }
    slot.usedBy = this;
    slot.isChanged = false;
    this.slots.push(slot);
    return slot;
  }
}

const EVENT_GROUPS = { hash: 'h', list: 'l', set: 's', zset: 'z', stream: 't' } as const;
