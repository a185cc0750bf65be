/** Applies the commands of an append-only file to empty databases, and tracks the keys that kvraft cannot represent. */
import { ReplyError, type RedisKey } from '../../api/collections/commands.ts';
import { rowBytes } from '../../api/collections/read.ts';
import { CAPPED_ENTRIES_READ } from '../../api/redis/import.ts';
import { libraryItem, lostLibrary, missingDatabase, type Loss } from '../../api/redis/rdb/items.ts';
import { databasePrefix } from '../../api/redis/request.ts';
import { invalid } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { keysOf, rightOf } from '../../state/redis/command.ts';
import { rowOf } from '../../state/redis/table.ts';
import { destinationOf, rewrite, wordOf, type Write } from '../redis/follow/translate.ts';
import { databaseArgument } from '../redis/selection.ts';
import type { DirectRedis } from './direct-redis.ts';
import { keyAfter } from './direct-writes.ts';
import { isSortWithTies, OpenOrders } from './open-orders.ts';
import { causeAt, placeholderCommands, type Cause } from './placeholders.ts';

type Args = readonly string[];

/** A request ends at either limit. */
const REQUEST = { commands: 250, bytes: 64 * 1024 } as const;

export class CommandApplier {
  /** True if the server that wrote the file caps ENTRIESREAD. */
  capsEntriesRead = false;
  readonly openOrders = new OpenOrders();
  readonly #redis: DirectRedis;
  readonly #count: number;
  readonly #lose: (loss: Loss) => void;
  /** The temporary database that holds each database of Redis, if SWAPDB has changed that. */
  readonly #swapped = new Map<number, number>();
  #selected = 0;
  #writes: Write[] = [];
  /** The names of the keys that `#writes` use, or null if they can use others. */
  #usedNames: Set<string> | null = new Set();
  #bytes = 0;

  /** `lose` receives the losses that have no placeholder, possibly several times each. */
  constructor(redis: DirectRedis, lose: (loss: Loss) => void) {
    this.#redis = redis;
    this.#count = redis.databaseCount;
    this.#lose = lose;
  }

