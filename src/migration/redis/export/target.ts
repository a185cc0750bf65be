/**
 * The Redis that an export writes to. Every write but `deleteDirectly` is a transaction that watches and advances the checkpoint,
 * so it applies at most once, and only to the state for which it was computed.
 */
import { randomUUID } from 'node:crypto';
import {
  call,
  databaseNumbers,
  DEFAULT_DATABASES,
  ReplyError,
  type Commands,
  type RedisKey,
  type RedisReply,
  type Send,
} from '../../../api/collections/commands.ts';
import { invalid, KvraftError } from '../../../common/errors.ts';
import type { Reporter } from '../../../common/reporter.ts';
import { NotMaster, MasterCheck } from '../master-check.ts';
import type { RedisConnection } from '../redis-connection.ts';
import { canExpireFields, readInfo, type RedisInfo } from '../redis-info.ts';
import { isOutOfMemory } from '../transient.ts';
import { writeCountOf, writesIn, type WriteCount } from '../write-count.ts';
import { canExpire, type ChangeTracker } from './changes/change-tracker.ts';
import { basesOf, effectsOf, type Bases } from './changes/effects.ts';
import {
  CHECKPOINT_KEY,
  parseExportCheckpoint,
  type ExportCheckpoint,
  type ClusterPosition,
} from './checkpoint.ts';
import {
  ComparisonNeeded,
  DeposedTarget,
  isTargetFull,
  missingFieldExpiry,
  Refusal,
  TargetFailure,
} from './failures.ts';
import { commandForRedis6 } from './redis-6.ts';

/** Redis 6.2 returns one section for each INFO. */
const SECTIONS = ['server', 'replication', 'stats', 'commandstats'];
/** After this many transactions were aborted by the expiry of a key, keys that can expire are written as a whole. */
const PATCH_ATTEMPTS_MAX = 3;

export interface Observation {
  readonly fields: RedisInfo['fields'];
  readonly count: WriteCount;
  readonly stored: ExportCheckpoint | null;
}

type Progress = ClusterPosition & Pick<ExportCheckpoint, 'state'>;

export class Target {
  readonly address: string;
  /** In ascending order. */
  databases: readonly number[];
  /** True while an export of all databases does not know their number yet, and `databases` has only the default ones. */
  awaitsCount: boolean;
  /** What the last successful transaction has recorded, or null before the first. */
  progress: Progress | null = null;
  /** The write commands that are accounted for, or null before `observe`. */
  count: WriteCount | null = null;
  isRedis6 = false;
  canExpireFields = false;
  readonly #connection: RedisConnection;
  readonly #master: MasterCheck;
  readonly #wantsAll: boolean;
  readonly #isShared: boolean;
  readonly #home: number;
  readonly #owner = randomUUID();
  /** The databases that this connection has selected successfully. */
  readonly #selectable = new Set<string>();
  #sequence = 0;
  #evictions = 0;
  /** The writes of a copy that wait for the transaction in progress. */
  #group: { commands: Commands; readonly replies: Promise<readonly RedisReply[]> } | null = null;
  #writing: Promise<unknown> = Promise.resolve();

  /** `databases` is null for all. With `isShared`, other clients are allowed to write. */
  constructor(
    connection: RedisConnection,
    databases: readonly number[] | null,
    isShared: boolean,
    reporter: Reporter,
  ) {
    this.address = connection.address;
    this.databases = databases?.toSorted((a, b) => a - b) ?? databaseNumbers(DEFAULT_DATABASES);
    this.#wantsAll = this.awaitsCount = databases === null;
    this.#connection = connection;
    this.#master = new MasterCheck(connection, reporter);
    this.#isShared = isShared;
    this.#home = Math.min(...this.databases);
  }

  /** Takes the number of databases in the state to export. Throws if that lacks a chosen one, or has changed during an export of all. */
  adoptCount(count: number): void {
    if (this.awaitsCount) this.databases = databaseNumbers(count);
    this.awaitsCount = false;
    if (this.#wantsAll && count !== this.databases.length)
      throw new Refusal('the setting redisDatabases has changed: run the export again with --overwrite');
    if ((this.databases.at(-1) ?? 0) >= count)
      throw invalid(`kvraft has only the databases 0 to ${count - 1}`);
  }

  readonly isExported = ({ database, name }: RedisKey): boolean =>
    this.databases.includes(database) && !(name === CHECKPOINT_KEY && database === this.#home);

  /** Only for commands that change no data. */
  readonly send: Send = (database, commands) =>
    this.#connection.send(database, commands).catch((error: unknown) => {
      throw error instanceof KvraftError ? this.#failure(error) : error;
    });

