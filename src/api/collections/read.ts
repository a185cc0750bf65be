/**
 * Reads a collection with ordinary Redis commands, so the source can be kvraft, a backup or Redis. A collection is a sequence of rows:
 *
 *     hash      field, value, and its wall-clock expiry time in ms if it has one
 *     list      value
 *     set       member
 *     zset      member, score
 *     stream    "entry", id, fields and values
 *               "group", name, last delivered id, entries read or -1
 *               "consumer", group, name
 *               "pending", group, consumer, id, idle time in ms, deliveries
 *               "delivered", the same with the time of the delivery, if the source has it
 *               "deleted", id
 *               "trim", length
 *               "stream", last id, entries added, highest deleted id
 *
 * An entry can stay pending after its deletion, but only an existing entry can be made pending. Such an entry therefore appears
 * without fields, and a later "deleted" or "trim" row removes it.
 */
import {
  call,
  ReplyError,
  type RedisReply,
  type CollectionType,
  type RedisKey,
  type Send,
} from './commands.ts';

export type Row = readonly string[];

export interface Page {
  /** For a stream: the id of each entry, and its fields and values. */
  readonly rows: readonly Row[];
  /** The cursor of the next page, or null after the last. */
  readonly next: string | null;
}

export interface Source extends RedisKey {
  readonly type: CollectionType;
  readonly send: Send;
}

/** The cursor of the first page of any type. */
export const START = '0';

/** The number of rows that a read requests first, and at most. In between, it aims for `PAGE_BYTES`. */
const PAGE_ROWS = { first: 64, max: 1_000 } as const;
const PAGE_BYTES = 512 * 1_024;

/** A part fits in one write of any protocol. It has at least one row. */
const PART = { rows: 500, bytes: 128 * 1_024 } as const;

/** Whether a part with this many rows must end before a row that would bring it to `bytes`. */
export const isPartFull = (rows: number, bytes: number): boolean =>
  rows === PART.rows || (rows > 0 && bytes > PART.bytes);

export const rowBytes = (row: Row): number => row.reduce((bytes, { length }) => bytes + length + 4, 0);

const ask = async <T extends RedisReply>(
  { send, database }: Source,
  ...args: readonly string[]
): Promise<T> => (await call(send, database, args))[0] as T;

export const pairsOf = <T>(items: readonly T[]): [T, T][] =>
  Array.from({ length: items.length >> 1 }, (_, at) => [items[2 * at] as T, items[2 * at + 1] as T]);

export const scoreOf = (text: string): number => Number(text.replace('inf', 'Infinity'));

export const scoreText = (score: number): string => String(score).replace('Infinity', 'inf');

export const formatId = (id: bigint): string => `${id >> 64n}-${BigInt.asUintN(64, id)}`;

export const idOf = (id: string): bigint =>
  id.split('-').reduce((high, part) => (high << 64n) | BigInt(part), 0n);

/** The cursor after a page of stream ids. Exclusive ranges would require Redis 6.2. */
function cursorAfter(rows: readonly Row[], count: number): string | null {
  const next = rows.length < count ? 0n : BigInt.asUintN(128, idOf(rows.at(-1)?.[0] as string) + 1n);
  return next === 0n ? null : formatId(next);
}

/** Reads about `count` elements. For a list or a sorted set, the cursor is an index. */
async function readPage(source: Source, cursor: string, count: number): Promise<Page> {
  const { type, name } = source;
  if (type === 'hash' || type === 'set') {
    const scan = type === 'hash' ? 'HSCAN' : 'SSCAN';
    const [next, items] = await ask<[string, string[]]>(source, scan, name, cursor, 'COUNT', String(count));
    const rows = type === 'hash' ? pairsOf(items) : items.map((item) => [item]);
    return { rows, next: next === START ? null : next };
  }
  if (type === 'stream') {
    const entries = await ask<[string, string[]][]>(
      source,
      'XRANGE',
      name,
      cursor,
      '+',
      'COUNT',
      String(count),
    );
    const rows = entries.map(([id, fields]) => [id].concat(fields));
    return { rows, next: cursorAfter(rows, count) };
  }
  const end = Number(cursor) + count;
  const range = [name, cursor, String(end - 1)];
  const rows =
    type === 'list'
      ? (await ask<string[]>(source, 'LRANGE', ...range)).map((item) => [item])
      : pairsOf(await ask<string[]>(source, 'ZRANGE', ...range, 'WITHSCORES'));
  return { rows, next: rows.length < count ? null : String(end) };
}

const pageBytes = ({ rows }: Page): number => rows.reduce((sum, row) => sum + rowBytes(row), 0);

const isTooLarge = (error: unknown): boolean =>
  error instanceof Error && /exceeds the (work |size )?limit/.test(error.message);

