/**
 * Fills a state without keys from Redis's files, outside the log: without sessions, history or the limits of a request. The caller must
 * ensure that other replicas start from a snapshot (docs/adr/0084-the-first-state-is-built-directly.md).
 *
 * Until `releaseExpiry`, the databases are under a live import, so their keys do not expire, as in a Redis that is loading.
 */
import { databaseNumbers, type Commands, type RedisKey } from '../../api/collections/commands.ts';
import { FIELD_EXPIRY_MS_MAX, rowBytes, scoreOf, type Row } from '../../api/collections/read.ts';
import type { BatchCommand } from '../../api/ops.ts';
import { Writer } from '../../api/redis/encoding.ts';
import { IMPORT } from '../../api/redis/import.ts';
import type { KeyPart } from '../../api/redis/rdb/items.ts';
import { databasePrefix, NO_ORIGIN, type RedisRequest } from '../../api/redis/request.ts';
import type { OpResult } from '../../api/replies.ts';
import { SETTINGS, type SettingChanges } from '../../api/settings.ts';
import { rangeOf } from '../../api/transaction.ts';
import { assert } from '../../base/assert.ts';
import {
  changeRecord,
  collectionId,
  encodeRecord,
  recordVersion,
  timeBase,
  transientRecords,
  type CollectionType,
  type RecordOptions,
  type StoredType,
} from '../format/records.ts';
import { Collection } from '../redis/collection.ts';
import { Dictionary } from '../redis/dictionary.ts';
import { ExpiringHash } from '../redis/expiring-hash.ts';
import { UNLIMITED } from '../redis/saved-pages.ts';
import { encodeScore } from '../redis/scores.ts';
import { SortedSet } from '../redis/sorted-set.ts';
import { NODE_BYTES_MAX, type Tree } from '../redis/tree.ts';
import { Work } from '../redis/work.ts';
import { runBatch } from '../txn/batch.ts';
import type { Parts } from './parts.ts';

const TOKEN = 'load';

/** Redis has already run the commands, so they get all the work that they need. Only the limit on their memory stays. */
const LOAD_SETTINGS = [
  'redisWorkMsBase',
  'redisWorkMsMax',
  'redisChangesBytesMax',
  'redisReplyBytesMax',
] as const;

const COMPARED_ROWS_MAX = 32;
const MOVED_PER_STEP = 256;

/** Builds a sorted set in steps. Its key exists from the first step on, but no command can use it before the last. */
export interface SortedSetLoad {
  /** Fills the tree of scores. */
  addRanks(rows: readonly Row[]): void;
  /** Fills the tree of members, with rows that `addRanks` has had. */
  addMembers(rows: readonly Row[]): void;
  end(expiresAtMs: number | null): void;
}

/** Builds a hash in steps, like a `SortedSetLoad`. */
export interface HashLoad {
  /** Fills the trees that are in the order of the fields' hashes. Returns the keys for `addTimes`. */
  addFields(rows: readonly Row[]): string[];
  /** Fills the tree of expiry times. */
  addTimes(keys: readonly string[]): void;
  end(expiresAtMs: number | null): void;
}

type KeyHead = RedisKey & Pick<KeyPart, 'expiresAtMs'>;

