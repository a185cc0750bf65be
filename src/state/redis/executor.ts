/** Runs Redis requests: those in the log on the transaction, and read-only ones on the current state. */
import type { Flush } from '../../api/redis/flushes.ts';
import { bytesOf } from '../../base/byte-strings.ts';
import type { StateStorage } from '../../storage/store/store.ts';
import type { AccessView } from '../access/access.ts';
import type { Permissions } from '../access/permissions.ts';
import { rangeOf, type KeyRange } from '../../api/transaction.ts';
import type { ClusterClock } from '../cluster/clock.ts';
import type { AtomicRemoval } from '../keys/atomic-removal.ts';
import type { KeySpace } from '../keys/key-space.ts';
import type { Quotas } from '../keys/quotas.ts';
import type { Leases } from '../leases/leases.ts';
import { namespaces } from '../format/namespaces.ts';
import {
  COLLECTION,
  collectionField,
  collectionId,
  collectionType,
  encodeRecord,
  rebaseExpiry,
  recordVersion,
  timeBase,
  type CollectionType,
} from '../format/records.ts';
import { SHARED_OWNER } from '../../api/ops.ts';
import { failed, type ExceededLimit, type OpResult } from '../../api/replies.ts';
import type { Settings } from '../cluster/settings.ts';
import type { Txn } from '../txn/txn.ts';
import { Aborted, LimitExceeded, TooManyChanges } from './aborted.ts';
import { NO_SUCH_DATABASE } from './arguments.ts';
import type { BatchCache } from './batch-cache.ts';
import type { ChangeLimit } from './change-limit.ts';
import { Collection } from './collection.ts';
import { runCommand } from './command.ts';
import { isServerCommand, runServerCommand } from './commands/pubsub.ts';
import { isKeepCommand, keepScript, type KeepCommand } from './commands/scripts.ts';
import { KEEP_CURSORS, type StoredCursorsView } from './cursors/stored.ts';
import type { Context, Selection } from './context.ts';
import { Database } from './database.ts';
import { Malformed, Writer } from '../../api/redis/encoding.ts';
import { isImportCommand } from '../../api/redis/import.ts';
import type { Libraries } from './libraries.ts';
import type { LiveImport } from './live-import.ts';
import { scriptCount, storedScript } from './lua/script-store.ts';
import {
  encodeAnySize,
  encodeReply,
  encodeReplyBytes,
  NULL_ARRAY,
  OK,
  RedisError,
  replyBytes,
  type Reply,
  type RespVersion,
} from '../../api/redis/reply.ts';
import {
  DEFAULT_DATABASES,
  NO_ORIGIN,
  REDIS_PREFIX,
  type Blocked,
  type KeyAccess,
  type RedisRequest,
  type RequestOrigin,
  type WatchedKey,
} from '../../api/redis/request.ts';
import type { DatabaseExpiries } from './expiry-totals.ts';
import type { FieldRemoval } from './field-removal.ts';
import { joinedRanges } from './flush-all.ts';
import { MEMORY } from './request-memory.ts';
import type { Slot } from './slot.ts';
import type { KeyStatistics, RedisState, StoredScript } from './state.ts';
import { findCommand, unknownCommand } from './table.ts';
import { isUnlimitedSet } from './unlimited-set.ts';
import { COST, Work } from './work.ts';

/** The replies to most writes. */
const OK_BYTES = /* @__PURE__ */ bytesOf(/* @__PURE__ */ encodeReply(OK, 2));
const ZERO_BYTES = /* @__PURE__ */ bytesOf(/* @__PURE__ */ encodeReply(0, 2));
const ONE_BYTES = /* @__PURE__ */ bytesOf(/* @__PURE__ */ encodeReply(1, 2));

const DAMAGED = 'ERR internal error: a collection is damaged, so the request was not executed';
const INTERNAL_ERROR = "ERR internal error: the request was not executed; see the server's log";

/** Encoding more keys than this can take long enough to need heartbeats. */
const PULSED_KEYS_MIN = 64;

const STOPPED = /* @__PURE__ */ new Aborted('ERR the request was stopped');

type PastKeys = Pick<Context, 'record' | 'removedPage'>;

