/** Writes a collection from its rows (`read.ts`). */
import { hasCode, KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { call, type CollectionType, type Commands, type RedisKey, type Send } from './commands.ts';
import { FIELD_EXPIRY_MS_MAX, type Row } from './read.ts';

/** The temporary key of an interrupted write expires after this time. */
const PARTIAL_TTL_MS = 600_000;
/** The interval at which a writer that waits for others must call `keepAlive`. */
export const KEEP_ALIVE_MS = PARTIAL_TTL_MS / 10;

/**
 * Takes pairs of a temporary and a final key, and a TTL or 0 for each pair. Returns 0 if it has renamed them all, the number of the
 * first pair whose final key exists, or -1 if a temporary key is gone. A block cannot do this, because it has no conditions.
 */
const RENAME_ALL = `for n = 1, #ARGV do
  if redis.call('EXISTS', KEYS[2 * n - 1]) == 0 then return -1 end
  if redis.call('EXISTS', KEYS[2 * n]) == 1 then return n end
end
for n = 1, #ARGV do
  redis.call('RENAME', KEYS[2 * n - 1], KEYS[2 * n])
  if ARGV[n] == '0' then redis.call('PERSIST', KEYS[2 * n]) else redis.call('PEXPIRE', KEYS[2 * n], ARGV[n]) end
end
return 0`;

const ttlText = (ttlMs: number): string => String(Math.max(1, Math.round(ttlMs)));

const partialLost = (): KvraftError =>
  new KvraftError('NOT_FOUND', 'the temporary key of a collection has expired or was deleted');

interface Staged {
  readonly writer: CollectionWriter;
  readonly ttlMs: () => number | null;
}

const claimWith =
  (option: 'IDLE' | 'TIME') =>
  (key: string, [group, consumer, id, ms, deliveries]: Row): unknown[] => [
    ...['XCLAIM', key, group, consumer, '0', id],
    ...[option, ms, 'RETRYCOUNT', deliveries, 'FORCE', 'JUSTID'],
  ];

/** For each kind of row of a stream: the number of its arguments, and its command. */
const streamRows: Readonly<Record<string, readonly [number, (key: string, args: Row) => unknown[]]>> = {
  entry: [1, (key, args) => ['XADD', key].concat(args, args.length === 1 ? ['', ''] : [])],
  group: [3, (key, [name, id, read]) => ['XGROUP', 'CREATE', key, name, id, 'ENTRIESREAD', read]],
  consumer: [2, (key, args) => ['XGROUP', 'CREATECONSUMER', key, ...args]],
  pending: [5, claimWith('IDLE')],
  delivered: [5, claimWith('TIME')],
  deleted: [1, (key, [id]) => ['XDEL', key, id]],
  trim: [1, (key, [length]) => ['XTRIM', key, 'MAXLEN', length]],
  stream: [
    3,
    (key, [id, added, deleted]) => ['XSETID', key, id, 'ENTRIESADDED', added, 'MAXDELETEDID', deleted],
  ],
};

export function isRowOf(type: CollectionType, [kind = '', ...args]: Row): boolean {
  if (type === 'hash')
    return args.length === 1 || (args.length === 2 && /^[1-9]\d{0,15}$/.test(args[1] ?? ''));
  if (type !== 'stream') return args.length === (type === 'zset' ? 1 : 0);
  if (kind === 'entry') return args.length % 2 === 1;
  return Object.hasOwn(streamRows, kind) && args.length === streamRows[kind]?.[0];
}

const ADD = { hash: 'HSET', list: 'RPUSH', set: 'SADD', zset: 'ZADD' } as const;

const hasExpiryTimes = (type: CollectionType, rows: readonly Row[]): boolean =>
  type === 'hash' && rows.some(({ length }) => length > 2);

/** Later expiry times stay absolute, because they could exceed the limit once they are shifted. */
const SHIFTED_MS_MAX = FIELD_EXPIRY_MS_MAX / 2;

/** One command for each distinct expiry time among the rows of a hash. With `sinceMs`, a field gets the time that it had left then. */
export function expiryCommands(key: string, rows: readonly Row[], sinceMs?: number): Commands {
  const byTime = new Map<number, string[]>();
  for (const [field = '', , time] of rows) {
    if (time === undefined) continue;
    const atMs = Math.min(Number(time), FIELD_EXPIRY_MS_MAX);
    if (byTime.get(atMs)?.push(field) === undefined) byTime.set(atMs, [field]);
  }
  return Array.from(byTime, ([atMs, fields]) => {
    const expiry =
      sinceMs === undefined || atMs > SHIFTED_MS_MAX
        ? ['HPEXPIREAT', key, String(atMs)]
        : ['HPEXPIRE', key, ttlText(atMs - sinceMs)];
    return expiry.concat('FIELDS', String(fields.length), fields);
  });
}

/** The commands that add rows to a key. */
export function commandsFor(
  type: CollectionType,
  key: string,
  rows: readonly Row[],
  sinceMs?: number,
): Commands {
  if (type === 'stream')
    return rows.map(([kind = '', ...args]) => streamRows[kind]?.[1](key, args) as string[]);
  if (hasExpiryTimes(type, rows))
    return [
      ['HSET', key].concat(rows.flatMap((row) => row.slice(0, 2))),
      ...expiryCommands(key, rows, sinceMs),
    ];
  return [[ADD[type], key].concat(rows.flatMap((row) => (type === 'zset' ? row.toReversed() : row)))];
}

let partialPrefix: string | undefined;
let partialCount = 0;

/** Returns a unique temporary key. With the final key as its prefix, it is subject to the same permissions and quotas. */
export function partialName(name: string): string {
  partialPrefix ??= Array.from(crypto.getRandomValues(new Uint32Array(2)), (number) =>
    number.toString(36),
  ).join('');
  return `${name.slice(0, limits.keyBytesCeiling - 64)}:kvraft-partial:${partialPrefix}${partialCount++}`;
}

/** Builds the collection under a temporary key and then renames it, so that clients see all of it or nothing. */
export class CollectionWriter {
  readonly #send: Send;
  readonly #key: RedisKey;
  readonly #type: CollectionType;
  readonly #partial: string;
  readonly #groups: Row[] = [];
  #isStarted = false;
  /** True if a hash has a field named like the temporary key, which keeps it alive while its other fields expire. */
  #hasAnchor = false;

  constructor(send: Send, key: RedisKey, type: CollectionType) {
    this.#send = send;
    this.#key = key;
    this.#type = type;
    this.#partial = partialName(key.name);
  }

  /** See `expiryCommands` for `sinceMs`. */
  async add(rows: readonly Row[], sinceMs?: number): Promise<void> {
    const partial = this.#partial;
    const isFirst = !this.#isStarted;
    this.#isStarted = true;
    const emptyStream = [
      ['XGROUP', 'CREATE', partial, '', '0', 'MKSTREAM'],
      ['XGROUP', 'DESTROY', partial, ''],
    ];
    const anchor =
      !this.#hasAnchor && hasExpiryTimes(this.#type, rows) ? [['HSET', partial, partial, '']] : [];
    this.#hasAnchor ||= anchor.length > 0;
    const [existed] = await this.#call(
      ['EXISTS', partial],
      ...(isFirst && this.#type === 'stream' ? emptyStream : []),
      ...anchor,
      ...commandsFor(this.#type, partial, rows, sinceMs),
      ...(this.#type === 'stream' ? this.#readCounts(rows) : []),
      ['PEXPIRE', partial, String(PARTIAL_TTL_MS)],
    );
    if (existed === 0 && !isFirst) throw partialLost();
  }

  /** Tries to postpone the expiry of the temporary key. The rename reports it if the key is gone. */
  async keepAlive(): Promise<void> {
    const command = ['PEXPIRE', this.#partial, String(PARTIAL_TTL_MS)];
    await this.#send(this.#key.database, [command]).catch(() => undefined);
  }

  /**
   * Finishes lists, sorted sets or streams of one database in one atomic request. If one of their keys exists, it discards them
   * all and resolves with that one.
   */
  static async finishTogether<Each extends Staged>(all: readonly Each[]): Promise<Each | null> {
    const first = all[0] as Each;
    if (all.length === 1) return (await first.writer.finish(first.ttlMs(), false)) ? null : first;
    const keys = all.flatMap(({ writer }) => [writer.#partial, writer.#key.name]);
    const ttls = all.map(({ ttlMs }) => ttlMs()).map((ttlMs) => (ttlMs === null ? '0' : ttlText(ttlMs)));
    const [taken] = await first.writer.#call(
      ['EVAL', RENAME_ALL, String(keys.length), ...keys, ...ttls],
      ['DEL', ...all.map(({ writer }) => writer.#partial)],
    );
    if (taken === -1) throw partialLost();
    return all[Number(taken) - 1] ?? null;
  }

  /** Resolves with false if the key exists and is not to be replaced. */
  finish(ttlMs: number | null, replaces: boolean): Promise<boolean> {
    return this.#rename([], ttlMs, replaces);
  }

  /** Replaces the key, and sets the wall-clock time at which it expires. */
  async finishAt(expiresAtMs: number | null): Promise<void> {
    const { name } = this.#key;
    // A time in the past deletes the key, so it is set after the rename.
    const expiry = expiresAtMs === null ? [] : [['PEXPIREAT', name, String(expiresAtMs)]];
    await this.#call(
      ['PERSIST', this.#partial],
      ['RENAME', this.#partial, name],
      ...this.#anchorRemoval,
      ...expiry,
    );
  }

  /** Tries to delete the temporary key, which otherwise expires. */
  async discard(): Promise<void> {
    await this.#send(this.#key.database, [['DEL', this.#partial]], 'cleanup').catch(() => undefined);
  }

  /** Like `add` followed by `finish`, but a small collection takes only one request. */
  async finishWith(rows: readonly Row[], ttlMs: () => number | null, replaces: boolean): Promise<boolean> {
    // A block continues after an error, so the rename can share it only with a single command that creates the whole key.
    if (!this.#isStarted && this.#type !== 'stream' && !hasExpiryTimes(this.#type, rows))
      return this.#rename(commandsFor(this.#type, this.#partial, rows), ttlMs(), replaces);
    await this.add(rows);
    return this.finish(ttlMs(), replaces);
  }

  get #anchorRemoval(): Commands {
    return this.#hasAnchor ? [['HDEL', this.#key.name, this.#partial]] : [];
  }

  /** Redis 8 caps a group's count of read entries at that of the stream's added entries, so it is set again once that is known. */
  #readCounts(rows: readonly Row[]): Commands {
    this.#groups.push(...rows.filter(([kind, , , read]) => kind === 'group' && Number(read) > 0));
    if (rows.at(-1)?.[0] !== 'stream') return [];
    return this.#groups.map(([, name = '', id = '', read = '']) => [
      'XGROUP',
      'SETID',
      this.#partial,
      name,
      id,
      'ENTRIESREAD',
      read,
    ]);
  }

  async #rename(before: Commands, ttlMs: number | null, replaces: boolean): Promise<boolean> {
    const partial = this.#partial;
    const replies = await this.#call(
      ...before,
      ttlMs === null ? ['PERSIST', partial] : ['PEXPIRE', partial, ttlText(ttlMs)],
      [replaces ? 'RENAME' : 'RENAMENX', partial, this.#key.name],
      ['DEL', partial],
      ...this.#anchorRemoval,
    ).catch((error: unknown) => {
      // The anchor cannot be removed from a key of another type, which RENAMENX has kept.
      if (this.#hasAnchor && !replaces && hasCode(error, 'WRONG_TYPE')) return null;
      throw error;
    });
    return replies !== null && replies[before.length + 1] !== 0;
  }

  async #call(...commands: Commands): ReturnType<typeof call> {
    const { database } = this.#key;
    try {
      return await call(this.#send, database, ...commands);
    } catch (error) {
      // After other failures, the cluster may be unreachable.
      const isRefused = error instanceof KvraftError && error.outcome === 'not-applied' && !error.retryable;
      if (isRefused || hasCode(error, 'ABORTED')) await this.discard();
      throw error;
    }
  }
}
