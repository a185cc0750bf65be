import { isUtf8 } from 'node:buffer';
import type { CollectionType } from '../api/collections/commands.ts';
import type { RpcRecord } from '../api/rpc/rpc-replies.ts';
import type { Entry, KeyEntry, StoredValue } from './entry.ts';
import { bytesOf, textOf, viewOf } from './input.ts';

abstract class ReadableValue {
  abstract readonly value: Uint8Array;
  declare collection?: CollectionType;

  string(): string {
    return viewOf(this.value).toString('utf8');
  }

  toString(): string {
    return this.string();
  }

  /** Makes `console.log` show the value as text, unless it is binary. */
  [Symbol.for('nodejs.util.inspect.custom')](): object {
    return Object.assign({}, this, isUtf8(this.value) && { value: this.string() });
  }

  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- as in StoredValue
  json<T>(): T {
    return JSON.parse(this.string()) as T;
  }
}

/** A stored value, copied out of the reply frame. */
export class ValueView extends ReadableValue implements StoredValue {
  readonly value: Uint8Array;
  readonly flags: number;

  constructor({ value, flags, collection }: Pick<RpcRecord, 'value' | 'flags' | 'collection'>) {
    super();
    this.value = new Uint8Array(value);
    this.flags = flags;
    if (collection !== undefined) this.collection = collection;
  }
}

/** An entry, copied out of the reply frame. */
export class EntryView extends ReadableValue implements Entry {
  readonly key: string;
  readonly value: Uint8Array;
  readonly version: number;
  readonly ttl: number | null;
  readonly flags: number;
  readonly #key: string;

  constructor(key: string, { value, version, ttlMs, flags, collection }: RpcRecord) {
    super();
    this.#key = key;
    this.key = textOf(key);
    this.value = new Uint8Array(value);
    this.version = version;
    this.ttl = ttlMs === 0 ? null : ttlMs;
    this.flags = flags;
    if (collection !== undefined) this.collection = collection;
  }

  get keyBytes(): Uint8Array {
    return bytesOf(this.#key);
  }
}

/** Builds a key's metadata from a reply record. */
export const keyEntryOf = (key: string, { version, ttlMs, flags, collection }: RpcRecord): KeyEntry => ({
  key: textOf(key),
  get keyBytes() {
    return bytesOf(key);
  },
  version,
  ttl: ttlMs === 0 ? null : ttlMs,
  flags,
  ...(collection !== undefined && { collection }),
});

/** Moves the TTL of a new entry to `pastTtl` if it was read at an earlier moment. */
export const asOf = <Item extends KeyEntry>(at: unknown, entry: Item): Item =>
  at === undefined || entry.ttl === null ? entry : Object.assign(entry, { ttl: null, pastTtl: entry.ttl });

/** An entry that is also a watch's `put` event. */
export class PutEventView extends EntryView {
  readonly type = 'put';
}
