import { KvraftError } from '../../common/errors.ts';
import type { BatchOperation, Bytes, Client, Entry, WatchEvent } from '../index.ts';
import { HEAD_BYTES, isHashed, keysOf, type Key } from './keys.ts';
import { readMany, writeMany } from './many.ts';

export interface Item {
  readonly name: string;
  readonly value: Uint8Array;
  readonly version: number;
  /** The remaining time in milliseconds, or null. */
  readonly ttl: number | null;
}

export interface ItemChange {
  readonly name: string;
  /** Null deletes the item. */
  readonly value: Bytes | null;
  /** In milliseconds. Undefined, 0 and Infinity mean no expiry. A negative TTL deletes the item. */
  readonly ttl?: number | undefined;
}

type Write = Extract<BatchOperation, { op: 'put' | 'delete' }>;

/** The number of hashed keys whose names are read with one call. */
const NAMES_MAX = 256;

/**
 * Values under names of any length, for the libraries that list their keys. A hashed key (see `keys.ts`) does not
 * contain the whole name, so its value starts with a line that has the name as a JSON string.
 */
export class Items {
  readonly #client: Client;

  constructor(client: Client) {
    this.#client = client;
  }

  async get(name: string): Promise<Item | null> {
    const [key, other] = keysOf(this.#client, name);
    if (other !== undefined) return (await this.getMany([name]))[0] ?? null;
    const entry = await this.#client.get(key);
    return entry && itemOf(entry);
  }

  async getMany(names: readonly string[]): Promise<(Item | null)[]> {
    const keys = names.map((name) => keysOf(this.#client, name));
    const entries = await readMany(this.#client, keys.flat());
    let at = 0;
    return keys.map(({ length }) => {
      const entry = entries.slice(at, (at += length)).find((each) => each !== null);
      return entry === undefined ? null : itemOf(entry);
    });
  }

  /** Returns whether anything changed: deleting a missing item does not. */
  async write(change: ItemChange): Promise<boolean> {
    const [key, other] = keysOf(this.#client, change.name);
    if (other !== undefined) return (await this.writeMany([change])).includes(true);
    const write = writeOf(key, change);
    // Concurrent plain calls share a request, whereas each batch needs its own.
    if (write.op === 'delete') return (await this.#client.delete(write.key)).deleted;
    await this.#client.put(write.key, write.value, write.ttl === undefined ? {} : { ttl: write.ttl });
    return true;
  }

  /** Like `write` for each change, and as atomic as `writeMany` in `many.ts`. */
  async writeMany(changes: readonly ItemChange[]): Promise<boolean[]> {
    const writes = changes.map((change): Write[] => {
      const [key, other] = keysOf(this.#client, change.name);
      return other === undefined
        ? [writeOf(key, change)]
        : [{ op: 'delete', key: other }, writeOf(key, change)];
    });
    const versions = await writeMany(this.#client, writes.flat());
    let at = 0;
    return writes.map(({ length }) => versions.slice(at, (at += length)).some((version) => version !== null));
  }

  /** Yields the items whose names have this prefix, from one snapshot. */
  async *range(prefix: string): AsyncGenerator<Item, void> {
    for await (const entry of this.#client.range({ prefix: headOf(prefix) })) {
      const item = itemOf(entry);
      if (item.name.startsWith(prefix)) yield item;
    }
  }

  /** Lists the names with this prefix. Only the values of hashed keys are transferred. */
  async names(prefix: string): Promise<string[]> {
    const names: string[] = [];
    const hashed: Key[] = [];
    for await (const { key, keyBytes } of this.#client.keys({ prefix: headOf(prefix) })) {
      if (isHashed(keyBytes)) hashed.push(keyBytes);
      else names.push(key);
    }
    for (let at = 0; at < hashed.length; at += NAMES_MAX) {
      const entries = await readMany(this.#client, hashed.slice(at, at + NAMES_MAX));
      for (const entry of entries) if (entry !== null) names.push(itemOf(entry).name);
    }
    return names.filter((name) => name.startsWith(prefix));
  }

  async clear(prefix: string): Promise<void> {
    if (Buffer.byteLength(prefix) <= HEAD_BYTES) await this.#client.deletePrefix(prefix);
    else await this.writeMany((await this.names(prefix)).map((name) => ({ name, value: null })));
  }

  /** The name of the item that a change concerns. Null if that is unknown, or if all keys were removed. */
  async nameOf(event: WatchEvent): Promise<string | null> {
    if (event.type === 'flush') return null;
    if (event.type === 'put') return itemOf(event).name;
    if (!isHashed(event.keyBytes)) return event.key;
    try {
      const [change] = await this.#client.history(event.keyBytes, {
        beforeVersion: event.version + 1,
        limit: 1,
      });
      return change?.previous ? split(change.previous.value).name : null;
    } catch (error) {
      // The history has been compacted, or is turned off.
      if (error instanceof KvraftError && error.code !== 'CLOSED') return null;
      throw error;
    }
  }
}

function writeOf(key: Key, { name, value, ttl = 0 }: ItemChange): Write {
  if (value === null || ttl < 0) return { op: 'delete', key };
  const stored =
    typeof key === 'string' ? value : Buffer.concat([`${JSON.stringify(name)}\n`, value].map(bufferOf));
  const expires = ttl > 0 && ttl <= Number.MAX_SAFE_INTEGER;
  return { op: 'put', key, value: stored, ...(expires && { ttl }) };
}

/** The part of a prefix that hashed keys have too. */
export const headOf = (prefix: string): Uint8Array => Buffer.from(prefix).subarray(0, HEAD_BYTES);

export const textOf = ({ buffer, byteOffset, length }: Uint8Array): string =>
  Buffer.from(buffer, byteOffset, length).toString();

const bufferOf = (bytes: Bytes): Uint8Array => (typeof bytes === 'string' ? Buffer.from(bytes) : bytes);

const itemOf = ({ key, keyBytes, value, version, ttl }: Entry): Item => ({
  ...(isHashed(keyBytes) ? split(value) : { name: key, value }),
  version,
  ttl,
});

function split(stored: Uint8Array): Pick<Item, 'name' | 'value'> {
  const end = stored.indexOf(0x0a);
  return { name: JSON.parse(textOf(stored.subarray(0, end))) as string, value: stored.slice(end + 1) };
}
