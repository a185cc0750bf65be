/** Makes databases behave like a replica of another Redis: only the importer writes them, and their keys do not expire. */
import {
  ALREADY_SWITCHED,
  IMPORT,
  IMPORTER_STATES,
  NO_IMPORT,
  START_OVER,
  type DatedReport,
  type ImportStatus,
} from '../../api/redis/import.ts';
import { OK, RedisError, type Reply } from '../../api/redis/reply.ts';
import { databasePrefix } from '../../api/redis/request.ts';
import type { Commands } from '../../api/collections/commands.ts';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import type { StateStorage } from '../../storage/store/store.ts';
import { rangeOf } from '../../api/transaction.ts';
import type { AtomicRemoval } from '../keys/atomic-removal.ts';
import type { KeySpace } from '../keys/key-space.ts';
import { changeRecord, fieldTimesOf, rebaseFields, recordTimeBase, timeBase } from '../format/records.ts';
import { MetadataEntry } from '../format/metadata.ts';
import type { KvOptions } from '../options.ts';
import type { StateHash } from '../format/state-hash.ts';
import { databaseIndex, fail, syntaxError } from './arguments.ts';
import type { Selection } from './context.ts';
import type { Database } from './database.ts';
import { Aborted } from './aborted.ts';

/** The size of a token or a checkpoint. */
const ARGUMENT_BYTES_MAX = 1_024;

interface Saved extends ImportStatus {
  /** Identifies the importer that has begun last. */
  readonly token: string;
  readonly report?: DatedReport;
}

interface ImportParts {
  readonly storage: StateStorage;
  readonly hash: StateHash;
  readonly keys: KeySpace;
  readonly atomicRemoval: AtomicRemoval;
  readonly options: KvOptions;
}

const NONE: Saved = { ...NO_IMPORT, token: '' };

export class LiveImport {
  readonly #parts: ImportParts;
  readonly #metadata: MetadataEntry<Saved>;

  constructor(parts: ImportParts) {
    this.#parts = parts;
    this.#metadata = new MetadataEntry(parts.storage, parts.hash, 'redisImport');
  }

  load(): void {
    this.#metadata.load();
  }

  /** The databases that only the importer can write. */
  get databases(): readonly number[] {
    return this.#saved.following;
  }

  /** The latest report of the importer that has begun last, or null. */
  get report(): DatedReport | null {
    return this.#saved.report ?? null;
  }

  get isActive(): boolean {
    return this.#saved.following.length > 0;
  }

  /** Adds the databases whose import had ended when a backup was taken. */
  restore(switched: Iterable<number>): void {
    this.#metadata.value = { ...this.#saved, switched: distinct([...this.#saved.switched, ...switched]) };
  }

  /** Begins an import for a `BulkLoad`. */
  beginLoad(token: string, following: readonly number[], stampMs: number): void {
    this.#holdExpiry(true, stampMs);
    this.#metadata.value = { ...NONE, following, token };
  }

  /** Unlike the end of another import, this does not count as a switch from a Redis. */
  endLoad(stampMs: number): void {
    this.#metadata.value = NONE;
    this.#holdExpiry(false, stampMs);
  }

  /** Runs a block that starts with one of `IMPORT`. Any error aborts all of it. */
  run(
    db: Database,
    [head = [], ...commands]: Commands,
    attempt: (db: Database, args: readonly string[]) => Reply,
  ): Reply {
    const replies: Reply[] = [];
    try {
      if (
        head.some(({ length }) => length > ARGUMENT_BYTES_MAX) ||
        (commands.length > 0 && head[0] !== IMPORT.apply)
      )
        syntaxError();
      replies.push(this.#control(db, head));
    } catch (error) {
      throw error instanceof RedisError ? new Aborted(error.message) : error;
    }
    for (const args of commands) {
      const reply = attempt(db, args);
      if (reply instanceof RedisError) throw new Aborted(`${reply.message} (in ${args[0]?.slice(0, 32)})`);
      // The importer has no use for popped elements, which could exceed the limit of a reply.
      replies.push(typeof reply === 'number' || typeof reply === 'bigint' ? reply : OK);
    }
    return replies;
  }

  /** Whether `checkWrites` allows a request to change its selected database. */
  allowsWrites(db: Selection): boolean {
    return this.#saved.following.includes(db.index) === db.isImport;
  }

  /** Aborts a request of a client that has changed the imported databases, or one of the importer that has changed others. */
  checkWrites(db: Database): void {
    const { following } = this.#saved;
    const isRefused = (key: string): boolean =>
      following.includes(db.context.state.databaseOf(key) as number) !== db.isImport;
    if (
      ![...db.flushed].some(isRefused) &&
      !db.slots.some(({ key, isChanged }) => isChanged && isRefused(key))
    )
      return;
    throw new Aborted(
      db.isImport
        ? 'ERR the import does not include this database'
        : 'READONLY this database is read-only until kvraft import redis has completed',
    );
  }

  get #saved(): Saved {
    return this.#metadata.value ?? NONE;
  }

