/**
 * Writes the lists, sorted sets and streams of each queue all at once or not at all, because a running worker that finds one of
 * them creates the others. They belong to one queue if their names are the same up to the last colon, such as `bull:mail:`.
 */
import type { Timer } from '../../base/clock.ts';
import { redisKeyOf, type RedisKey, type Send } from '../collections/commands.ts';
import type { Source } from '../collections/read.ts';
import { CollectionWriter, KEEP_ALIVE_MS } from '../collections/write.ts';
import { stageCollection } from '../collections/copy.ts';
import type { SavedKey } from './key-source.ts';
import type { KeyStore } from './key-store.ts';

/** The limit for one request. A prefix with more collections is no single queue, and is written in parts. */
const COLLECTIONS_MAX = 1_000;

export interface QueueKey extends SavedKey {
  readonly collection: Source;
}

interface Member extends Pick<SavedKey, 'key' | 'ttlMs'> {
  readonly writer: CollectionWriter;
}

/** Takes keys in their order, so a queue is complete at the first key without its prefix. */
export class StagedQueues {
  /** For each queue that was left out, the key that another client had created. */
  readonly taken: string[] = [];
  readonly #write: Send;
  readonly #onWritten: (keys: number) => void;
  /** The queues that can get more keys, by their prefix. */
  readonly #open = new Map<string, Member[]>();
  readonly #unfinished = new Set<CollectionWriter>();
  #timer: Timer;

  constructor(store: KeyStore, onWritten: (keys: number) => void) {
    this.#write = store.redisWriter();
    this.#onWritten = onWritten;
    const keepAlive = (): Timer =>
      store.clock.setTimer(KEEP_ALIVE_MS, () => {
        for (const writer of this.#unfinished) void writer.keepAlive();
        this.#timer = keepAlive();
      });
    this.#timer = keepAlive();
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
      const { key } = member;
      for (const prefix of this.#innermostFirst()) if (!key.startsWith(prefix)) close(prefix);
      const prefix = key.slice(0, key.lastIndexOf(':') + 1);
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

  /** Discards what has not been renamed. Not all browsers have `await using`. */
  async close(): Promise<void> {
    this.#timer.cancel();
    await Promise.all(Array.from(this.#unfinished, (writer) => writer.discard()));
  }

  /** The log of a job, such as `bull:mail:7:logs`, must come back before its queue. */
  #innermostFirst(): string[] {
    return [...this.#open.keys()].sort((a, b) => b.length - a.length);
  }

  async #stage({ key, ttlMs, collection }: QueueKey): Promise<Member | null> {
    const writer = new CollectionWriter(this.#write, redisKeyOf(key) as RedisKey, collection.type);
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
