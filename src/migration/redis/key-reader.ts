/** Reads many keys of Redis or kvraft with a few requests. */
import { call, ReplyError, type Commands, type RedisReply } from '../../api/collections/commands.ts';
import { pairsOf, rowBytes, START, withExpiryTimes, type Row } from '../../api/collections/read.ts';
import { hasCode } from '../../common/errors.ts';
import type { RedisAccess } from '../../client/collections.ts';
import { readInfo } from './redis-info.ts';

/** Larger keys, and all streams, are read one by one and in pages. */
const SMALL_KEY_BYTES = 32 * 1_024;
const BATCH_BYTES = 512 * 1_024;
/** The assumed size of an element if the server forbids MEMORY USAGE. */
const ELEMENT_BYTES = 256;
export const PAGE_KEYS = 500;
const PAGES_IN_FLIGHT = 3;
/** Clocks that differ by less than this count as equal. */
const CLOCK_TOLERANCE_MS = 1_000;

/** The source or the destination of a copy. */
export interface Side extends RedisAccess {
  /** How far the server's clock is ahead of this machine's, and the possible error of that. */
  readonly clock: { readonly aheadMs: number; readonly errorMs: number };
  /** False before Redis 7, which reports only the time that a key has left. */
  readonly hasExpiryTimes: boolean;
}

export async function sideOf({ send, write }: RedisAccess): Promise<Side> {
  // A user of kvraft may lack the permission for this key, which fails the whole request.
  const [probe] = await send(0, [['PEXPIRETIME', '']]).catch((error: unknown) => {
    if (hasCode(error, 'PERMISSION_DENIED')) return [];
    throw error;
  });
  const hasExpiryTimes = !(
    probe instanceof ReplyError && /unknown command|'pexpiretime'/.test(probe.message)
  );
  const askedMs = Date.now();
  const [time] = await send(0, [['TIME']]);
  const serverUs = Array.isArray(time)
    ? Number(time[0]) * 1e6 + Number(time[1])
    : Number((await readInfo(send)).fields.get('server_time_usec') ?? askedMs * 1_000);
  const errorMs = (Date.now() - askedMs) / 2;
  return {
    send,
    write,
    hasExpiryTimes,
    clock: { aheadMs: Math.round(serverUs / 1_000 - askedMs - errorMs), errorMs },
  };
}

export const timeOn = ({ clock }: Side): number => Date.now() + clock.aheadMs;

/** What to add to a time of one side to get that of the other; 0 if their clocks agree. */
export function clockShiftMs({ clock: from }: Side, { clock: to }: Side): number {
  const shiftMs = to.aheadMs - from.aheadMs;
  return Math.abs(shiftMs) <= CLOCK_TOLERANCE_MS + from.errorMs + to.errorMs ? 0 : shiftMs;
}

/** Adds `shiftMs` to the expiry times of the hash fields that are read from a side. */
export function withShiftedFields(side: Side, shiftMs: number): Side {
  const shifted = (atMs: RedisReply): RedisReply => (Number(atMs) < 0 ? atMs : Number(atMs) + shiftMs);
  const send: Side['send'] = async (database, commands) =>
    (await side.send(database, commands)).map((reply, at) =>
      commands[at]?.[0] === 'HPEXPIRETIME' && Array.isArray(reply) ? reply.map(shifted) : reply,
    );
  return shiftMs === 0 ? side : { ...side, send };
}

export interface KeyState {
  readonly name: string;
  /** `none` if the key does not exist. */
  type: string;
  /** By the server's clock. Infinity if the key does not expire. */
  readonly expiresAtMs: number;
  /** An estimate of the key's size, or Infinity if there is none. */
  bytes: number;
  /** Why the key cannot be read, or null. */
  readonly fault: ReplyError | null;
  /** The contents of a small key, after `readContents`. A string is one row. */
  rows: readonly Row[] | null;
}

/** `sampling` has the options of MEMORY USAGE. With any, sizes come only from that command. */
export async function describeKeys(
  side: Side,
  database: number,
  names: readonly string[],
  sampling: readonly string[] = [],
): Promise<KeyState[]> {
  const expiry = side.hasExpiryTimes ? 'PEXPIRETIME' : 'PTTL';
  const commands: string[][] = [];
  for (const name of names)
    commands.push(['TYPE', name], [expiry, name], ['MEMORY', 'USAGE', name, ...sampling]);
  const replies = await readAll(side, database, commands);
  const baseMs = side.hasExpiryTimes ? 0 : timeOn(side);
  const keys = names.map((name, at): KeyState => {
    const [type, time, bytes] = [replies[3 * at], replies[3 * at + 1], replies[3 * at + 2]];
    const fault = type instanceof ReplyError ? type : time instanceof ReplyError ? time : null;
    return {
      name,
      type: fault !== null ? 'unknown' : time === -2 ? 'none' : (type as string),
      expiresAtMs: time === -1 ? Infinity : Math.min(baseMs + Number(time), Number.MAX_SAFE_INTEGER),
      bytes: typeof bytes === 'number' ? bytes : Infinity,
      fault,
      rows: null,
    };
  });
  if (sampling.length === 0) await estimateMissingSizes(side, database, keys);
  return keys;
}

