/**
 * Writes the lists, sorted sets and streams of each queue all at once or not at all, because a running worker that finds one of
 * them creates the others. They belong to one queue if their names are the same up to the last colon, such as `bull:mail:`.
 */
import { redisKeyOf, type RedisKey, type Send } from '../../api/collections/commands.ts';
import type { Source } from '../../api/collections/read.ts';
import { CollectionWriter, KEEP_ALIVE_MS } from '../../api/collections/write.ts';
import { textOf } from '../../base/byte-strings.ts';
import { stageCollection } from '../../api/collections/copy.ts';
import type { SavedKey } from './saved-keys.ts';

/** The limit for one request. A prefix with more collections is no single queue, and is written in parts. */
const COLLECTIONS_MAX = 1_000;

export interface QueueKey extends SavedKey {
  readonly collection: Source;
}

interface Member extends Pick<SavedKey, 'key' | 'ttlMs'> {
  readonly writer: CollectionWriter;
}

/** Takes keys in their order, so a queue is complete at the first key without its prefix. */
export class StagedQueues implements AsyncDisposable {
  /** For each queue that was left out, the key that another client had created. */
  readonly taken: Buffer[] = [];
  readonly #write: Send;
  readonly #onWritten: (keys: number) => void;
  /** The queues that can get more keys, by their prefix. */
  readonly #open = new Map<string, Member[]>();
  readonly #unfinished = new Set<CollectionWriter>();
  readonly #timer = setInterval(() => {
    for (const writer of this.#unfinished) void writer.keepAlive();
  }, KEEP_ALIVE_MS);

  constructor(write: Send, onWritten: (keys: number) => void) {
    this.#write = write;
    this.#onWritten = onWritten;
  }

  /** Copies the collections to temporary keys, and renames those of the queues that are complete. */
  async add(keys: readonly QueueKey[]): Promise<void> {
    const complete: Member[][] = [];
    const close = (prefix: string): void => {
      complete.push(this.#open.get(prefix) as Member[]);
      this.#open.delete(prefix);
    };
    for (const member of await settled(keys.map((key) => this.#stage(key)))) {
      if (member === null) continue;
      const text = textOf(member.key);
      for (const prefix of this.#innermostFirst()) if (!text.startsWith(prefix)) close(prefix);
      const prefix = text.slice(0, text.lastIndexOf(':') + 1);
      const members = this.#open.get(prefix) ?? [];
      this.#open.set(prefix, members);
      if (members.push(member) === COLLECTIONS_MAX || prefix === '') close(prefix);
    }
    await settled(complete.map((members) => this.#commit(members)));
  }

  /** Renames the collections of the last queues. */
  async finish(): Promise<void> {
    for (const prefix of this.#innermostFirst()) await this.#commit(this.#open.get(prefix) as Member[]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all(Array.from(this.#unfinished, (writer) => writer.discard()));
  }

  /** The log of a job, such as `bull:mail:7:logs`, must come back before its queue. */
  #innermostFirst(): string[] {
    return [...this.#open.keys()].sort((a, b) => b.length - a.length);
  }

  async #stage({ key, ttlMs, collection }: QueueKey): Promise<Member | null> {
    const writer = new CollectionWriter(this.#write, redisKeyOf(textOf(key)) as RedisKey, collection.type);
    this.#unfinished.add(writer);
    return (await stageCollection(collection, writer)) ? { key, ttlMs, writer } : null;
  }

  async #commit(members: readonly Member[]): Promise<void> {
    const taken = await CollectionWriter.finishTogether(members);
    for (const { writer } of members) this.#unfinished.delete(writer);
    if (taken === null) this.#onWritten(members.length);
    else this.taken.push(taken.key);
  }
}

/** Like `Promise.all`, but a failure waits for the other writes, so that they are counted or cleaned up. */
export async function settled<T>(writes: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(writes);
  return Promise.all(writes);
}
