/**
 * Computes the keys that an append-only file leads to. It does so outside the cluster, because the commands assume that no other
 * keys exist, and cannot be repeated. Import this module on demand: in kvraft-client, it is empty.
 */
import { DATABASES_MAX, type Commands } from '../../api/collections/commands.ts';
import { missingDatabase, type KeyPart, type Loss, type RdbItem } from '../../api/redis/rdb/items.ts';
import { listLibraries, loadLibraries } from '../libraries.ts';
import { KeyLoader } from '../rdb/key-loader.ts';
import { CommandApplier } from './command-applier.ts';
import { causeIn } from './placeholders.ts';
import { TemporaryRedis } from './temporary-redis.ts';

/** Some of the contents of a file. All items precede its first command. */
export interface Chunk {
  readonly items: readonly RdbItem[];
  readonly commands: Commands;
}

/** Further losses are not counted, so that their memory is bounded. */
const LOSSES_MAX = 100_000;

export class AofReplay implements AsyncDisposable {
  /** The number of keys that `items` omits because they have expired. It is known once `items` has ended. */
  expiredCount = 0;
  readonly #redis: TemporaryRedis;
  readonly #applier: CommandApplier;
  readonly #losses = new Map<string, Loss>();
  readonly #kinds = new Set<string>();

  private constructor(redis: TemporaryRedis) {
    this.#redis = redis;
    this.#applier = new CommandApplier(redis, (loss) => this.#lose(loss));
  }

  static async open(signal: AbortSignal): Promise<AofReplay> {
    return new AofReplay(await TemporaryRedis.open(signal));
  }

  async addFile(chunks: AsyncIterable<Chunk>): Promise<void> {
    await using loader = new KeyLoader(this.#redis.write);
    for await (const { items, commands } of chunks) {
      await loader.add(items);
      for (const item of items) if (item.kind === 'loss') this.#addLoss(item);
      const libraries = items.filter((item) => item.kind === 'library');
      const { read: send, write } = this.#redis;
      for (const loss of await loadLibraries({ send, write }, libraries)) this.#lose(loss);
      if (commands.length > 0) await loader.finish();
      await this.#applier.add(commands);
    }
    await loader.finish();
    await this.#applier.endFile();
  }

  /** Yields the result like the items of an RDB file. */
  async *items(): AsyncGenerator<RdbItem[], void> {
    let [keys, isSkipping] = [0, false];
    const itemsFor = (part: KeyPart): RdbItem[] => {
      if (part.isFirst) [keys, isSkipping] = [keys + 1, false];
      if (isSkipping) return [];
      const database = this.#applier.originalOf(part.database);
      const cause = database >= DATABASES_MAX ? missingDatabase(DATABASES_MAX) : causeIn(part);
      if (cause === null) return [{ ...part, database }];
      isSkipping = true;
      return [{ kind: 'loss', ...cause, name: part.name, database, isSkipped: true }];
    };
    yield [...this.#losses.values(), ...((await listLibraries(this.#redis.read)) ?? [])];
    for await (const parts of this.#redis.parts()) yield parts.flatMap(itemsFor);
    this.expiredCount = this.#redis.keyCount - keys;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#redis[Symbol.asyncDispose]();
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