  /** The database of Redis that each temporary database holds, if that has another number. */
  get originals(): Map<number, number> {
    const pairs = Array.from(this.#swapped, ([original, temporary]) => [temporary, original] as const);
    return new Map(pairs.filter(([temporary, original]) => temporary !== original));
  }

  async add(commands: readonly Args[]): Promise<void> {
    for (const args of commands) {
      if (isSortWithTies(args)) await this.#noteSort(args);
      this.#add(args);
      if (this.#writes.length >= REQUEST.commands || this.#bytes >= REQUEST.bytes) await this.flush();
    }
  }

  /** Applies the remaining commands. The next file starts in database 0. */
  async endFile(): Promise<void> {
    await this.flush();
    this.#selected = 0;
  }

  /** Replaces a key with a placeholder, at the next `flush`. */
  skip(key: RedisKey, cause: Cause): void {
    const { database, name } = key;
    const loss = { kind: 'loss', ...key, isSkipped: true } as const;
    if (database >= this.#count) this.#lose({ ...loss, ...missingDatabase(this.#count) });
    else if (databasePrefix(database).length + name.length > limits.keyBytesCeiling)
      this.#lose({ ...loss, what: 'longKey' });
    else for (const args of placeholderCommands(name, cause)) this.#queue({ database, args });
  }

  async flush(): Promise<void> {
    const writes = this.#writes.splice(0);
    if (writes.length > 0 && (await this.#refusalOf(writes)) !== null) await this.#applySingly(writes);
    this.#bytes = 0;
    this.#usedNames = new Set();
    await this.#redis.keepPace();
  }

  async #noteSort(args: Args): Promise<void> {
    const database = this.#temporaryOf(this.#selected);
    if (database >= this.#count) return;
    await this.flush();
    await this.openOrders.addSort({ database, args }, this.#redis.read);
  }

  async #applySingly(writes: readonly Write[]): Promise<void> {
    for (const write of writes) {
      const refusal = await this.#refusalOf([write]);
      if (refusal === null) continue;
      if (wordOf(write.args[0]) === 'function') {
        this.#lose(lostLibrary(libraryItem(write.args.join(' ')).name, refusal.message));
        continue;
      }
      const inherited = await this.#placeholderCauseOf(write);
      if (inherited === null && this.openOrders.skips(write, refusal)) continue;
      this.#skipWritten(
        write,
        inherited ?? unsupported(write.args, refusal.message.replace(/ \(in \S+\)$/, '')),
      );
      const failure = await this.#refusalOf(this.#writes.splice(0));
      if (failure !== null) throw failure;
    }
  }

  #add(args: Args): void {
    const name = wordOf(args[0]);
    if (name === 'select') this.#selected = databaseIn(args[1]);
    else if (name === 'swapdb') this.#swap(databaseIn(args[1]), databaseIn(args[2]));
    else if (name === 'function') this.#queue({ database: 0, args });
    else if (name === 'eval' || name === 'evalsha') throw invalid(SCRIPTS);
    else this.#addWrite(name, name === 'xgroup' && this.capsEntriesRead ? capped(args) : args);
  }

  #addWrite(name: string, original: Args): void {
    const database = this.#temporaryOf(this.#selected);
    const args = this.#withTemporaryDestination(name, original);
    const destination = destinationOf(name, args) ?? database;
    const commands = rewrite(name, args);
    if (commands.length === 0) return;
    if (name === 'flushall') this.#queue({ database: 0, args: ['FLUSHALL'] });
    else if (Math.max(database, destination) < this.#count) {
      for (const each of commands)
        if (rowOf(each) === undefined) this.#skipWritten({ database, args: each }, unsupported(args));
        else if (!this.#putDirectly({ database, args: each })) this.#queue({ database, args: each });
    } else if (destination === database) this.#skipWritten({ database, args }, missingDatabase(this.#count));
    else {
      this.skip(
        { database: destination, name: args[name === 'move' ? 1 : 2] ?? '' },
        missingDatabase(this.#count),
      );
      if (name === 'move' && database < this.#count) this.#queue({ database, args: ['DEL', args[1] ?? ''] });
    }
  }

  #temporaryOf(database: number): number {
    return this.#swapped.get(database) ?? database;
  }

  #swap(first: number, second: number): void {
    const held = this.#temporaryOf(first);
    this.#swapped.set(first, this.#temporaryOf(second)).set(second, held);
  }

  #withTemporaryDestination(name: string, args: Args): Args {
    const at = databaseArgument(name, args);
    if (at === null) return args;
    const database = this.#temporaryOf(databaseIn(args[at]));
    return args.with(at, String(database));
  }

  /** Such a write overtakes those in the queue, so it must not depend on them. Returns false if it has to be queued too. */
  #putDirectly(write: Write): boolean {
    const used = this.#usedNames;
    const part = used && keyAfter(wordOf(write.args[0]), write);
    if (used === null || part === null || (used.size > 0 && used.has(part.name))) return false;
    return (part.type === 'string' || !this.#redis.has(part)) && this.#redis.put(part);
  }

  #queue(write: Write): void {
    const command = rowOf(write.args);
    const names = command === undefined ? [] : keysOf(command, write.args);
    // The patterns of SORT name further keys.
    if (names.length === 0 || command?.name === 'sort') this.#usedNames = null;
    for (const name of names) this.#usedNames?.add(name);
    this.openOrders.add(write, names);
    this.#writes.push(write);
    this.#bytes += rowBytes(write.args);
  }

  /** An unknown command is assumed to write its first argument, as those of the common modules do. */
  #skipWritten({ database, args }: Write, cause: Cause): void {
    const command = rowOf(args);
    const names =
      command === undefined
        ? [args[1] ?? '']
        : keysOf(command, args).filter((_, at) => rightOf(command, at) === 'write');
    for (const name of names) this.skip({ database, name }, cause);
    if (names.length === 0 && database < this.#count)
      this.#lose({ kind: 'loss', ...cause, name: args.join(' '), database: null, isSkipped: false });
  }

  /** A command that fails on a placeholder has the cause of that placeholder. */
  async #placeholderCauseOf({ database, args }: Write): Promise<Cause | null> {
    const command = rowOf(args);
    for (const name of command === undefined ? [] : keysOf(command, args)) {
      const cause = await causeAt(this.#redis.read, { database, name });
      if (cause !== null) return cause;
    }
    return null;
  }

  /** Applies all writes and returns null, or applies none. */
  async #refusalOf(writes: readonly Write[]): Promise<ReplyError | null> {
    const commands: Args[] = [];
    let selected = 0;
    for (const { database, args } of writes) {
      if (database !== selected) commands.push(['SELECT', String((selected = database))]);
      commands.push(args);
    }
    try {
      await this.#redis.write(0, commands);
      return null;
    } catch (error) {
      if (error instanceof ReplyError) return error;
      throw error;
    }
  }
}

const SCRIPTS =
  'it contains scripts instead of their writes; start Redis with it, run SAVE, and load the snapshot';

const capped = (args: Args): Args =>
  args.map((arg, at) => (at >= 5 && wordOf(arg) === 'entriesread' ? CAPPED_ENTRIES_READ : arg));

function unsupported([name = '']: Args, reason?: string): Cause {
  const text = [name.toUpperCase(), ...(reason === undefined ? [] : [reason])].join(': ');
  return {
    what: 'command',
    detail: `(${text.slice(0, limits.describedCharsMax).replaceAll(/[^ -~]/g, '?')})`,
  };
}

function databaseIn(text = ''): number {
  if (/^\d{1,10}$/.test(text)) return Number(text);
  throw invalid('a command names an invalid database');
}
