/** Writes parsed RDB keys to a cluster. Each replaces its key, so a load can be repeated. */
import type { KeyPart, RdbItem } from '../../api/redis/rdb/items.ts';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import {
  ReplyError,
  type CollectionType,
  type Commands,
  type RedisKey,
  type Send,
} from '../../api/collections/commands.ts';
import { rowBytes } from '../../api/collections/read.ts';
import { CollectionWriter, commandsFor, partialName } from '../../api/collections/write.ts';
import { KvraftError } from '../../common/errors.ts';
import { HashOrder, type LargeWriter, type SortProgress } from './hash-order.ts';
import { HeldStream } from './held-stream.ts';

/** A request ends at either limit. */
const REQUEST = { commands: 1_000, bytes: 256 * 1024 } as const;
const IN_FLIGHT_MAX = 4;

/** The commands for several small keys of one database. The first argument of each is its key. */
interface Batch {
  readonly database: number;
  readonly commands: (readonly string[])[];
  keys: number;
  bytes: number;
}

/** Stores keys without commands. */
export interface DirectWrites {
  /** Stores a key that has a single part, or returns false. */
  put(part: KeyPart): boolean;
  sortedSetWriter(key: RedisKey, progress: SortProgress): LargeWriter;
  hashWriter(key: RedisKey, progress: SortProgress): LargeWriter;
}

export class KeyLoader implements AsyncDisposable {
  /** The number of keys that the store has acknowledged. */
  keys = 0;
  readonly #send: Send;
  readonly #progress: SortProgress;
  readonly #direct: DirectWrites | undefined;
  /** These never reject; `#failure` has the first error. */
  readonly #inFlight = new Set<Promise<void>>();
  #failure: { readonly error: unknown } | null = null;
  #batch: Batch | null = null;
  /** The key whose next part is expected. `written` settles when the earlier parts have been written. */
  #large: { readonly writer: LargeWriter; written: Promise<void> } | null = null;
  #stream: HeldStream | null = null;
  #canRestore: boolean | undefined;

  constructor(send: Send, progress: SortProgress, direct?: DirectWrites) {
    this.#send = send;
    this.#progress = progress;
    this.#direct = direct;
  }

