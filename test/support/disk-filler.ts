/** Fills a cluster with data of several types, and remembers what it has acknowledged. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import type { Redis } from 'ioredis';
import type { Client } from '#dist/client/index.js';
import { until } from './processes.ts';

const MIB = 1024 * 1024;
/** The data of one request of a collection, and of the requests that are in flight together. */
const COMMAND_BYTES = 64 * 1024;
const BATCH_BYTES = MIB;
const READ_ITEMS = 500;
/** Each removal can rewrite a page, and the pages of one request must fit in the reserve. */
const REMOVED_ITEMS = 200;

export interface Clients {
  readonly redis: Redis;
  readonly client: Client;
}

/** A type of data. Its items are numbered, and the value of each follows from its number. */
export interface DataType {
  readonly name: string;
  readonly valueBytes: number;
  /** Whether one request can add many items. */
  readonly isCollection: boolean;
  /** Whether only the oldest items can be removed. */
  readonly isQueue?: boolean;
  add(clients: Clients, items: readonly number[]): Promise<unknown>;
  remove(clients: Clients, items: readonly number[]): Promise<unknown>;
  /** Asserts that the items exist. They follow `offset` others. */
  check(clients: Clients, items: readonly number[], offset: number): Promise<void>;
}

/** A name of 16 bytes. Consecutive items are far apart, as with random keys. */
export const nameOf = (item: number): string =>
  createHash('md5').update(`${item}`).digest('hex').slice(0, 16);

const valueOf = (item: number, bytes: number): string => `${item}:`.padEnd(bytes, 'v');

export function strings(valueBytes: number, keyOf = nameOf): DataType {
  const keys = (items: readonly number[]): string[] => items.map(keyOf);
  return {
    name: `strings of ${valueBytes} bytes`,
    valueBytes,
    isCollection: true,
    add: ({ redis }, items) => redis.mset(items.flatMap((item) => [keyOf(item), valueOf(item, valueBytes)])),
    remove: ({ redis }, items) => redis.del(keys(items)),
    check: async ({ redis }, items) => assertValues(await redis.mget(keys(items)), items, valueBytes),
  };
}

function assertValues(found: readonly unknown[], items: readonly number[], bytes: number): void {
  const wrong = items.filter((item, at) => found[at] !== valueOf(item, bytes));
  assert.deepEqual(wrong, [], 'these acknowledged items are missing or wrong');
}

const ELEMENT_BYTES = 1_500;
const collection = { valueBytes: ELEMENT_BYTES, isCollection: true };
const elementOf = (item: number): string => valueOf(item, ELEMENT_BYTES);
const MEMBER_BYTES = 200;
const memberOf = (item: number): string => `${item}`.padStart(10, '0').padEnd(MEMBER_BYTES, 'm');

const plainKeys: DataType = {
  name: 'plain keys',
  valueBytes: 3_000,
  isCollection: false,
  add: ({ client }, [item = 0]) => client.put(nameOf(item), valueOf(item, 3_000)),
  remove: ({ client }, items) => Promise.all(items.map((item) => client.delete(nameOf(item)))),
  async check({ client }, items) {
    const found = await Promise.all(items.map((item) => client.get(nameOf(item))));
    assertValues(
      found.map((entry) => entry?.string()),
      items,
      3_000,
    );
  },
};

export const DATA_TYPES: readonly DataType[] = [
  strings(900),
  strings(200_000),
  {
    ...collection,
    name: 'a hash',
    add: ({ redis }, items) =>
      redis.hset('hash', ...items.flatMap((item) => [nameOf(item), elementOf(item)])),
    remove: ({ redis }, items) => redis.hdel('hash', ...items.map(nameOf)),
    check: async ({ redis }, items) =>
      assertValues(await redis.hmget('hash', ...items.map(nameOf)), items, ELEMENT_BYTES),
  },
  {
    ...collection,
    name: 'a list',
    isQueue: true,
    add: ({ redis }, items) => redis.rpush('list', ...items.map(elementOf)),
    remove: ({ redis }, items) => redis.ltrim('list', items.length, -1),
    check: async ({ redis }, items, offset) =>
      assertValues(await redis.lrange('list', offset, offset + items.length - 1), items, ELEMENT_BYTES),
  },
  strings(200),
  {
    name: 'a set',
    valueBytes: MEMBER_BYTES,
    isCollection: true,
    add: ({ redis }, items) => redis.sadd('set', items.map(memberOf)),
    remove: ({ redis }, items) => redis.srem('set', items.map(memberOf)),
    check: async ({ redis }, items) =>
      assert.ok(!(await redis.smismember('set', items.map(memberOf))).includes(0), 'a member is missing'),
  },
  plainKeys,
  {
    name: 'a sorted set',
    valueBytes: MEMBER_BYTES,
    isCollection: true,
    add: ({ redis }, items) => redis.zadd('sorted', ...items.flatMap((item) => [item, memberOf(item)])),
    remove: ({ redis }, items) => redis.zrem('sorted', items.map(memberOf)),
    check: async ({ redis }, items) =>
      assert.deepEqual(await redis.zmscore('sorted', items.map(memberOf)), items.map(String)),
  },
  {
    name: 'a stream',
    valueBytes: 2_000,
    isCollection: false,
    add: ({ redis }, [item = 0]) => redis.xadd('stream', `${item}-1`, 'field', valueOf(item, 2_000)),
    remove: ({ redis }, items) => redis.xdel('stream', ...items.map((item) => `${item}-1`)),
    async check({ redis }, items) {
      const entries = await redis.xrange('stream', `${items[0]}`, `${items.at(-1)}`);
      assertValues(
        entries.map(([, fields]) => fields[1]),
        items,
        2_000,
      );
    },
  },
];