  #control(db: Database, [name, token = '', ...args]: readonly string[]): Reply {
    if (name === IMPORT.status) return JSON.stringify(this.#status(db));
    if (name === IMPORT.begin) return this.#begin(db, token, args);
    const saved = this.#saved;
    requireAccess(db, saved.following);
    if (!this.isActive || token !== saved.token)
      throw new RedisError('FENCED another command has taken over or ended the import');
    const [checkpoint, fault] = args;
    db.isImport = true;
    if (name === IMPORT.end)
      db.afterCommit.push(() => {
        this.#metadata.value = { ...NONE, switched: distinct([...saved.switched, ...saved.following]) };
        this.#holdExpiry(false, db.context.stampMs);
      });
    else if (fault !== undefined) {
      const state = IMPORTER_STATES.find((each) => each === checkpoint) ?? syntaxError();
      const report = { state, fault: decodeUtf8(fault), atMs: db.context.stampMs };
      db.afterCommit.push(() => (this.#metadata.value = { ...saved, report }));
    } else if (checkpoint !== undefined)
      db.afterCommit.push(() => (this.#metadata.value = { ...saved, checkpoint }));
    return OK;
  }

  /** Omits the databases that the user cannot read. */
  #status({ context: { permissions } }: Database): ImportStatus & { readonly takesReports: true } {
    const { following, switched, checkpoint } = this.#saved;
    const isReadable = (database: number): boolean => {
      const { start, end } = rangeOf(databasePrefix(database));
      return permissions?.mayRange('read', start, end) !== false;
    };
    return {
      following: following.filter(isReadable),
      switched: switched.filter(isReadable),
      checkpoint: following.every(isReadable) ? checkpoint : '',
      // An importer of version 0.6 reports only if it finds this field.
      takesReports: true,
    };
  }

  #begin(db: Database, token: string, args: readonly string[]): Reply {
    const startsOver = args[0] === START_OVER;
    const following = distinct(args.slice(startsOver ? 1 : 0).map((arg) => databaseIndex(arg, db.databases)));
    const [saved, { keys }] = [this.#saved, this.#parts];
    if (following.length === 0) syntaxError();
    requireAccess(db, following);
    if (this.isActive && String(following) !== String(saved.following))
      fail(
        `an import with --db ${String(saved.following)} is incomplete: complete it, or end it with --detach`,
      );
    if (!this.isActive && !startsOver && following.some((database) => saved.switched.includes(database)))
      fail(ALREADY_SWITCHED);
    if (keys.clock.epochMs === null) return null;
    if (!this.isActive && this.#earlierKeys(1).size > 0) {
      db.afterCommit.push(() => this.#moveEarlierKeys());
      return null;
    }
    db.afterCommit.push(() => {
      if (!this.isActive) this.#holdExpiry(true, db.context.stampMs);
      const { report: _earlier, ...kept } = saved;
      this.#metadata.value = { ...kept, following, token };
    });
    return saved.checkpoint;
  }

  /** Some of the keys whose expiry times, or those of their fields, come from an earlier import. */
  #earlierKeys(limit: number): Set<string> {
    const { expiry } = this.#parts.keys;
    const due = expiry.imported(limit);
    return new Set((due.length > 0 ? due : expiry.fields.imported(limit)).map(({ key }) => key));
  }

  /** Moves one batch of the keys of an earlier import to the wall clock, so that they keep expiring during the next. */
  #moveEarlierKeys(): void {
    const { keys, options } = this.#parts;
    let bytes = 0;
    for (const key of this.#earlierKeys(options.purgedRecordsMax)) {
      const record = keys.stored(key) as Uint8Array;
      keys.beginTransaction(0);
      if (keys.isVisible(record, key)) keys.touch(key, record, this.#withWallTimes(record));
      else keys.removeGone(key, record);
      if ((bytes += record.length) >= options.purgedBytesMax) return;
    }
  }

  #withWallTimes(record: Uint8Array): Uint8Array {
    const { imported, wall } = timeBase;
    const moved = recordTimeBase(record) === imported ? changeRecord(record, { timeBase: wall }) : record;
    return fieldTimesOf(moved)?.base === imported
      ? rebaseFields(moved, wall, this.#parts.keys.clock.offsets)
      : moved;
  }

  #holdExpiry(isHeld: boolean, stampMs: number): void {
    const { keys, atomicRemoval } = this.#parts;
    const [, downtimeMs, epochMs] = keys.clock.offsets;
    atomicRemoval.moveClock([0, downtimeMs, epochMs, isHeld ? 0 : epochMs], keys.clock.epochMsMax, stampMs);
  }
}

const distinct = (databases: readonly number[]): number[] => [...new Set(databases)].sort((a, b) => a - b);

function requireAccess(db: Database, databases: readonly number[]): void {
  const { permissions } = db.context;
  if (permissions === null && db.accesses === null) return;
  // Redis has no imports. One takes whole databases away from their clients, as a flush does.
  if (permissions?.hasKeyPatterns === true && permissions.denies('flushdb'))
    throw db.deniedCommand('flushdb', 'write');
  for (const database of databases)
    for (const right of ['read', 'write'] as const) db.within(database, () => db.requireAll(right));
}