export const LENGTH_COMMANDS: Readonly<Record<string, string>> = {
  string: 'STRLEN',
  hash: 'HLEN',
  list: 'LLEN',
  set: 'SCARD',
  zset: 'ZCARD',
  stream: 'XLEN',
};

async function estimateMissingSizes(side: Side, database: number, keys: readonly KeyState[]): Promise<void> {
  const unsized = keys.filter(
    ({ type, bytes }) => bytes === Infinity && Object.hasOwn(LENGTH_COMMANDS, type),
  );
  const lengths = await readAll(
    side,
    database,
    unsized.map(({ type, name }) => [LENGTH_COMMANDS[type] as string, name]),
  );
  for (const [at, key] of unsized.entries()) {
    const length = lengths[at];
    if (typeof length === 'number')
      key.bytes = key.name.length + length * (key.type === 'string' ? 1 : ELEMENT_BYTES);
  }
}

const WHOLE_READS: Readonly<Record<string, (name: string) => string[]>> = {
  string: (name) => ['GET', name],
  hash: (name) => ['HGETALL', name],
  list: (name) => ['LRANGE', name, '0', '-1'],
  set: (name) => ['SMEMBERS', name],
  zset: (name) => ['ZRANGE', name, '0', '-1', 'WITHSCORES'],
};

/** Fills in the `rows` of the small keys. */
export async function readContents(side: Side, database: number, keys: readonly KeyState[]): Promise<void> {
  const small = keys.filter(
    ({ type, bytes }) => bytes <= SMALL_KEY_BYTES && Object.hasOwn(WHOLE_READS, type),
  );
  for (const batch of inBatches(small)) {
    const replies = await readAll(
      side,
      database,
      batch.map(({ type, name }) => WHOLE_READS[type]?.(name) as string[]),
    );
    for (const [at, key] of batch.entries()) {
      const reply = replies[at] as string | string[] | null | ReplyError;
      if (reply instanceof ReplyError) continue;
      if (typeof reply === 'string') key.rows = [[reply]];
      else if (reply === null || reply.length === 0) key.type = 'none';
      // The estimate was far too low, and the key may not fit in one write.
      else if (rowBytes(reply) > BATCH_BYTES) key.bytes = rowBytes(reply);
      else
        key.rows = key.type === 'hash' || key.type === 'zset' ? pairsOf(reply) : reply.map((item) => [item]);
    }
    await addExpiryTimes(side, database, batch);
  }
}

/** A hash whose times cannot be read counts as a large one, so the error surfaces when it is read alone. */
async function addExpiryTimes(side: Side, database: number, keys: readonly KeyState[]): Promise<void> {
  const hashes = keys.filter(
    (key): key is KeyState & { rows: Row[] } => key.type === 'hash' && key.rows !== null,
  );
  if (hashes.length === 0 || !side.hasExpiryTimes) return;
  const timed = await withExpiryTimes((_, commands) => readAll(side, database, commands), database, hashes);
  for (const [at, rows] of timed?.entries() ?? []) {
    const key: KeyState = hashes[at] as KeyState;
    key.rows = rows instanceof ReplyError ? null : rows;
    if (key.rows?.length === 0) Object.assign(key, { type: 'none', rows: null });
  }
}

/** Divides keys into groups whose contents fit in one request or reply. */
export function* inBatches(keys: readonly KeyState[]): Generator<KeyState[], undefined> {
  let [start, bytes] = [0, 0];
  for (const [at, key] of keys.entries()) {
    bytes += key.bytes;
    if (bytes < BATCH_BYTES && at < keys.length - 1) continue;
    yield keys.slice(start, at + 1);
    [start, bytes] = [at + 1, 0];
  }
}

/** Splits a request that exceeds a limit of kvraft, which happens if the keys are much larger than expected. */
async function readAll(side: Side, database: number, commands: Commands): Promise<readonly RedisReply[]> {
  try {
    return commands.length === 0 ? [] : await side.send(database, commands);
  } catch (error) {
    if (!(error instanceof ReplyError && error.message.includes('exceed'))) throw error;
    if (commands.length === 1) return [error];
    const half = commands.length >> 1;
    return [
      ...(await readAll(side, database, commands.slice(0, half))),
      ...(await readAll(side, database, commands.slice(half))),
    ];
  }
}

/** Passes each page of a database's key names to `visit`. Several pages are in flight, so that all processes have work. */
export async function scanKeys(
  { send }: Side,
  database: number,
  signal: AbortSignal,
  visit: (names: readonly string[]) => Promise<void>,
): Promise<void> {
  const visits: Promise<void>[] = [];
  let cursor = START;
  try {
    do {
      signal.throwIfAborted();
      const [page] = await call(send, database, ['SCAN', cursor, 'COUNT', String(PAGE_KEYS)]);
      const [next, names] = page as [string, string[]];
      const visiting = names.length === 0 ? Promise.resolve() : visit(names);
      // It is awaited below, but can fail before that.
      visiting.catch(() => undefined);
      if (visits.push(visiting) === PAGES_IN_FLIGHT) await visits.shift();
      cursor = next;
    } while (cursor !== START);
    await Promise.all(visits);
  } finally {
    await Promise.allSettled(visits);
  }
}