/** Reads up to `rowsMax` rows from a cursor on. The first request is for `count` rows, and later ones adapt to their size. */
async function* readSized(
  source: Source,
  start: string,
  count: number,
  rowsMax = Infinity,
): AsyncGenerator<Page, undefined> {
  let rowsLeft = rowsMax;
  for (let cursor: string | null = start; cursor !== null && rowsLeft > 0;) {
    let page: Page;
    try {
      page = await readPage(source, cursor, count);
    } catch (error) {
      if (count === 1 || !isTooLarge(error)) throw error;
      count = Math.ceil(count / 8);
      continue;
    }
    yield page;
    cursor = page.next;
    rowsLeft -= page.rows.length;
    const fitting = Math.ceil((count * PAGE_BYTES) / (pageBytes(page) + 1));
    count = Math.min(fitting, 4 * count, PAGE_ROWS.max, rowsLeft);
  }
}

/** Reads all elements, without the expiry times of fields. The pages are not a snapshot: the caller must check that the key has not changed. */
export async function* readPages(source: Source): AsyncGenerator<readonly Row[], undefined> {
  for await (const { rows } of readSized(source, START, PAGE_ROWS.first)) yield rows;
}

/** Reads a page to display. It ends after about `max.rows` rows, or once it has `max.bytes`. The first row can have any size. */
export async function readBoundedPage(
  source: Source,
  cursor: string,
  max: { readonly rows: number; readonly bytes: number },
): Promise<Page> {
  let page: Page = { rows: [], next: null };
  for await (const { rows, next } of readSized(source, cursor, 1, max.rows)) {
    page = { rows: page.rows.concat(rows), next };
    if (pageBytes(page) >= max.bytes) break;
  }
  return page;
}

/** Redis refuses later expiry times for hash fields, so copies are capped at this one, in the year 4199. */
export const FIELD_EXPIRY_MS_MAX = 2 ** 46 - 1;

/** Fields and values of one hash. */
interface Fields {
  readonly name: string;
  readonly rows: readonly Row[];
}

/** Returns the rows of each hash with their expiry times, and without the fields that have gone since. Null if the server has no such times. */
export async function withExpiryTimes(
  send: Send,
  database: number,
  hashes: readonly Fields[],
): Promise<(readonly Row[] | ReplyError)[] | null> {
  const commands = hashes.map(({ name, rows }) =>
    ['HPEXPIRETIME', name, 'FIELDS', String(rows.length)].concat(rows.map(([field = '']) => field)),
  );
  const replies = await send(database, commands).catch((error: unknown) => {
    if (isUnknownCommand(error)) return null;
    throw error;
  });
  if (replies === null || isUnknownCommand(replies[0])) return null;
  return hashes.map(({ rows }, index) => {
    const times = replies[index] as readonly number[] | ReplyError;
    if (times instanceof ReplyError) return times;
    return rows.flatMap((row, at) => {
      const atMs = Number(times[at]);
      return atMs === -2 ? [] : [atMs < 0 ? row : [...row, String(Math.min(atMs, FIELD_EXPIRY_MS_MAX))]];
    });
  });
}

const isUnknownCommand = (error: unknown): boolean =>
  error instanceof ReplyError && error.message.startsWith('ERR unknown command');

/** Adds the expiry times to a page of a hash. Any other page stays as it is. */
export async function withTimesOf(
  { type, name, database, send }: Source,
  rows: readonly Row[],
): Promise<readonly Row[]> {
  if (type !== 'hash' || rows.length === 0) return rows;
  const [timed = rows] = (await withExpiryTimes(send, database, [{ name, rows }])) ?? [];
  if (timed instanceof ReplyError) throw timed;
  return timed;
}

async function* readElements(source: Source): AsyncGenerator<readonly Row[], undefined> {
  for await (const rows of readPages(source)) yield await withTimesOf(source, rows);
}

/** Converts a reply of XINFO. Redis before 7.0 lacks the counters. */
const infoOf = (reply: readonly RedisReply[]): Readonly<Record<string, string | number | null | undefined>> =>
  Object.fromEntries(pairsOf(reply as readonly string[]));

async function readGroups(source: Source): Promise<Row[]> {
  const rows: Row[] = [];
  for (const info of (await ask<RedisReply[][]>(source, 'XINFO', 'GROUPS', source.name)).map(infoOf)) {
    const group = String(info['name']);
    rows.push(['group', group, String(info['last-delivered-id']), String(info['entries-read'] ?? -1)]);
    for (const consumer of await ask<RedisReply[][]>(source, 'XINFO', 'CONSUMERS', source.name, group))
      rows.push(['consumer', group, String(infoOf(consumer)['name'])]);
    for (let cursor: string | null = START; cursor !== null;) {
      const range: string[] = [cursor, '+', String(PAGE_ROWS.max)];
      const page = await ask<string[][]>(source, 'XPENDING', source.name, group, ...range);
      for (const [id, consumer, idleMs, deliveries] of page)
        rows.push(['pending', group, consumer, id, idleMs, deliveries].map(String));
      cursor = cursorAfter(page, PAGE_ROWS.max);
    }
  }
  return rows;
}

