import { KvraftError } from '../base/errors.ts';
import type { Client, Entry } from '../client/index.ts';
import { readMany, writeMany } from './many.ts';
import { putFor, writeOne } from './put.ts';

export interface KvraftDriverOptions {
  /** The kvraft client, which the caller must close. */
  readonly client: Client;
  /** A prefix for all keys, followed by a colon. */
  readonly base?: string;
  /** The default TTL in seconds. By default, keys do not expire. */
  readonly ttl?: number;
  /** Called when a watch fails and stops. By default, the error is thrown as an uncaught exception. */
  readonly onWatchError?: (error: Error) => void;
}

/** The options of `setItem`. */
interface ItemOptions {
  /** The TTL in seconds. A negative TTL deletes the key. */
  readonly ttl?: number;
}

type WatchCallback = (event: 'update' | 'remove', key: string) => unknown;

/** An unstorage driver, for `createStorage({ driver })`. */
export interface KvraftDriver {
  readonly name: 'kvraft';
  readonly flags: { readonly ttl: true };
  readonly options: KvraftDriverOptions;
  getInstance(): Client;
  hasItem(key: string): Promise<boolean>;
  getItem(key: string): Promise<string | null>;
  getItems(items: { key: string }[]): Promise<{ key: string; value: string | null }[]>;
  getItemRaw(key: string): Promise<Uint8Array | null>;
  setItem(key: string, value: string, options?: ItemOptions): Promise<void>;
  /**
   * Atomic for up to 4,096 items and 16 MiB. Larger calls are split into batches. If one fails, the earlier
   * batches stay written, and the error says how many items they contained.
   */
  setItems(
    items: { key: string; value: string; options?: ItemOptions }[],
    options?: ItemOptions,
  ): Promise<void>;
  setItemRaw(key: string, value: unknown, options?: ItemOptions): Promise<void>;
  removeItem(key: string): Promise<void>;
  getMeta(key: string): Promise<{ ttl?: number; version: number } | null>;
  /** Lists the keys under `base`, or all of this driver's keys. */
  getKeys(base?: string): Promise<string[]>;
  clear(base?: string): Promise<void>;
  /** Stops all watches. The client stays open. */
  dispose(): Promise<void>;
  watch(callback: WatchCallback): Promise<() => Promise<void>>;
}

/** Creates an unstorage driver. Throws `INVALID_ARGUMENT` if `ttl` is negative. */
export function kvraftDriver(options: KvraftDriverOptions): KvraftDriver {
  const { client, base = '' } = options;
  const prefix = base === '' ? '' : `${base.replace(/:+$/, '')}:`;
  const inner = (key: string): string => `${prefix}${key}`;
  if ((options.ttl ?? 0) < 0)
    throw new KvraftError(
      'INVALID_ARGUMENT',
      'the default ttl must not be negative: omit it for items that never expire',
    );
  const put = (key: string, value: string | Uint8Array, own?: ItemOptions): ReturnType<typeof putFor> =>
    putFor(inner(key), value, (own?.ttl ?? options.ttl ?? 0) * 1_000);
  const watches = new Set<AbortController>();
  return {
    name: 'kvraft',
    flags: { ttl: true },
    options,
    getInstance: () => client,
    hasItem: async (key) => (await client.get(inner(key))) !== null,
    getItem: async (key) => (await client.get(inner(key)))?.string() ?? null,
    getItems: async (items) => {
      const entries = await readMany(
        client,
        items.map(({ key }) => inner(key)),
      );
      return items.map(({ key }, at) => ({ key, value: entries[at]?.string() ?? null }));
    },
    getItemRaw: async (key) => (await client.get(inner(key)))?.value ?? null,
    setItem: (key, value, own) => writeOne(client, put(key, value, own)),
    setItems: async (items, common) => {
      await writeMany(
        client,
        items.map(({ key, value, options: own }) => put(key, value, own ?? common)),
      );
    },
    setItemRaw: async (key, value, own) => writeOne(client, put(key, rawBytes(value), own)),
    removeItem: async (key) => {
      await client.delete(inner(key));
    },
    getMeta: async (key) => metaOf(await client.get(inner(key))),
    getKeys: async (start = '') => {
      const keys: string[] = [];
      for await (const { key } of client.keys({ prefix: inner(start) })) keys.push(key.slice(prefix.length));
      return keys;
    },
    clear: async (start = '') => {
      await client.deletePrefix(inner(start));
    },
    dispose: async () => {
      for (const watch of watches) watch.abort();
      return Promise.resolve();
    },
    watch: async (callback) => {
      const stopped = new AbortController();
      watches.add(stopped);
      const watch = client.watch({ prefix, signal: stopped.signal });
      const forward = async (): Promise<void> => {
        for await (const event of watch) {
          // A flush removes all keys, so its event has no key.
          const key = event.type === 'flush' ? '' : event.key.slice(prefix.length);
          callback(event.type === 'put' ? 'update' : 'remove', key);
        }
      };
      void forward().catch((error: Error) => {
        const isEnd = stopped.signal.aborted || (error instanceof KvraftError && error.code === 'CLOSED');
        if (!isEnd) (options.onWatchError ?? throwLater)(error);
      });
      await watch.started;
      return async () => {
        stopped.abort();
        watches.delete(stopped);
        return Promise.resolve();
      };
    },
  };
}

function throwLater(error: Error): void {
  queueMicrotask(() => {
    throw error;
  });
}

function metaOf(entry: Entry | null): { ttl?: number; version: number } | null {
  if (entry === null) return null;
  const { ttl, version } = entry;
  return { version, ...(ttl === null ? {} : { ttl: Math.ceil(ttl / 1_000) }) };
}

function rawBytes(value: unknown): string | Uint8Array {
  if (typeof value === 'string' || value instanceof Uint8Array) return value;
  if (value instanceof ArrayBuffer) return new Uint8Array(value);
  throw new KvraftError('INVALID_ARGUMENT', 'a raw value must be a string, a Uint8Array or an ArrayBuffer');
}
