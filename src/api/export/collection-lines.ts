/**
 * A collection in an export file: one line for each part, such as
 * `{"key":"redis/0/user:1","collection":"hash","part":1,"elements":[["name","Ada"]]}`. All parts but the last have `"more":true`.
 * If fields of a hash expire, `exportedAt` has the cluster's time, so that they get the time that they had left, as keys do.
 */
import { bytesField } from './entry-json.ts';
import { KvraftError } from '../../common/errors.ts';
import { lineError } from '../../common/input/text.ts';
import {
  call,
  redisKeyOf,
  toJson,
  type CollectionType,
  type RedisKey,
  type Send,
} from '../collections/commands.ts';
import { isOvertaken, readParts, type Part, type Row, type Source } from '../collections/read.ts';
import { CollectionWriter } from '../collections/write.ts';

export interface CollectionLine extends Part {
  readonly op: 'collection';
  /** The key in the store, with one byte per character. */
  readonly key: string;
  readonly type: CollectionType;
  /** Counts from 1. */
  readonly part: number;
  readonly ttl: number | null;
  /** The Unix time in milliseconds from which the expiry times of fields count. Without it, they are absolute. */
  readonly exportedAt?: number;
}

/** Yields nothing if the key is no longer such a collection. The last line also gets the fields of `last`. */
export async function* collectionLines(
  send: Send,
  key: string,
  type: CollectionType,
  last: { readonly version: number; readonly ttl: number | null },
  keyInFile = key,
): AsyncGenerator<string, undefined> {
  const name = toJson(keyInFile);
  const head = {
    ...bytesField('key', name),
    collection: type,
  };
  const end = { version: last.version, ttl: last.ttl ?? undefined };
  let part = 0;
  try {
    const source = { ...(redisKeyOf(key) as RedisKey), type, send };
    for await (const { rows, hasMore } of readParts(source)) {
      const exportedAt = await clusterTimeOf(source, rows);
      const elements = rows.map((row) => row.map(toJson));
      yield `${JSON.stringify({ ...head, part: ++part, ...(hasMore ? { more: true } : end), exportedAt, elements })}\n`;
    }
  } catch (error) {
    if (!isOvertaken(error)) throw error;
    if (part > 0)
      throw new KvraftError(
        'VERSION_MISMATCH',
        `${JSON.stringify(name)} was replaced while it was being exported`,
      );
  }
}

/** The cluster's clock, read from a field that expires. Undefined if there is none. A client's own clock could be wrong. */
async function clusterTimeOf(
  { type, send, database, name }: Source,
  rows: readonly Row[],
): Promise<number | undefined> {
  const expiring = type === 'hash' ? rows.filter(({ length }) => length > 2) : [];
  if (expiring.length === 0) return undefined;
  const [field = ''] = expiring.reduce((a, b) => (Number(b[2]) > Number(a[2]) ? b : a));
  const asked = ['HPEXPIRETIME', 'HPTTL'].map((command) => [command, name, 'FIELDS', '1', field]);
  const [[atMs], [leftMs]] = (await call(send, database, ...asked)) as readonly [
    readonly [number],
    readonly [number],
  ];
  // The field has expired, or a client has deleted it or removed its expiry time. The times of this part then stay absolute.
  return leftMs < 0 ? undefined : atMs - leftMs;
}

/** Checks that each collection of a file is complete. */
export class PartOrder {
  readonly #file: string;
  #open: CollectionLine | null = null;
  #number = 0;

  constructor(file: string) {
    this.#file = file;
  }

  /** Takes each line of the file; null stands for any other line. */
  next(line: CollectionLine | null, number: number): void {
    const open = this.#open;
    if (open !== null && (line?.key !== open.key || line.type !== open.type || line.part !== open.part + 1))
      this.end();
    if (open === null && line !== null && line.part !== 1)
      throw lineError(this.#file, number, 'the first part of this collection is missing');
    this.#open = line?.hasMore === true ? line : null;
    this.#number = number;
  }

  end(): void {
    if (this.#open !== null)
      throw lineError(this.#file, this.#number, 'the next part of this collection is missing');
  }
}

/** Applies lines in the order of a valid file. Lines of different keys can be applied concurrently. */
export class CollectionLoader {
  readonly #send: Send;
  readonly #writers = new Map<string, CollectionWriter>();

  constructor(send: Send) {
    this.#send = send;
  }

  async apply({ key, type, rows, hasMore, ttl, exportedAt }: CollectionLine): Promise<void> {
    const writer =
      this.#writers.get(key) ?? new CollectionWriter(this.#send, redisKeyOf(key) as RedisKey, type);
    this.#writers.set(key, writer);
    await writer.add(rows, exportedAt);
    if (hasMore) return;
    await writer.finish(ttl, true);
    this.#writers.delete(key);
  }

  /** Removes the temporary keys of incomplete collections. */
  async discard(): Promise<void> {
    await Promise.all(Array.from(this.#writers.values(), (writer) => writer.discard()));
  }
}