async function* readStream(source: Source): AsyncGenerator<Iterable<Row>, undefined> {
  async function* entries(): AsyncGenerator<readonly Row[], undefined> {
    for await (const page of readPages(source)) yield page.map((entry) => ['entry'].concat(entry));
  }
  async function countersOf(length: number, lastDeleted: string): Promise<Row> {
    const info = infoOf(await ask<RedisReply[]>(source, 'XINFO', 'STREAM', source.name));
    const added = Math.max(length, Number(info['entries-added'] ?? 0));
    // A stream from Redis 6 has not recorded its deletions. A copy records those of its placeholders, and XSETID cannot reset that.
    const deleted = info['max-deleted-entry-id'] ?? '0-0';
    return ['stream', info['last-generated-id'], added, deleted === '0-0' ? lastDeleted : deleted].map(
      String,
    );
  }
  const groups = await readGroups(source);
  const ids = new Set(groups.flatMap(([kind, , , id]) => (kind === 'pending' ? [id as string] : [])));
  const pendingIds = Array.from(ids, idOf).sort((a, b) => Number(a - b));
  const deleted: Row[] = [];
  yield* withPlaceholders({
    entries: entries(),
    pendingIds: pendingIds.values(),
    groups,
    deleted,
    countersOf,
  });
}

/** Each page must be read to its end before the next one is requested. */
type Pages = AsyncIterable<Iterable<Row>> | Iterable<Iterable<Row>>;

/** The contents of a stream. None of them has to be in memory. */
export interface StreamContents {
  readonly entries: Pages;
  /** The distinct ids that are pending in any group, in ascending order. */
  readonly pendingIds: Iterator<bigint, unknown>;
  /** The rows of the groups, their consumers and their pending entries. */
  readonly groups: Iterable<Row>;
  /** An empty list, in which the "deleted" rows wait until they are due. */
  readonly deleted: Iterable<Row> & { push(row: Row): unknown };
  /** Returns the "stream" row. */
  readonly countersOf: (length: number, lastDeleted: string) => Promise<Row> | Row;
}

/** Yields all rows of a stream, as `Pages`. */
export async function* withPlaceholders(stream: StreamContents): AsyncGenerator<Iterable<Row>, undefined> {
  const { pendingIds, deleted } = stream;
  let pending = pendingIds.next();
  let length = 0;
  let lastDeleted = '0-0';
  let isTrimmed = false;
  function* missingBefore(end: bigint): Generator<Row, void> {
    for (; pending.done !== true && pending.value <= end; pending = pendingIds.next()) {
      if (pending.value === end) continue;
      const id = formatId(pending.value);
      yield ['entry', id];
      // Unlike a deletion, trimming leaves the highest deleted id alone.
      if (length === 0) isTrimmed = true;
      else deleted.push(['deleted', (lastDeleted = id)]);
    }
  }
  function* completed(entries: Iterable<Row>): Generator<Row, void> {
    for (const entry of entries) {
      if (pending.done !== true) yield* missingBefore(idOf(entry[1] as string));
      yield entry;
      length++;
    }
  }
  for await (const entries of stream.entries) yield completed(entries);
  yield missingBefore(1n << 128n);
  const counters = await stream.countersOf(length, lastDeleted);
  yield stream.groups;
  yield deleted;
  yield isTrimmed ? [['trim', String(length)], counters] : [counters];
}

export interface Part {
  readonly rows: readonly Row[];
  readonly hasMore: boolean;
}

/** Reads all rows. There is no part if the key does not exist. */
export const readParts = (source: Source): AsyncGenerator<Part, undefined> =>
  inParts(source.type === 'stream' ? readStream(source) : readElements(source));

export async function* inParts(pages: Pages): AsyncGenerator<Part, undefined> {
  let rows: Row[] = [];
  let bytes = 0;
  for await (const page of pages) {
    for (const row of page) {
      const size = rowBytes(row);
      if (isPartFull(rows.length, bytes + size)) {
        yield { rows, hasMore: true };
        [rows, bytes] = [[], 0];
      }
      rows.push(row);
      bytes += size;
    }
  }
  if (rows.length > 0) yield { rows, hasMore: false };
}

/** Whether a read failed because the key or a consumer group was deleted or replaced in the meantime. */
export const isOvertaken = (error: unknown): boolean =>
  error instanceof ReplyError && /^(WRONGTYPE|NOGROUP|ERR no such key)/.test(error.message);
