/** A comparison that shares no code with the export. */
import { call, type Send } from '#dist/api/collections/commands.js';
import { pairsOf } from '#dist/api/collections/read.js';
import { assertSameContents } from './redis-data.ts';

interface Tolerance {
  /** Redis caps them at its own time, and a cluster's clock can be slightly ahead. */
  readonly ignoresDeliveryTimes?: boolean;
  /** Redis 6.2 has neither PEXPIRETIME nor the counters of streams. */
  readonly isRedis6?: boolean;
  /** True if both sides have HPEXPIRETIME. */
  readonly hasFieldTimes?: boolean;
}

const READS: Readonly<Record<string, string>> = {
  string: 'GET #',
  hash: 'HGETALL #',
  list: 'LRANGE # 0 -1',
  set: 'SMEMBERS #',
  zset: 'ZRANGE # 0 -1 WITHSCORES',
  stream: 'XINFO STREAM # FULL COUNT 0',
};

function streamOf(reply: unknown[], { ignoresDeliveryTimes, isRedis6 }: Tolerance): unknown {
  const info = Object.fromEntries(pairsOf(reply));
  const groups = (info.groups as unknown[][]).map((items) => {
    const group = Object.fromEntries(pairsOf(items));
    // Newer servers cap this count.
    const read = isRedis6 ? 0 : Math.min(group['entries-read'] ?? -1, info['entries-added']);
    const pending = (group.pending as unknown[][]).map((entry) =>
      ignoresDeliveryTimes ? entry.with(2, 0) : entry,
    );
    return [
      group.name,
      group['last-delivered-id'],
      read,
      pending,
      (group.consumers as string[][]).map(([, name]) => name),
    ];
  });
  const counters = isRedis6 ? [] : [info['entries-added'], info['max-deleted-entry-id']];
  return [info['last-generated-id'], counters, info.entries, groups];
}

function normalized(type: string, reply: string[], tolerance: Tolerance): unknown {
  if (type === 'stream') return streamOf(reply, tolerance);
  if (type === 'zset')
    return pairsOf(reply).map(([member, score]) => [member, Number(score.replace('inf', 'Infinity'))]);
  return type === 'hash' ? new Map(pairsOf(reply)) : type === 'set' ? new Set(reply) : reply;
}

/** Adds the keys that are about to expire to `ending`. */
async function dump(send: Send, tolerance: Tolerance, ending: Set<string>): Promise<Record<string, unknown>> {
  const contents: Record<string, unknown> = {};
  const add = async (database: number, name: string): Promise<void> => {
    const expiry = tolerance.isRedis6 ? [] : [['PEXPIRETIME', name]];
    const [type, ttlMs, atMs] = (await call(send, database, ['TYPE', name], ['PTTL', name], ...expiry)) as [
      string,
      number,
      number?,
    ];
    const key = `${database}/${name}`;
    if (ttlMs !== -1 && ttlMs < 30_000) return void ending.add(key);
    const [reply] = await call(
      send,
      database,
      READS[type]!.split(' ').map((word) => (word === '#' ? name : word)),
    );
    const fields = type === 'hash' && tolerance.hasFieldTimes ? pairsOf(reply as string[]).sort() : [];
    const head = ['HPEXPIRETIME', name, 'FIELDS', String(fields.length)];
    const [times = []] = (
      fields.length === 0 ? [] : await call(send, database, head.concat(fields.map(([field]) => field)))
    ) as (number | string)[][];
    const capped = times.map((time) => Math.min(Number(time), 2 ** 46 - 1));
    if (capped.some((time) => time !== -1 && time < Date.now() + 30_000)) return void ending.add(key);
    contents[key] = [type, atMs ?? ttlMs === -1, normalized(type, reply as string[], tolerance), capped];
  };
  for (let database = 0; database < 16; database++) {
    const [names] = await call(send, database, ['KEYS', '*']);
    await Promise.all((names as string[]).map((name) => add(database, name)));
  }
  return contents;
}

/** Compares all databases with their expiry times and consumer groups, except for the checkpoint and keys that are about to expire. */
export async function assertExported(redis: Send, kvraft: Send, tolerance: Tolerance = {}): Promise<void> {
  const ignored = new Set(['0/kvraft:export']);
  const [expected, actual] = [await dump(kvraft, tolerance, ignored), await dump(redis, tolerance, ignored)];
  for (const key of ignored) for (const side of [expected, actual]) delete side[key];
  assertSameContents(actual, expected);
}