export class BulkLoad {
  readonly #parts: Parts;
  readonly #user: string;
  readonly #earlierSettings: SettingChanges;
  readonly #work = new Work(() => undefined);
  readonly #recordOptions: RecordOptions = {
    isAtomic: false,
    allocate: transientRecords(),
  };

  /** `user` runs the commands, and must be an administrator if authentication is enabled. The cluster's clock must be set. */
  constructor(parts: Parts, user: string) {
    const { keys, history, settings, liveImport } = parts;
    assert(
      keys.count === 0 && keys.clock.epochMs !== null,
      'a load begins in an empty state that has a clock',
    );
    this.#parts = parts;
    this.#user = user;
    this.#earlierSettings = Object.fromEntries(
      LOAD_SETTINGS.map((name) => [name, settings.chosen[name] ?? null]),
    );
    settings.change(Object.fromEntries(LOAD_SETTINGS.map((name) => [name, SETTINGS[name].max])));
    history.isPaused = true;
    keys.turnOnRedis();
    liveImport.beginLoad(TOKEN, databaseNumbers(settings.values.redisDatabases), history.stampMs);
  }

  /** Stores a key that has a single part. Returns false for a stream, which needs commands. */
  put(part: KeyPart): boolean {
    const { type, rows } = part;
    if (type === 'string') this.#store(part, new Writer().chars(rows[0]?.[0] as string).written(), undefined);
    else if (type === 'stream') return false;
    else if (type === 'hash' && rows.some(({ length }) => length > 2))
      this.#change(part, type, undefined, (hash) => this.#addTimes(hash, this.#addFields(hash, rows)));
    else this.#change(part, type, undefined, (collection) => fill(collection, rows));
    return true;
  }

  beginSortedSet(key: RedisKey): SortedSetLoad {
    const step = this.#stepsOf(key, 'zset');
    return {
      addRanks: (rows) => step(null, (collection) => addRanks(collection, rows)),
      addMembers: (rows) => step(null, (collection) => addMembers(collection, rows)),
      end: (expiresAtMs) => step(expiresAtMs, () => undefined),
    };
  }

  beginHash(key: RedisKey): HashLoad {
    const step = this.#stepsOf(key, 'hash');
    return {
      addFields: (rows) => step(null, (collection) => this.#addFields(collection, rows)),
      addTimes: (keys) => step(null, (collection) => this.#addTimes(collection, keys)),
      end: (expiresAtMs) => step(expiresAtMs, () => undefined),
    };
  }

  /** Runs commands as one block. With `isWrite`, they are allowed to change keys, and an error aborts them all. See `RedisExecutor.run`. */
  run(database: number, commands: Commands, isWrite: boolean): OpResult {
    const { txn, redisExecutor, history, access } = this.#parts;
    const request: RedisRequest = {
      ...{ database, resp: 2, watched: [], origin: { ...NO_ORIGIN, user: this.#user } },
      commands: isWrite ? [[IMPORT.apply, TOKEN], ...commands] : commands,
    };
    const batch: BatchCommand = {
      ...{ command: 'batch', session: 0, number: 0, lowest: 0, atomic: false },
      ops: [{ op: 'redis', request }],
      access: { user: 0, version: access.version },
    };
    txn.renewBudgets();
    redisExecutor.beginEntry(0);
    txn.open(batch, history.stampMs);
    txn.replySpace = null;
    return runBatch(txn, batch, null, null)[0] as OpResult;
  }

  /** Removes one batch of deleted or expired data. Returns false if there is none. */
  removeGarbage(): boolean {
    const { removal, redis, history, options } = this.#parts;
    redis.observer?.applied();
    if (removal.nextMs === null && removal.nextPurgeMs === null && redis.nextMs === null) return false;
    // The pauses between batches are for clients.
    removal.load({ ...removal.state, purgeDueMs: 0, removalDueMs: 0 });
    removal.run(history.stampMs, options, Infinity);
    redis.pages.removeDiscarded();
    return true;
  }

  /**
   * Moves the keys of each database to its target. `targets` must be a permutation of the databases that have keys. It yields between
   * batches, and no garbage may be left when it starts.
   */
  *renumber(targets: ReadonlyMap<number, number>): Generator<undefined, void> {
    const { keys } = this.#parts;
    const lastVersion = keys.version;
    for (const prefix of Array.from(targets.keys(), databasePrefix))
      for (let { start, end } = rangeOf(prefix), isDone = false; !isDone; yield) {
        const names: string[] = [];
        let left = MOVED_PER_STEP;
        for (const [key, record] of keys.storedIn({ start, end })) {
          start = `${key}\0`;
          if (recordVersion(record) <= lastVersion) names.push(key.slice(prefix.length));
          if (--left === 0) break;
        }
        isDone = left > 0;
        for (const name of names) this.#move(name, targets);
      }
  }

  /** Lets keys expire. Call `removeGarbage` afterwards. */
  releaseExpiry(): void {
    const { txn, liveImport, history } = this.#parts;
    txn.renewBudgets();
    liveImport.endLoad(history.stampMs);
  }

  /** Starts the history at the loaded keys. */
  end(): void {
    const { keys, history, settings, redis } = this.#parts;
    settings.change(this.#earlierSettings);
    if (redis.flushes.value !== null) redis.flushes.value = [];
    Object.assign(redis.keyStatistics, { hits: 0, misses: 0, expired: 0, expiredFields: 0 });
    history.isPaused = false;
    if (keys.version === 0) return;
    keys.beginHistory();
    // The history has the state after each of its changes, so without this one, the first write of a client could not be undone.
    keys.beginTransaction(1);
    keys.announce(null);
  }

  /** Returns a function that changes and stores a collection, which is empty at the first call. */
  #stepsOf({ database, name }: RedisKey, type: CollectionType) {
    let isStarted = false;
    return <T>(expiresAtMs: number | null, change: (collection: Collection) => T): T => {
      const record = isStarted ? this.#parts.keys.stored(databasePrefix(database) + name) : undefined;
      isStarted = true;
      return this.#change({ database, name, expiresAtMs }, type, record, change);
    };
  }

  /** Returns the keys for `#addTimes`. A field that a file repeats gets its last value and its first time. */
  #addFields(collection: Collection, rows: readonly Row[]): string[] {
    const [fields, hash] = [new Dictionary(collection), this.#expiring(collection)];
    const keys: string[] = [];
    for (const [field = '', value = '', time] of rows)
      if (fields.set(field, value) === undefined && time !== undefined)
        keys.push(hash.beginExpiry(field, Math.min(Number(time), FIELD_EXPIRY_MS_MAX), timeBase.imported));
    return keys;
  }

  #addTimes(collection: Collection, keys: readonly string[]): void {
    const hash = this.#expiring(collection);
    for (const key of keys) hash.addTime(key);
  }

  #expiring(collection: Collection): ExpiringHash {
    const { clock, goneThroughMs } = this.#parts.keys;
    const { epochMs, offsets } = clock;
    return new ExpiringHash(collection, {
      epochMs: epochMs as number,
      offsets,
      hiddenThroughMs: goneThroughMs,
    });
  }

  /** Changes and stores the collection of a record, or a new one. */
  #change<T>(
    key: KeyHead,
    type: CollectionType,
    record: Uint8Array | undefined,
    change: (collection: Collection) => T,
  ): T {
    const { pages } = this.#parts.redis;
    this.#work.begin(UNLIMITED, []);
    const collection = new Collection(type, pages, this.#work, record);
    const result = change(collection);
    this.#store(key, collection.encode(), collection.storedType);
    collection.writePages();
    this.#work.workingSet.end();
    if (collection.id !== 0) pages.endBatch();
    return result;
  }

  #store({ database, name, expiresAtMs }: KeyHead, value: Uint8Array, type: StoredType | undefined): void {
    const { keys } = this.#parts;
    const key = databasePrefix(database) + name;
    const old = keys.stored(key);
    const view = {
      version: keys.version + 1,
      flags: 0,
      lease: 0,
      // The clock of imported keys stands at 1970, and a time before the cluster's start would make them expire.
      expiresAtMs: expiresAtMs === null ? 0 : Math.max(expiresAtMs, keys.clock.epochMs as number),
      timeBase: expiresAtMs === null ? timeBase.log : timeBase.imported,
      value,
      type,
    };
    keys.put(key, old, encodeRecord(view, old, this.#recordOptions));
  }

  /** Moves the keys with this name in all databases at once, because each can take the place of another. */
  #move(name: string, targets: ReadonlyMap<number, number>): void {
    const { keys, redis } = this.#parts;
    const moved: (readonly [key: string, record: Uint8Array])[] = [];
    for (const [source, target] of targets) {
      const record = keys.stored(databasePrefix(source) + name);
      if (record === undefined) continue;
      moved.push([databasePrefix(target) + name, changeRecord(record, {})]);
      redis.movedIds.add(collectionId(record));
      keys.delete(databasePrefix(source) + name, record);
    }
    redis.movedIds.clear();
    for (const [key, record] of moved)
      keys.put(key, undefined, changeRecord(record, { version: keys.version + 1 }));
  }
}

/** Whether the fields or members are distinct, and certain to fit into one node, where they keep their order. */
function isFlatDictionary(rows: readonly Row[]): boolean {
  if (rows.length > COMPARED_ROWS_MAX) return false;
  let bytes = 0;
  for (let at = 0; at < rows.length; at++) {
    const row = rows[at] as Row;
    for (let before = 0; before < at; before++) if (rows[before]?.[0] === row[0]) return false;
    bytes += rowBytes(row);
  }
  return bytes <= NODE_BYTES_MAX;
}

const storedScoreOf = (row: Row): string => encodeScore(scoreOf(row[1] as string));

function addRanks({ trees }: Collection, rows: readonly Row[]): void {
  for (const row of rows) (trees[1] as Tree).set(storedScoreOf(row) + (row[0] as string), '');
}

/** A member that a file repeats keeps one of its scores, in both trees. */
function addMembers(collection: Collection, rows: readonly Row[]): void {
  const members = new Dictionary(collection);
  for (const row of rows) {
    const [member, score] = [row[0] as string, storedScoreOf(row)];
    const old = members.get(member);
    if (old === undefined) members.set(member, score);
    else if (old !== score) (collection.trees[1] as Tree).delete(score + member);
  }
}

function fill(collection: Collection, rows: readonly Row[]): void {
  if (collection.type === 'list')
    collection.trees[0].append(
      rows.map(() => ''),
      rows.map((row) => row[0] as string),
    );
  else if (collection.type === 'zset') {
    const set = new SortedSet(collection);
    for (const row of rows) set.set(row[0] as string, scoreOf(row[1] as string));
  } else if (isFlatDictionary(rows))
    collection.trees[0].append(
      rows.map((row) => row[0] as string),
      rows.map((row) => row[1] ?? ''),
    );
  else {
    const dictionary = new Dictionary(collection);
    for (const row of rows) dictionary.set(row[0] as string, row[1] ?? '');
  }
}