  /** Resolves when there is capacity for more. Rejects if an earlier write has failed. */
  async add(items: readonly RdbItem[]): Promise<void> {
    for (const item of items) {
      if (item.kind === 'loss' && item.isSkipped) await this.#discard();
      if (item.kind !== 'key') continue;
      const { type, name, rows } = item;
      const isWhole = item.isFirst && !item.hasMore;
      if (isWhole && this.#direct?.put(item) === true) this.keys++;
      else if (type === 'string') this.#addSmall(item, [['SET', name, rows[0]?.[0] as string]]);
      else if (type === 'stream') await this.#addStream(item);
      else if (isWhole) this.#addSmall(item, [['DEL', name], ...commandsFor(type, name, rows)]);
      else this.#addLarge(item, type);
      if (this.#inFlight.size >= IN_FLIGHT_MAX || this.#failure !== null)
        await this.#waitForFewerThan(IN_FLIGHT_MAX);
    }
  }

  /** Resolves when all complete keys have been acknowledged. */
  async finish(): Promise<void> {
    this.#flush();
    await this.#waitForFewerThan(1);
  }

  /** Waits for the requests in flight, and removes the temporary data of an incomplete key. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#discard();
  }

  #addSmall({ database, name, expiresAtMs }: KeyPart, commands: Commands): void {
    if (this.#batch?.database !== database) this.#flush();
    const batch = (this.#batch ??= { database, commands: [], keys: 0, bytes: 0 });
    for (const command of commands) {
      batch.commands.push(command);
      batch.bytes += rowBytes(command);
    }
    if (expiresAtMs !== null) batch.commands.push(['PEXPIREAT', name, String(expiresAtMs)]);
    batch.keys++;
    if (batch.commands.length >= REQUEST.commands || batch.bytes >= REQUEST.bytes) this.#flush();
  }

  #flush(): void {
    if (this.#batch !== null) void this.#track(this.#write(this.#batch));
    this.#batch = null;
  }

  async #write({ database, commands, keys }: Batch): Promise<void> {
    const replies = await this.#send(database, commands);
    const at = replies.findIndex((reply) => reply instanceof ReplyError);
    if (at >= 0) throw naming({ database, name: commands[at]?.[1] ?? '' }, replies[at]);
    this.keys += keys;
  }

  /** The parts of one key are written one after another, because `send` need not keep the order of concurrent requests. */
  #addLarge(part: KeyPart, type: CollectionType): void {
    const large = this.#large ?? { writer: this.#writerOf(part, type), written: Promise.resolve() };
    const write = async (): Promise<void> => {
      if (this.#failure !== null) return large.writer.discard();
      await large.writer.add(part.rows);
      if (part.hasMore) return;
      await large.writer.finishAt(part.expiresAtMs);
      this.keys++;
    };
    large.written = this.#track(large.written.then(write), part);
    this.#large = part.hasMore ? large : null;
  }

  /** A command changes all trees of a sorted set or of a hash with TTLs, and no order of its rows suits them all. */
  #writerOf(key: RedisKey, type: CollectionType): LargeWriter {
    if (type === 'zset' && this.#direct !== undefined)
      return this.#direct.sortedSetWriter(key, this.#progress);
    if (type === 'hash' && this.#direct !== undefined) return this.#direct.hashWriter(key, this.#progress);
    const writer = new CollectionWriter(this.#send, key, type);
    return type === 'hash' || type === 'set' ? new HashOrder(writer, this.#progress) : writer;
  }

  async #addStream(part: KeyPart): Promise<void> {
    (this.#stream ??= new HeldStream()).add(part.rows);
    if (part.hasMore) return;
    using stream = this.#stream;
    this.#stream = null;
    if (!stream.isLarge && (this.#canRestore ??= await this.#probeRestore(part)))
      return this.#addSmall(part, [['RESTORE', part.name, '0', stream.payload(), 'REPLACE']]);
    for await (const { rows, hasMore } of stream.parts()) {
      this.#addLarge({ ...part, rows, hasMore }, 'stream');
      await this.#waitForFewerThan(IN_FLIGHT_MAX);
    }
  }

  /** A role can deny RESTORE. The probe has already expired, but a live import keeps such keys. */
  async #probeRestore({ database, name }: RedisKey): Promise<boolean> {
    const probe = partialName(name);
    try {
      const [reply] = await this.#send(database, [
        ['RESTORE', probe, '1', new HeldStream().payload(), 'ABSTTL'],
        ['DEL', probe],
      ]);
      return !(reply instanceof ReplyError);
    } catch (error) {
      if (error instanceof KvraftError && error.outcome === 'not-applied' && !error.retryable) return false;
      throw error;
    }
  }

  async #discard(): Promise<void> {
    this.#stream?.[Symbol.dispose]();
    await Promise.all(this.#inFlight);
    await this.#large?.writer.discard();
    this.#stream = this.#large = null;
  }

  #track(write: Promise<void>, key?: RedisKey): Promise<void> {
    const settled = write
      .catch(
        (error: unknown) =>
          void (this.#failure ??= { error: key === undefined ? error : naming(key, error) }),
      )
      .finally(() => this.#inFlight.delete(settled));
    this.#inFlight.add(settled);
    return settled;
  }

  async #waitForFewerThan(count: number): Promise<void> {
    while (this.#inFlight.size >= count && this.#failure === null) await Promise.race(this.#inFlight);
    if (this.#failure !== null) throw this.#failure.error;
  }
}

const naming = ({ database, name }: RedisKey, error: unknown): unknown =>
  error instanceof ReplyError
    ? new ReplyError(`${error.message} (key ${JSON.stringify(decodeUtf8(name))} of database ${database})`)
    : error;