  /** Writes a part of a copy, after `beginCopy`. Concurrent calls share a transaction. */
  readonly write: Send = async (database, commands) => {
    const group = (this.#group ??= { commands: [], replies: this.#writing.then(() => this.#writeGroup()) });
    this.#writing = group.replies.catch(() => undefined);
    const start = group.commands.length + 1;
    group.commands = group.commands.concat([['SELECT', String(database)]], commands);
    return (await group.replies).slice(start, start + commands.length);
  };

  /** Runs DEL commands outside a transaction, which a full Redis refuses. It cannot update the checkpoint either, so it deletes that first. */
  deleteDirectly(
    position: ClusterPosition,
    database: number,
    commands: Commands,
  ): Promise<readonly RedisReply[]> {
    const replies = this.#writing.then(async () => {
      const { count } = await this.#inspect();
      // The commands count even if their replies are lost.
      this.count = { ...count, writes: count.writes + commands.length + 1 };
      await this.#call([['DEL', CHECKPOINT_KEY]]);
      this.progress = { ...position, state: 'copying' };
      return commands.length === 0 ? [] : this.#call(commands, database);
    });
    this.#writing = replies.catch(() => undefined);
    return replies;
  }

  /** The address can name another server after a failover. */
  async reconnect(): Promise<void> {
    await this.#writing;
    this.#connection.relocate();
    this.#selectable.clear();
  }

  /** Starts watching the checkpoint. It is read last, so that it covers every transaction that the count includes. */
  async observe(): Promise<Observation> {
    const [, sections, [text]] = await Promise.all([
      this.#call([['UNWATCH'], ['WATCH', CHECKPOINT_KEY]]),
      Promise.all(SECTIONS.map((section) => readInfo((_, commands) => this.#call(commands), section))),
      this.#call([['GET', CHECKPOINT_KEY]]),
    ]);
    const fields = new Map(sections.flatMap((section) => [...section.fields]));
    this.#master.noteReplicas({ fields, databases: [] });
    const count = writeCountOf(fields);
    this.count ??= count;
    this.isRedis6 = Number.parseInt(fields.get('redis_version') ?? '') < 7;
    this.canExpireFields = canExpireFields(fields);
    return { fields, count, stored: parseExportCheckpoint(text) };
  }

  /** Takes over the checkpoint, and marks Redis as inconsistent until the next `apply`. */
  async beginCopy(position: ClusterPosition): Promise<void> {
    // A transaction with an unknown outcome may have used the next number.
    this.#sequence++;
    do this.#evictions = evictionsOf(await this.#inspect());
    while ((await this.#execute([], { ...position, state: 'copying' })) === null);
  }

  /** Moves Redis to a position. After a `TargetFailure`, call it again with the same changes. */
  async apply(position: ClusterPosition, changes?: ChangeTracker): Promise<void> {
    const replies = await this.#commit({ ...position, state: 'consistent' }, async (attempt) =>
      changes === undefined
        ? []
        : [
            ...(this.isRedis6 ? [] : changes.libraryCommands),
            ...effectsOf(changes, await this.#confirm(basesOf(changes), attempt)),
          ],
    );
    const error = replies.find((reply) => reply instanceof ReplyError);
    if (error !== undefined) await this.#invalidate(`Redis could not apply a change: ${error.message}`);
  }

  /** Throws if a failover has replaced this Redis, because it will then lose all that it gets. */
  async confirmMaster(): Promise<void> {
    await this.#master.confirm().catch((error: unknown) => {
      throw error instanceof NotMaster ? new DeposedTarget(error.message) : error;
    });
  }

  /** Queues commands in a transaction that never runs, and returns the replies, which show whether Redis allows them. */
  async rehearse(commands: Commands): Promise<readonly RedisReply[]> {
    const connection = this.#connection.clone();
    try {
      await call(connection.send, 0, ['MULTI']);
      return await connection.send(0, commands);
    } catch (error) {
      throw error instanceof KvraftError ? this.#failure(error) : error;
    } finally {
      connection.close();
    }
  }

  /** Removes the checkpoint. */
  async finish(): Promise<void> {
    await this.confirmMaster();
    await this.#commit(null, async () => []);
  }

  #writeGroup(): Promise<readonly RedisReply[]> {
    const commands = this.#group?.commands ?? [];
    this.#group = null;
    return this.#commit(this.progress, async () => commands);
  }

  async #commit(
    progress: Progress | null,
    build: (attempt: number) => Promise<Commands>,
  ): Promise<readonly RedisReply[]> {
    for (let attempt = 0; ; attempt++) {
      const seen = await this.#inspect();
      const sequence = seen.stored?.owner === this.#owner ? seen.stored.sequence : -1;
      if (evictionsOf(seen) > this.#evictions)
        await this.#invalidate('Redis has evicted keys, possibly exported ones: raise its maxmemory');
      this.#evictions = evictionsOf(seen);
      if (sequence < this.#sequence) throw new ComparisonNeeded('Redis has lost data');
      // A higher number means that only the reply to this transaction was lost.
      const replies =
        sequence > this.#sequence
          ? this.#committed(progress, [])
          : await this.#execute(await build(attempt), progress);
      if (replies !== null) return replies;
    }
  }

  /** Redis no longer has the state that its checkpoint names. The operator must see that now, and not only when the next copy begins. */
  async #invalidate(reason: string): Promise<never> {
    const { progress } = this;
    if (progress?.state !== 'consistent') throw new ComparisonNeeded(reason);
    this.progress = { ...progress, state: 'copying' };
    try {
      await this.beginCopy(progress).catch((error: unknown) => {
        if (!isTargetFull(error)) throw error;
        return this.deleteDirectly(progress, this.#home, []);
      });
    } catch (error) {
      // Repeating the batch would hide the damage.
      if (!(error instanceof TargetFailure)) throw error;
    }
    throw new ComparisonNeeded(reason);
  }

  /** Like `observe`, but throws unless this export is the only writer. */
  async #inspect(): Promise<Observation> {
    if (this.#connection.isReplaced()) throw this.#unavailable('has failed over');
    const seen = await this.observe();
    const { fields, count, stored } = seen;
    if (fields.get('role') === 'slave')
      throw this.#unavailable(
        `is a read-only replica of ${fields.get('master_host')}:${fields.get('master_port')}`,
      );
    const isTakenOver = stored !== null && stored.owner !== this.#owner && stored.runId === count.runId;
    if (isTakenOver && this.progress !== null) throw new Refusal('another export has taken over this Redis');
    const known = [this.count, stored].flatMap((each) => (each?.runId === count.runId ? [each.writes] : []));
    this.count = count;
    if (known.length === 0) {
      this.#evictions = 0;
      // A promoted replica has counted the writes of this export too. The delay before the retry shows whether others write.
      throw this.#unavailable('has restarted or failed over');
    }
    if (this.#isShared || count.writes <= Math.max(...known)) return seen;
    if (stored?.owner === this.#owner) {
      const abandoned = JSON.stringify({ ...stored, state: 'abandoned' });
      await this.#call([['SET', CHECKPOINT_KEY, abandoned]]).catch(() => undefined);
    }
    throw new Refusal(
      'another client is writing to Redis, and the export would overwrite its data: stop that client, or use --shared if it writes only to other databases',
    );
  }

  /** Returns the bases that Redis has. One can have expired there although kvraft renewed it in time; if it does so later, EXEC fails. */
  async #confirm(bases: Bases, attempt: number): Promise<Bases> {
    const wanted = [...bases].filter(([, { record }]) => attempt < PATCH_ATTEMPTS_MAX || !canExpire(record));
    const confirmed = this.databases.map(async (database) => {
      const group = wanted.filter(([, base]) => base.database === database);
      if (group.length === 0) return [];
      const watches = group.flatMap(([, { name, record }]) => (canExpire(record) ? [['WATCH', name]] : []));
      const replies = await this.#call(
        [...watches, ...group.map(([, { name }]) => ['EXISTS', name])],
        database,
      );
      return group.filter((_, at) => replies[watches.length + at] === 1);
    });
    return new Map((await Promise.all(confirmed)).flat());
  }

  /** Returns null if a watched key has changed. */
  async #execute(commands: Commands, progress: Progress | null): Promise<readonly RedisReply[] | null> {
    if (!this.canExpireFields && commands.some(([name]) => name === 'HPEXPIREAT')) throw missingFieldExpiry();
    await this.#checkDatabases(commands);
    const { runId, writes } = this.count as WriteCount;
    const count = { runId, writes: writes + writesIn(commands) + 1 };
    const own = { databases: this.databases.join(), owner: this.#owner, sequence: this.#sequence + 1 };
    const checkpoint: ExportCheckpoint | null = progress && { ...progress, ...own, ...count };
    const replies = await this.#call([
      ['MULTI'],
      checkpoint === null ? ['DEL', CHECKPOINT_KEY] : ['SET', CHECKPOINT_KEY, JSON.stringify(checkpoint)],
      ...(this.isRedis6 ? commands.map(commandForRedis6) : commands),
      ['EXEC'],
    ]);
    const results = replies.at(-1) as readonly RedisReply[] | null;
    if (results === null) return null;
    this.count = count;
    return this.#committed(progress, results.slice(1));
  }

  #committed(progress: Progress | null, replies: readonly RedisReply[]): readonly RedisReply[] {
    this.#sequence++;
    this.progress = progress ?? this.progress;
    return replies;
  }

  /** A block continues in the wrong database after a failed SELECT. */
  async #checkDatabases(commands: Commands): Promise<void> {
    for (const [name, database = ''] of commands) {
      if (name !== 'SELECT' || this.#selectable.has(database)) continue;
      await this.#call([['SELECT', database]]);
      this.#selectable.add(database);
    }
  }

  async #call(commands: Commands, database = this.#home): Promise<readonly RedisReply[]> {
    const replies = await this.send(database, commands);
    const error = replies.find((reply) => reply instanceof ReplyError);
    if (error !== undefined) throw this.#failure(error);
    return replies;
  }

  #failure(error: KvraftError): TargetFailure {
    const advice = isOutOfMemory(error)
      ? ' Raise maxmemory, or run the export again with --force if kvraft now has less data'
      : '';
    return new TargetFailure(
      error,
      error instanceof ReplyError ? `Redis at ${this.address}: ${error.message}${advice}` : error.message,
    );
  }

  #unavailable(reason: string): TargetFailure {
    return this.#failure(new KvraftError('UNREACHABLE', `Redis at ${this.address} ${reason}`));
  }
}

const evictionsOf = ({ fields }: Observation): number => Number(fields.get('evicted_keys') ?? 0);
