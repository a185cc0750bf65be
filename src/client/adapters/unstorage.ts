import { invalid, KvraftError } from '../../common/errors.ts';
import type { Client } from '../index.ts';
import { headOf, Items, textOf, type Item, type ItemChange } from './items.ts';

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
    throw invalid('the default ttl must not be negative: omit it for items that never expire');
  const items = new Items(client);
  const put = (key: string, value: string | Uint8Array, own?: ItemOptions): ItemChange => ({
    name: inner(key),
    value,
    ttl: (own?.ttl ?? options.ttl ?? 0) * 1_000,
  });
  const watches = new Set<AbortController>();
  return {
    name: 'kvraft',
    flags: { ttl: true },
    options,
    getInstance: () => client,
    hasItem: async (key) => (await items.get(inner(key))) !== null,
    getItem: async (key) => valueOf(await items.get(inner(key))),
    getItems: async (wanted) => {
      const found = await items.getMany(wanted.map(({ key }) => inner(key)));
      return wanted.map(({ key }, at) => ({ key, value: valueOf(found[at] ?? null) }));
    },
    getItemRaw: async (key) => (await items.get(inner(key)))?.value ?? null,
    setItem: async (key, value, own) => void (await items.write(put(key, value, own))),
    setItems: async (given, common) => {
      await items.writeMany(given.map(({ key, value, options: own }) => put(key, value, own ?? common)));
    },
    setItemRaw: async (key, value, own) => void (await items.write(put(key, rawBytes(value), own))),
    removeItem: async (key) => void (await items.write({ name: inner(key), value: null })),
    getMeta: async (key) => metaOf(await items.get(inner(key))),
    getKeys: async (start = '') => (await items.names(inner(start))).map((name) => name.slice(prefix.length)),
    clear: (start = '') => items.clear(inner(start)),
    dispose: async () => {
      for (const watch of watches) watch.abort();
      return Promise.resolve();
    },
    watch: async (callback) => {
      const stopped = new AbortController();
      watches.add(stopped);
      const watch = client.watch({ prefix: headOf(prefix), signal: stopped.signal });
      await watch.started.catch((error: unknown) => {
        watches.delete(stopped);
        throw error;
      });
      const forward = async (): Promise<void> => {
        for await (const event of watch) {
          // An event without a key means that any item may have been removed.
          const name = (await items.nameOf(event)) ?? prefix;
          if (!stopped.signal.aborted && name.startsWith(prefix))
            callback(event.type === 'put' ? 'update' : 'remove', name.slice(prefix.length));
        }
      };
      void forward().catch((error: Error) => {
        const isEnd = stopped.signal.aborted || (error instanceof KvraftError && error.code === 'CLOSED');
        if (!isEnd) (options.onWatchError ?? throwLater)(error);
      });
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

const valueOf = (item: Item | null): string | null => item && textOf(item.value);

function metaOf(item: Item | null): { ttl?: number; version: number } | null {
  if (item === null) return null;
  const { ttl, version } = item;
  return { version, ...(ttl === null ? {} : { ttl: Math.ceil(ttl / 1_000) }) };
}

function rawBytes(value: unknown): string | Uint8Array {
  if (typeof value === 'string' || value instanceof Uint8Array) return value;
  if (value instanceof ArrayBuffer) return new Uint8Array(value);
  throw invalid('a raw value must be a string, a Uint8Array or an ArrayBuffer');
}
