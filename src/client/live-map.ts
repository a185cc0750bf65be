import { EventEmitter } from 'node:events';
import { KvraftError } from '../base/errors.ts';
import type { Client, WatchEvent } from './client.ts';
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

/** Implements `LiveMap`: reads all keys, watches them from that version, and reloads after falling too far behind. */
export class FollowedKeys extends EventEmitter<LiveEvents> implements LiveMap {
  readonly #client: Reading;
  readonly #prefix: Bytes;
  readonly #options: CallOptions;
  /** Indexed by the key's raw bytes. */
  readonly #entries = new Map<string, Entry>();
  #version = 0;
  /** The range or watch that is currently open. */
  #source: AsyncDisposable | null = null;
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
    await keys.#readAll(isBehind);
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
    await this.#source?.[Symbol.asyncDispose]();
  }

  async #follow(): Promise<void> {
    try {
      while (!this.#isEnded) {
        try {
          await this.#watch();
        } catch (error) {
          if (!is(error, isTransient)) throw error;
          await this.#readAll(isTransient);
        }
      }
    } catch (error) {
      if (this.#isEnded || is(error, isEnd)) return;
      this.#isEnded = true;
      queueMicrotask(() => this.emit('error', error as Error));
    }
  }

  async #watch(): Promise<void> {
    const { signal } = this.#options;
    const from = { prefix: this.#prefix, fromVersion: this.#version + 1 };
    const watch = this.#client.watch({ ...from, ...(signal === undefined ? {} : { signal }) });
    this.#source = watch;
    for await (const event of watch) this.#apply(event);
  }

  /** Reads all keys, retrying after errors that match `mayFail`. */
  async #readAll(mayFail: Condition): Promise<void> {
    while (!this.#isEnded) {
      try {
        return await this.#read();
      } catch (error) {
        if (!is(error, mayFail)) throw error;
      }
    }
  }

  async #read(): Promise<void> {
    const range = this.#client.range({ ...this.#options, prefix: this.#prefix });
    this.#source = range;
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