interface ExecutorParts {
  readonly txn: Txn;
  readonly keys: KeySpace;
  readonly leases: Leases;
  readonly quotas: Pick<Quotas, 'find' | 'evictionOf'>;
  readonly state: RedisState;
  readonly cache: BatchCache;
  readonly fieldRemoval: FieldRemoval;
  readonly atomicRemoval: AtomicRemoval;
  readonly changeLimit: ChangeLimit;
  readonly liveImport: LiveImport;
  readonly clock: ClusterClock;
  readonly access: AccessView;
  readonly settings: Settings;
  readonly storage: StateStorage;
  /** See `Restore.restoredVersion`. */
  readonly restoredVersion: () => number;
  readonly pastAt: (version: number) => PastKeys;
  /** Returns the cluster version. */
  readonly release: () => number;
}

/** The reply to a read-only request. */
export interface RedisAnswer {
  /** Whether the request did enough work to delay other clients. */
  readonly isLong: boolean;
  readonly reply: Reply;
  /** The reply in the request's version of RESP. A large one is a buffer. */
  readonly encoded: string | Buffer;
  readonly blocked: Blocked | null;
  readonly accesses: readonly KeyAccess[] | null;
  readonly exceeded?: ExceededLimit | undefined;
  /** The commands that must go through the log before the reply is sent, or null. */
  readonly scripts: readonly KeepCommand[] | null;
}

export class RedisExecutor {
  readonly #parts: ExecutorParts;
  /** Each lookup in the storage lets the replica send a heartbeat that is due. */
  readonly #pulse = (): void => void this.#parts.storage.get(namespaces.redis);
  /** Counts the work of each request in the log. The collections in the `BatchCache` refer to it. */
  readonly #work = new Work(this.#pulse);
  /** The budget that all local reads share, because creating one costs as much as a lookup. */
  readonly #readWork = new Work(() => this.#onLongRead());
  #reads = 0;
  /** The state of the current local read. */
  #isReadLong = false;
  #stopsIfLong = false;
  /** The estimated duration of the requests since the machine last reset this. */
  spentMs = 0;
  /** Receives an unexpected exception that has aborted a request, so that the server can log its stack. */
  onException: (error: Error) => void = () => undefined;

  constructor(parts: ExecutorParts) {
    this.#parts = parts;
  }

  /** Makes results list the keys that were used, for the audit log. */
  reportAccesses(): void {
    this.#parts.state.isAudited = true;
  }

  /** Called at the start of each log entry. */
  beginEntry(index: number): void {
    this.#work.beginEntry(index);
    this.#parts.changeLimit.beginEntry();
  }