const chunksOf = (items: readonly number[], length: number): number[][] =>
  Array.from({ length: Math.ceil(items.length / length) }, (_, at) =>
    items.slice(at * length, (at + 1) * length),
  );

/** Resolves to false if the write is refused for lack of space. */
export const isAccepted = (write: Promise<unknown>): Promise<boolean> =>
  write.then(
    () => true,
    (error: unknown) => {
      assert.match(String(error), /nearly full|disk is full|ENOSPC/);
      return false;
    },
  );

export class DiskFiller {
  /** The acknowledged items that have not been removed, oldest first. */
  readonly #items = new Map<DataType, number[]>();
  #nextItem = 1;

  /** The total size of the values. */
  get bytes(): number {
    return [...this.#items].reduce((sum, [{ valueBytes }, { length }]) => sum + valueBytes * length, 0);
  }

  /** Adds about this much. Returns false if any of it is refused. */
  async add(clients: Clients, type: DataType, bytes = BATCH_BYTES): Promise<boolean> {
    const stored = this.#items.get(type) ?? [];
    this.#items.set(type, stored);
    const items = Array.from({ length: Math.ceil(bytes / type.valueBytes) }, () => this.#nextItem++);
    const chunks = chunksOf(items, type.isCollection ? Math.ceil(COMMAND_BYTES / type.valueBytes) : 1);
    const accepted = await Promise.all(chunks.map((chunk) => isAccepted(type.add(clients, chunk))));
    stored.push(...chunks.filter((_, at) => accepted[at]).flat());
    return !accepted.includes(false);
  }

  /** Adds data until there is this much. A refusal can be temporary while space is being freed. */
  async fillTo(clients: Clients, type: DataType, bytes: number): Promise<void> {
    while (this.bytes < bytes) {
      const what = `there is space for ${type.name} beside ${Math.round(this.bytes / MIB)} MiB`;
      const before = this.bytes;
      await until(what, () => this.add(clients, type).then(() => this.bytes > before), 60_000);
    }
  }

  /** Adds data until it is refused although `isCheckpointed`. A refusal can end while space is being freed. */
  async fillUp(clients: Clients, type: DataType, isCheckpointed: () => Promise<boolean>): Promise<void> {
    const isFull = async (): Promise<boolean> => {
      if (!(await isCheckpointed())) return false;
      if (!(await this.add(clients, type))) return true;
      while (await this.add(clients, type));
      return false;
    };
    await until(`${type.name} has filled the disk`, isFull, 600_000);
  }

  /** Removes a share of the items, evenly spread, which leaves a part of every page and file in use. No removal may be refused. */
  async remove(clients: Clients, share: number): Promise<void> {
    for (const [type, items] of this.#items) {
      const isRemoved = (at: number): boolean =>
        type.isQueue === true ? at < share * items.length : (at * share) % 1 < share;
      const removed = items.filter((_, at) => isRemoved(at));
      for (const chunk of chunksOf(removed, REMOVED_ITEMS)) await type.remove(clients, chunk);
      this.#items.set(
        type,
        items.filter((_, at) => !isRemoved(at)),
      );
    }
  }

  async check(clients: Clients): Promise<void> {
    for (const [type, items] of this.#items) {
      const length = Math.min(READ_ITEMS, Math.ceil(BATCH_BYTES / type.valueBytes));
      for (const [at, chunk] of chunksOf(items, length).entries())
        await type.check(clients, chunk, at * length);
    }
  }
}
