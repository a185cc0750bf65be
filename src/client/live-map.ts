import { EventEmitter } from 'node:events';
import { KvraftError } from '../common/errors.ts';
import type { Client, Range, Watch, WatchEvent } from './client.ts';
import type { Entry } from './entry.ts';
import { bytesText, keyText } from './input.ts';
import type { LiveEvents, LiveMap } from './live.ts';
import type { Bytes, CallOptions } from './options.ts';

type Reading = Pick<Client, 'range' | 'watch'>;
type Condition = (error: KvraftError) => boolean;

/** True if the servers no longer have the snapshot being read or the next changes. */
const isBehind: Condition = ({ code }) => code === 'COMPACTED' || code === 'SNAPSHOT_EXPIRED';

const isTransient: Condition = (error) => isBehind(error) || error.retryable;

/** True if the application closed the client or aborted the map. */
const isEnd: Condition = ({ code }) => code === 'CLOSED' || code === 'ABORTED';

const is = (error: unknown, condition: Condition): boolean =>
  error instanceof KvraftError && condition(error);

/** Implements `LiveMap`: starts a watch, reads all keys, applies the later changes, and reloads after falling too far behind. */
export class FollowedKeys extends EventEmitter<LiveEvents> implements LiveMap {
  readonly #client: Reading;
  readonly #prefix: Bytes;
  readonly #options: CallOptions;
  /** Indexed by the key's raw bytes. */
  readonly #entries = new Map<string, Entry>();
  #version = 0;
  #watch: Watch | null = null;
  #range: Range | null = null;
  #isEnded = false;

  private constructor(client: Reading, prefix: Bytes, options: CallOptions) {
    super();
    this.#client = client;
    this.#prefix = prefix;
    this.#options = options;
  }

  /** Resolves once all keys are loaded. */
  static async open(client: Reading, prefix: Bytes, options: CallOptions): Promise<FollowedKeys> {
    const keys = new FollowedKeys(client, prefix, options);
    await keys.#load(isBehind);
    void keys.#follow();
    return keys;
  }

  get version(): number {
    return this.#version;
  }

  get size(): number {
    return this.#entries.size;
  }

  get(key: Bytes): Entry | undefined {
    return this.#entries.get(keyText(key));
  }

  has(key: Bytes): boolean {
    return this.#entries.has(keyText(key));
  }

  *entries(): Generator<[string, Entry], undefined> {
    for (const entry of this.#entries.values()) yield [entry.key, entry];
    return undefined;
  }

  *keys(): Generator<string, undefined> {
    for (const { key } of this.#entries.values()) yield key;
    return undefined;
  }

  values(): MapIterator<Entry> {
    return this.#entries.values();
  }

  [Symbol.iterator](): Generator<[string, Entry], undefined> {
    return this.entries();
  }

  forEach(
    callback: (entry: Entry, key: string, map: ReadonlyMap<string, Entry>) => void,
    self?: unknown,
  ): void {
    for (const [key, entry] of this) callback.call(self, entry, key, this);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isEnded = true;
    await Promise.all([this.#watch?.[Symbol.asyncDispose](), this.#range?.[Symbol.asyncDispose]()]);
  }

  async #follow(): Promise<void> {
    try {
      while (!this.#isEnded) {
        try {
          for await (const event of this.#watch as Watch) this.#apply(event);
          return;
        } catch (error) {
          if (!is(error, isTransient)) throw error;
          await this.#load(isTransient);
        }
      }
    } catch (error) {
      if (this.#isEnded || is(error, isEnd)) return;
      this.#isEnded = true;
      queueMicrotask(() => this.emit('error', error as Error));
    }
  }

  /**
   * Starts a watch and reads all keys, retrying after errors that match `mayFail`. The watch comes first, because it
   * reports only the permission changes that follow its start.
   */
  async #load(mayFail: Condition): Promise<void> {
    const { signal } = this.#options;
    while (!this.#isEnded) {
      const watch = this.#client.watch({ prefix: this.#prefix, ...(signal === undefined ? {} : { signal }) });
      this.#watch = watch;
      try {
        await watch.started;
        if (!this.#isEnded) await this.#read();
        return;
      } catch (error) {
        await watch[Symbol.asyncDispose]();
        if (!is(error, mayFail)) throw error;
      }
    }
  }

  async #read(): Promise<void> {
    const range = this.#client.range({ ...this.#options, prefix: this.#prefix });
    this.#range = range;
    const version = await range.version;
    const entries = new Map<string, Entry>();
    for await (const entry of range) entries.set(bytesText(entry.keyBytes, 'a key'), entry);
    // Disposing of the map ends the range early, so the entries may be incomplete.
    if (this.#isEnded) return;
    this.#version = version;
    for (const key of this.#entries.keys()) if (!entries.has(key)) this.#remove(key);
    for (const [key, entry] of entries)
      if (this.#entries.get(key)?.version !== entry.version) this.#set(key, entry);
  }

  #apply(event: WatchEvent): void {
    // The watch starts before the read, which may already include its first changes.
    if (event.version <= this.#version) return;
    this.#version = event.version;
    if (event.type === 'flush') for (const key of this.#entries.keys()) this.#remove(key);
    else if (event.type === 'put') this.#set(bytesText(event.keyBytes, 'a key'), event);
    else this.#remove(bytesText(event.keyBytes, 'a key'));
  }

  #set(key: string, entry: Entry): void {
    const former = this.#entries.get(key) ?? null;
    this.#entries.set(key, entry);
    this.emit('change', { type: 'put', key: entry.key, entry, former });
  }

  #remove(key: string): void {
    const former = this.#entries.get(key);
    if (former === undefined) return;
    this.#entries.delete(key);
    this.emit('change', { type: 'delete', key: former.key, entry: null, former });
  }
}