  /**
   * Executes a request of the log. The result's value is the encoded reply, and its status one of:
   *
   * - `ok`, also for an error reply.
   * - `not-found`: a blocking command found nothing. `blocked` says what to wait for, unless the result is a recorded one.
   * - `quota-exceeded`, `no-space` or `deferred`, without a reply: nothing was changed.
   */
  run(request: RedisRequest): OpResult {
    const { txn, keys, state, cache, clock, access, liveImport, changeLimit } = this.#parts;
    if (request.tag !== undefined && state.observer !== null)
      return state.observer.executing(request.tag, () => this.run({ ...request, tag: undefined }));
    const work = this.#work;
    if (work.isEntryFull) return failed('deferred');
    keys.turnOnRedis();
    const { origin = NO_ORIGIN, watched, commands } = request;
    if (isServerCommand(commands[0]))
      return runServerCommand(state.pubsub, commands[0], txn.stampMs)
        ? { status: 'ok', version: 0 }
        : failed('not-applied');
    const epochMs = clock.epochMs ?? state.adoptEpoch(origin);
    const permissions = access.isOn ? access.permissionsOf(origin.user) : null;
    const hasCaches = txn.options.hasRedisCaches;
    work.begin(this.#parts.settings.values, commands);
    // The start and the end of an import change keys without their slots. It can neither split nor skip the writes of its source.
    const imports = isImport(request);
    const seed = work.seed(txn.stampMs, keys.version);
    const isChanged = watched !== undefined && this.#hasAnyChanged(watched);
    const known = cache.begin(!hasCaches || imports);
    work.workingSet.canSpill = true;
    work.workingSet.changeBytesMax = imports ? Infinity : changeLimit.bytesMax;
    const context: Context = {
      state,
      work,
      usesScriptCache: hasCaches,
      stampMs: txn.stampMs,
      epochMs,
      offsets: clock.offsets,
      hiddenThroughMs: txn.stampMs,
      release: this.#parts.release(),
      valueBytesMax: txn.options.valueBytesMax,
      permissions,
      user: origin.user,
      record: this.#current,
      scan: this.#scanCurrent,
      allowsWrites: this.#allowsWrites,
      mayHaveDeletedIn: this.#mayHaveDeletedIn,
      redisQuota: this.#redisQuota,
      evictionOf: this.#evictionOf,
      sharedKeysOf: this.#sharedKeysOf,
    };
    const isUnlimited = !liveImport.isActive && isUnlimitedSet(request, context);
    if (isUnlimited && !txn.fitsReply(OK_BYTES.length)) return failed('deferred');
    const db = new Database(context, request, seed, known);
    const outcome = isChanged ? NULL_ARRAY : execute(db, request, liveImport, this.#abort);
    this.spentMs += work.end();
    const admission = outcome instanceof Aborted || isUnlimited ? 'admitted' : changeLimit.admit(db);
    const reply = typeof admission === 'string' ? outcome : admission;
    if (reply instanceof TooManyChanges) db.exceeded = 'requestChanges';
    const isAborted = reply instanceof Aborted;
    const value = this.#encoded(isAborted ? new RedisError(work.describe(reply)) : reply, request.resp);
    const success: OpResult = { status: 'ok', version: 0, value, flags: 0 };
    let result =
      admission !== 'deferred' && txn.fitsReply(value.length)
        ? this.#commit(isAborted ? null : db, success)
        : failed('deferred');
    work.workingSet.end();
    const blocked = isAborted ? null : blockedOf(db, request);
    if (db.accesses !== null && result.status !== 'deferred') result = { ...result, accesses: db.accesses };
    const { exceeded } = db;
    if (exceeded !== undefined && result.status === 'ok') result = { ...result, exceeded };
    return blocked === null || result.status !== 'ok' ? result : { ...result, status: 'not-found', blocked };
  }

  #encoded(reply: Reply, resp: RespVersion): Uint8Array {
    if (reply === OK) return OK_BYTES;
    return reply === 0 ? ZERO_BYTES : reply === 1 ? ONE_BYTES : encodeReplyBytes(reply, resp, this.#pulse);
  }

  readonly #allowsWrites = (db: Selection): boolean =>
    !this.#parts.txn.alarms.isCorrupt && this.#parts.liveImport.allowsWrites(db);

  /** What read-only requests of one user run on, at a log time that a read barrier has confirmed. It is valid until the state changes. */
  readContext(origin: RequestOrigin, stampMs: number, permissions: Permissions | null): Context {
    const { state, clock, txn, keys } = this.#parts;
    return {
      state,
      work: this.#readWork,
      stampMs,
      epochMs: clock.epochMs ?? state.epochFor(origin),
      offsets: clock.offsets,
      hiddenThroughMs: keys.goneThroughMs,
      release: this.#parts.release(),
      valueBytesMax: txn.options.valueBytesMax,
      permissions,
      user: origin.user,
      record: this.#visible,
      scan: this.#scanVisible,
      isLocal: true,
      mayHaveDeletedIn: this.#mayHaveDeletedIn,
      redisQuota: this.#redisQuota,
      evictionOf: this.#evictionOf,
      sharedKeysOf: this.#sharedKeysOf,
    };
  }

  /** Like `readIn`, for a request on its own. */
  read(
    request: RedisRequest,
    origin: RequestOrigin,
    stampMs: number,
    permissions: Permissions | null,
    stopsIfLong = false,
  ): RedisAnswer {
    return this.readIn(this.readContext(origin, stampMs, permissions), request, stopsIfLong);
  }

  /**
   * Answers a request whose commands are all read-only, or a poll whose keys do not exist. With `stopsIfLong`, a long request is
   * abandoned early, and its reply must be discarded.
   */
  readIn(present: Context, request: RedisRequest, stopsIfLong: boolean): RedisAnswer {
    const { state, liveImport, settings, pastAt } = this.#parts;
    const context = request.at === undefined ? present : inPast(present, pastAt(request.at));
    const work = this.#beginRead(stopsIfLong);
    work.begin(settings.values, request.commands);
    const seed = context.stampMs + 65_599 * ++this.#reads;
    const db = new Database(context, request, seed);
    const isChanged = request.watched?.some((key) => this.#hasChanged(key, this.#visible)) === true;
    const outcome = isChanged
      ? NULL_ARRAY
      : request.tag === undefined || state.observer === null
        ? execute(db, request, liveImport, this.#abort)
        : state.observer.executing(request.tag, () => execute(db, request, liveImport, this.#abort));
    const isAborted = outcome instanceof Aborted;
    const reply = isAborted ? new RedisError(work.describe(outcome)) : outcome;
    const encoded = encodeAnySize(reply, request.resp, this.#pulse);
    work.workingSet.end();
    const { accesses, exceeded } = db;
    const isLong = this.#isReadLong;
    const blocked = isAborted ? null : blockedOf(db, request);
    return { reply, encoded, blocked, accesses, exceeded, isLong, scripts: isAborted ? null : keptBy(db) };
  }

  #beginRead(stopsIfLong: boolean): Work {
    this.#isReadLong = false;
    this.#stopsIfLong = stopsIfLong;
    this.#readWork.beginEntry(0);
    // A read that has thrown has not released its pages.
    this.#readWork.workingSet.end();
    return this.#readWork;
  }

  #onLongRead(): void {
    this.#isReadLong = true;
    if (this.#stopsIfLong) throw STOPPED;
    this.#pulse();
  }

  readonly scriptOf = (sha: string): StoredScript | null => storedScript(this.#parts.state, sha);

  readonly cursors: StoredCursorsView = {
    positionOf: (user, cursor) => {
      const { state, access } = this.#parts;
      return state.cursors.find(user, access.isOn ? access.permissionsOf(user) : null, cursor)?.position;
    },
  };

  get libraries(): Readonly<Pick<Libraries, 'catalog' | 'changeCount'>> {
    return this.#parts.state.libraries;
  }

  /** The latest flushes, oldest first, or null if none is recorded. */
  get flushes(): readonly Flush[] | null {
    return this.#parts.state.flushes.value;
  }

  get scriptCount(): number {
    return scriptCount(this.#parts.state);
  }

  get keyStatistics(): KeyStatistics {
    return this.#parts.state.keyStatistics;
  }

  /** Covers only some of the keys until `countExpiries` has returned true. */
  expiriesOf(database: number, stampMs: number): DatabaseExpiries {
    return this.#parts.state.expiries.of(database, stampMs, this.#parts.clock.offsets);
  }

  /** The number of hashes with expiring fields. See `expiriesOf`. */
  expiringHashesIn(database: number): number {
    return this.#parts.state.expiries.hashesIn(database);
  }

  /** Adds up to `limit` keys to the totals of a state that was saved without them. Returns true once they are complete. */
  countExpiries(limit: number): boolean {
    const { state, keys } = this.#parts;
    const start = state.expiries.uncountedFrom;
    if (start !== null) state.countExpiries(keys.storedIn({ start, end: rangeOf(REDIS_PREFIX).end }), limit);
    return state.expiries.uncountedFrom === null;
  }

  /** Whether a key of the store exists. Unlike a read, this does not count as a use of the key. */
  has(key: string): boolean {
    const { keys } = this.#parts;
    // The record is not kept, so the storage can still overwrite it in place.
    const record = keys.stored(key, true);
    return record !== undefined && keys.isVisible(record, key);
  }

  /** Describes the collection at a key of the store, for waking blocked clients. Null if there is none. */
  peek(
    key: string,
  ): { readonly type: CollectionType; readonly length: number; readonly version: number } | null {
    const record = this.#visible(key);
    const type = record && collectionType(record);
    if (record === undefined || type === undefined) return null;
    return { type, length: collectionField(record, COLLECTION.length), version: recordVersion(record) };
  }

  /** The reply is stored in the session, so it never includes the exception's message. */
  readonly #abort = (error: TypeError): Aborted => {
    this.onException(error);
    return new Aborted(INTERNAL_ERROR);
  };

  readonly #visible: Context['record'] = (key) => this.#parts.keys.visible(key);
  readonly #scanVisible: Context['scan'] = (range, onHidden) => this.#parts.keys.visibleIn(range, onHidden);
  readonly #mayHaveDeletedIn: Context['mayHaveDeletedIn'] = (range) =>
    this.#parts.keys.mayHaveDeletedIn(range);
  readonly #redisQuota: Context['redisQuota'] = () => this.#parts.quotas.find(REDIS_PREFIX);
  readonly #evictionOf: Context['evictionOf'] = (prefix) => this.#parts.quotas.evictionOf(prefix);
  readonly #sharedKeysOf: Context['sharedKeysOf'] = (lease) =>
    this.#parts.leases.get(lease)?.owner === SHARED_OWNER ? this.#parts.leases.membersOf(lease) : [];
  /** The storage may overwrite the record in place, because a slot drops it when the key is written. */
  readonly #current: Context['record'] = (key) => {
    const { txn, fieldRemoval } = this.#parts;
    const record = txn.removeIfExpired(key, true);
    // A field that this request does not see must stay hidden from later reads.
    if (record !== undefined && fieldRemoval.isDue(record, txn.stampMs)) txn.hideExpired();
    return record;
  };
  readonly #scanCurrent: Context['scan'] = (range, onHidden) => {
    this.#parts.txn.hideExpired();
    return this.#scanVisible(range, onHidden);
  };

  /** A hidden field counts as a change, because it may have expired since the key was watched. */
  #hasChanged({ key, version, existed }: WatchedKey, recordOf: Context['record']): boolean {
    const { state, keys, fieldRemoval } = this.#parts;
    if (version < this.#parts.restoredVersion()) return true;
    const record = recordOf(key);
    if (record === undefined) return existed || state.mayBeCreatedAfter(key, version);
    return !existed || recordVersion(record) > version || fieldRemoval.isDue(record, keys.goneThroughMs);
  }

  /** For a request of the log. It also removes the hidden fields of a changed key, so that another attempt need not wait for that. */
  #hasAnyChanged(watched: readonly WatchedKey[]): boolean {
    const { keys, fieldRemoval, atomicRemoval } = this.#parts;
    const key = watched.find((each) => this.#hasChanged(each, this.#current))?.key;
    if (key === undefined) return false;
    const record = keys.read(key);
    if (record !== undefined && fieldRemoval.isDue(record, keys.goneThroughMs)) {
      const allowance = atomicRemoval.allowance();
      fieldRemoval.remove(key, record, (bytes) => allowance.take(bytes));
    }
    return true;
  }

  /** Writes each changed key once, and then the pages, which nothing refers to before that. */
  #commit(db: Database | null, success: OpResult): OpResult {
    const { txn, state, cache, clock } = this.#parts;
    const changed = db?.slots.filter(needsWrite) ?? [];
    const flushed = db === null || db.flushed.size === 0 ? [] : this.#flushedRanges(db);
    txn.begin('steps', [], changed.length + flushed.length > 1);
    // A record that stayed behind a tombstone would later take the pages of a collection that was moved away from it.
    for (const { key, record } of flushed.length > 0 ? changed : [])
      if (record !== undefined && db?.isFlushed(key) === true) txn.delete(key);
    for (const range of flushed) txn.hideRange(range);
    for (const slot of changed) {
      // The transaction only buffers these writes, so the store sees no progress.
      if (changed.length > PULSED_KEYS_MIN) this.#pulse();
      const old = db?.isFlushed(slot.key) === true ? undefined : slot.record;
      slot.record = this.#recordOf(slot, old);
      if (db?.isImport === true) slot.isAbsolute = true;
      if (slot.isAbsolute && slot.expiresAtMs !== 0 && slot.record !== undefined && clock.epochMs !== null)
        rebaseExpiry(slot.record, db?.isImport === true ? timeBase.imported : timeBase.wall, clock.offsets);
      if (slot.record !== old) txn.replace(slot.key, old, slot.record);
    }
    const { baseVersion } = txn;
    const result = txn.commit(success, db === null ? 'enforced' : db.quota.rule);
    if (state.movedIds.size > 0) state.movedIds.clear();
    if (db === null || result.status !== 'ok') return result;
    const { discardedCount } = state.pages;
    cache.commit(changed, flushed.length > 0);
    if (state.pages.discardedCount > discardedCount) this.#parts.keys.hasNewDeadlines = true;
    if (db.changedRows !== null) for (const [name, text] of db.changedRows) state.setRow(name, text);
    if (db.changedCatalog !== null) state.libraries.replace(db.changedCatalog);
    if (db.cursors !== null) state.cursors.keep(db.cursors.fields);
    for (const action of db.afterCommit) action(baseVersion);
    return result;
  }

  #flushedRanges({ flushed, databases }: Database): KeyRange[] {
    return databases > DEFAULT_DATABASES
      ? joinedRanges(flushed, this.#parts.keys)
      : Array.from(flushed, rangeOf);
  }

  #recordOf(
    { type, value, expiresAtMs, flags, lease }: Slot,
    old: Uint8Array | undefined,
  ): Uint8Array | undefined {
    if (type === null || value === undefined) return undefined;
    const { txn, state } = this.#parts;
    const version = txn.version + 1;
    if (typeof value === 'string') {
      const bytes = new Writer().chars(value).written();
      return encodeRecord(
        { version, flags, expiresAtMs, lease, marks: 0, value: bytes },
        old,
        txn.recordOptions,
      );
    }
    const stored = value instanceof Collection ? value.storedType : value.type;
    const view = { version, flags, expiresAtMs, lease, marks: 0, value: value.encode(), type: stored };
    if (value.id !== 0 && (old === undefined || collectionId(old) !== value.id)) state.movedIds.add(value.id);
    return encodeRecord(view, old, txn.recordOptions);
  }
}

/** As with keys, the past includes an expired field until the change that removes it. */
const inPast = (present: Context, { record, removedPage }: PastKeys): Context => ({
  ...present,
  record,
  removedPage,
  hiddenThroughMs: -Infinity,
});

const needsWrite = ({ isChanged, type, record }: Slot): boolean =>
  isChanged && (type !== null || record !== undefined);

const keptBy = ({ scripts, cursors }: Database): readonly KeepCommand[] | null =>
  cursors === null || cursors.areStored ? scripts : [...(scripts ?? []), [KEEP_CURSORS, ...cursors.fields]];

const blockedOf = (db: Database, { watched }: RedisRequest): Blocked | null =>
  watched === undefined ? db.blocked : null;

const isImport = ({ commands, watched }: RedisRequest): boolean =>
  watched !== undefined && isImportCommand(commands[0]);

/** Returns the reply, or the reason why the writes must be discarded. */
function execute(
  db: Database,
  request: RedisRequest,
  liveImport: LiveImport,
  abort: (error: TypeError) => Aborted,
): Reply | Aborted {
  const { commands, watched } = request;
  // The number of databases can have been lowered since the client selected this one.
  if (db.index >= db.databases) return new Aborted(`ERR ${NO_SUCH_DATABASE}`);
  try {
    db.work.memory.keep(argumentMemoryOf(commands));
    const reply = isImport(request)
      ? liveImport.run(db, commands, attempt)
      : watched === undefined
        ? attempt(db, commands[0] ?? [])
        : commands.map((args) => attempt(db, args));
    if (liveImport.isActive) liveImport.checkWrites(db);
    const bytesMax = db.work.settings.redisReplyBytesMax;
    if (replyBytes(reply, bytesMax) > bytesMax) throw new LimitExceeded('redisReplyBytesMax');
    return reply;
  } catch (error) {
    if (error instanceof LimitExceeded) db.exceeded = error.setting;
    if (error instanceof Aborted) return error;
    // A backup can hold any bytes in a collection. They are the same on all replicas, and must not stop them all.
    if (error instanceof Malformed) return new Aborted(DAMAGED);
    // This is either a bug, or damage that decodes but breaks an invariant.
    if (error instanceof TypeError) return abort(error);
    throw error;
  }
}

function argumentMemoryOf(commands: RedisRequest['commands']): number {
  let bytes = 0;
  for (const args of commands) for (const { length } of args) bytes += MEMORY.argument + length;
  return bytes;
}

function attempt(db: Database, args: readonly string[]): Reply {
  const reply = replyTo(db, args);
  db.work.memory.keepReply(reply);
  return reply;
}

function keepCursors(db: Database, args: readonly string[]): Reply {
  db.afterCommit.push(() => db.context.state.cursors.keep(args.slice(1)));
  return OK;
}

function replyTo(db: Database, args: readonly string[]): Reply {
  try {
    if (isKeepCommand(args)) return keepScript(db, args);
    if (args[0] === KEEP_CURSORS) return keepCursors(db, args);
    const command = findCommand(args) ?? unknownCommand(args);
    if (command instanceof RedisError) throw command;
    return runCommand(db, command, args);
  } catch (error) {
    if (!(error instanceof RedisError)) throw error;
    db.work.charge(COST.error);
    return error;
  }
}
