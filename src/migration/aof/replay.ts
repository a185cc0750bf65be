/**
 * Computes the keys that an append-only file leads to. It needs empty databases, because the commands assume that no other
 * keys exist, and cannot be repeated. Import this module on demand: in kvraft-client, it is empty.
 */
import type { Commands, RedisKey } from '../../api/collections/commands.ts';
import { missingDatabase, type KeyPart, type Loss, type RdbItem } from '../../api/redis/rdb/items.ts';
import { supports } from '../../common/releases.ts';
import type { KeyNames } from '../key-names.ts';
import { listLibraries, loadLibraries } from '../libraries.ts';
import type { SortProgress } from '../rdb/hash-order.ts';
import { KeyLoader } from '../rdb/key-loader.ts';
import { CommandApplier } from './command-applier.ts';
import type { DirectRedis } from './direct-redis.ts';
import { causeIn } from './placeholders.ts';

export { TemporaryRedis } from './temporary-redis.ts';

/** Some of the contents of a file. All items precede its first command. */
export interface Chunk {
  readonly items: readonly RdbItem[];
  readonly commands: Commands;
}

/** Further losses are not counted, so that their memory is bounded. */
const LOSSES_MAX = 100_000;

/** Whether a field of the snapshot at the start of a file names Redis 8 or later. */
const isFromRedis8 = ({ name, value }: Extract<RdbItem, { kind: 'aux' }>): boolean =>
  name === 'redis-ver' && Number.parseInt(value ?? '', 10) >= 8;

export class AofReplay {
  /** The number of keys that `items` omits because they have expired. It is known once `items` has ended. */
  expiredCount = 0;
  readonly #redis: DirectRedis;
  readonly #applier: CommandApplier;
  readonly #losses = new Map<string, Loss>();
  readonly #kinds = new Set<string>();

  constructor(redis: DirectRedis) {
    this.#redis = redis;
    this.#applier = new CommandApplier(redis, (loss) => this.#lose(loss));
  }

  /** The commands that have failed because Redis leaves the order of a sorted list open. */
  get skippedCommands(): KeyNames {
    return this.#applier.openOrders.skipped;
  }

  async addFile(chunks: AsyncIterable<Chunk>, progress: SortProgress): Promise<void> {
    await using loader = new KeyLoader(this.#redis.write, progress, this.#redis);
    for await (const { items, commands } of chunks) {
      await this.#redis.keepPace();
      await loader.add(items);
      for (const item of items)
        if (item.kind === 'loss') this.#addLoss(item);
        else if (item.kind === 'aux' && isFromRedis8(item))
          this.#applier.capsEntriesRead = supports(this.#redis.release, 'faithfulReplay');
      const libraries = items.filter((item) => item.kind === 'library');
      const { read: send, write } = this.#redis;
      for (const loss of await loadLibraries({ send, write }, libraries)) this.#lose(loss);
      if (commands.length > 0) await loader.finish();
      await this.#applier.add(commands);
    }
    await loader.finish();
    await this.#applier.endFile();
  }

  /** Yields the result like the items of an RDB file. It deletes the keys that it reports as lost. */
  async *items(): AsyncGenerator<RdbItem[], void> {
    const { databaseCount, keyCount, write } = this.#redis;
    const { originals } = this.#applier;
    const lost: RedisKey[] = [];
    let [keys, isSkipping] = [0, false];
    const itemsFor = (part: KeyPart): RdbItem[] => {
      if (part.isFirst) [keys, isSkipping] = [keys + 1, false];
      if (isSkipping) return [];
      const database = originals.get(part.database) ?? part.database;
      const cause = database >= databaseCount ? missingDatabase(databaseCount) : causeIn(part);
      if (cause === null) return [database === part.database ? part : { ...part, database }];
      isSkipping = true;
      lost.push(part);
      return [{ kind: 'loss', ...cause, name: part.name, database, isSkipped: true }];
    };
    yield [...this.#losses.values(), ...((await listLibraries(this.#redis.read)) ?? [])];
    for await (const parts of this.#redis.parts()) {
      yield parts.flatMap(itemsFor);
      for (const { database, name } of lost.splice(0)) await write(database, [['DEL', name]]);
    }
    this.expiredCount = keyCount - keys;
  }

  /** Gives the databases the numbers that they have in `items`. Call this last. */
  renumber(): Promise<void> {
    const { databaseCount } = this.#redis;
    const pairs = [...this.#applier.originals].filter((pair) => Math.max(...pair) < databaseCount);
    return this.#redis.renumber(new Map(pairs));
  }

  #addLoss(loss: Loss): void {
    const { database, name } = loss;
    if (loss.isSkipped && database !== null) this.#applier.skip({ database, name }, loss);
    else this.#lose(loss);
  }

  #lose(loss: Loss): void {
    const { what, database, name } = loss;
    if (this.#losses.size < LOSSES_MAX || !this.#kinds.has(what))
      this.#losses.set(`${what} ${database} ${name}`, loss);
    this.#kinds.add(what);
  }
}
