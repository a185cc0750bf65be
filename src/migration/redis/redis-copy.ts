/** Copies and compares the keys of Redis databases. Either side can be Redis or kvraft. */
import {
  call,
  collectionTypes,
  ReplyError,
  type CollectionType,
  type Commands,
} from '../../api/collections/commands.ts';
import { isOvertaken, type Row } from '../../api/collections/read.ts';
import { commandsFor, partialName } from '../../api/collections/write.ts';
import { databasePrefix } from '../../api/redis/request.ts';
import { bytesOf } from '../../base/byte-strings.ts';
import { copyCollection } from '../../api/collections/copy.ts';
import { comparable } from '../../api/collections/digest.ts';
import { digestOf } from '../../client/collections.ts';
import { KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import type { Reporter } from '../../common/reporter.ts';
import { DatabaseMap } from '../database-map.ts';
import { KeyNames } from '../key-names.ts';
import {
  clockShiftMs,
  describeKeys,
  inBatches,
  readContents,
  scanKeys,
  timeOn,
  withShiftedFields,
  type KeyState,
  type Side,
} from './key-reader.ts';
import { isTransient } from './transient.ts';

/** How far expiry times can differ if they had to be converted between clocks. */
export const EXPIRY_TOLERANCE_MS = 2_000;
/** The number of large keys of one page that are copied or compared concurrently. */
const LARGE_KEYS_IN_FLIGHT = 8;

export type OnKeys = (count: number) => void;

/** Runs a step for each database, and shows the progress towards `total` keys. */
export async function inDatabases(
  reporter: Reporter,
  what: string,
  databases: readonly number[],
  total: number,
  step: (database: number, onKeys: OnKeys) => Promise<void>,
): Promise<void> {
  const progress = reporter.progress(what, 'keys');
  let done = 0;
  const onKeys: OnKeys = (count) => progress.update((done += count), Math.max(done, total));
  try {
    for (const database of databases) await step(database, onKeys);
  } finally {
    progress.end();
  }
}

/** A key on both sides. */
interface Pair {
  readonly from: KeyState;
  readonly to: KeyState;
}

/** One pass over the data, with its counts. */
export class RedisCopy {
  copied = 0;
  /** The keys that needed no replacing. */
  same = 0;
  /** The keys that the destination already had, and that were not to be replaced. */
  kept = 0;
  verified = 0;
  /** The keys that could not be copied, by the reason. */
  readonly refused = new Map<string, KeyNames>();
  readonly different = new KeyNames();
  /** The keys that only the destination has. */
  readonly others = new KeyNames();
  /** Called for each key that needed copying, with or without success, and for each of `others`. */
  onDifference: ((database: number, name: string) => void) | null = null;
  readonly #refusedKeys = new Set<string>();
  readonly #from: Side;
  readonly #to: Side;
  readonly #signal: AbortSignal;
  readonly #map: DatabaseMap;
  readonly #shiftMs: number;
  readonly #toleranceMs: number;

  /** `map` is the one that `to` applies. */
  constructor(from: Side, to: Side, signal: AbortSignal, map = new DatabaseMap()) {
    this.#map = map;
    this.#to = to;
    this.#signal = signal;
    this.#shiftMs = clockShiftMs(from, to);
    this.#from = withShiftedFields(from, this.#shiftMs);
    this.#toleranceMs =
      this.#shiftMs === 0 && from.hasExpiryTimes && to.hasExpiryTimes ? 0 : EXPIRY_TOLERANCE_MS;
  }

  /** The key in kvraft, for messages. */
  storeKey(database: number, name: string): Uint8Array {
    return storeKey(this.#map.targetOf(database), name);
  }

  /** Writes the keys that are missing and, with `replaces`, those that differ. */
  copy(database: number, replaces: boolean, onKeys: OnKeys): Promise<void> {
    return scanKeys(this.#from, database, this.#signal, async (names) => {
      await this.copyKeys(database, names, replaces);
      onKeys(names.length);
    });
  }

  async copyKeys(database: number, names: readonly string[], replaces: boolean): Promise<void> {
    const fitting = names.filter((name) => this.#fits(database, name));
    const pairs = (await this.#describe(database, fitting)).filter(({ from }) => from.type !== 'none');
    const wanted = replaces
      ? await this.#unequal(database, pairs)
      : pairs.filter(({ to }) => to.type === 'none');
    this[replaces ? 'same' : 'kept'] += pairs.length - wanted.length;
    const keys = wanted.map(({ from }) => from);
    await readContents(this.#from, database, keys.filter(isUnread));
    for (const batch of inBatches(keys.filter(({ rows }) => rows !== null)))
      await this.#write(database, batch, replaces);
    await this.#forEach(keys.filter(isUnread), (key) =>
      this.#copyLarge(database, key, replaces).catch((error: unknown) =>
        this.#refuse(database, key.name, error),
      ),
    );
    const expiredMs = timeOn(this.#from) + this.#from.clock.errorMs + 1 + this.#toleranceMs;
    for (const { name, expiresAtMs } of keys)
      if (expiresAtMs > expiredMs) this.onDifference?.(database, name);
  }

  /** Reads every key of the source from both sides again. */
  verify(database: number, onKeys: OnKeys): Promise<void> {
    return scanKeys(this.#from, database, this.#signal, async (page) => {
      const names = page.filter((name) => this.#fits(database, name) && !this.#isRefused(database, name));
      const differing = await this.differing(database, names);
      for (const name of differing) this.different.add(this.storeKey(database, name));
      this.verified += names.length - differing.length;
      onKeys(page.length);
    });
  }

  /** Returns the keys that differ. A key or a field that is about to expire can already be gone on one side. */
  async differing(database: number, names: readonly string[]): Promise<string[]> {
    const isExpiring = ({ from, to }: Pair): boolean =>
      (from.type === 'none' && isEnding(this.#to, to)) || (to.type === 'none' && isEnding(this.#from, from));
    const lasting = (pairs: readonly Pair[]): string[] =>
      pairs.filter((pair) => !isExpiring(pair)).map(({ from }) => from.name);
    const startMs = timeOn(this.#to);
    let unequal = lasting(await this.#unequal(database, await this.#describe(database, names)));
    // The second reading must end before the first of the fields that it compares does.
    const nowMs = timeOn(this.#to);
    const endingMs = nowMs + 2 * (nowMs - startMs) + EXPIRY_TOLERANCE_MS;
    const hashes = (await this.#describe(database, unequal)).filter(isHashOrNone);
    const other = new Set(await this.#unequal(database, hashes, endingMs));
    const equal = new Set(hashes.flatMap((pair) => (other.has(pair) ? [] : pair.from.name)));
    unequal = unequal.filter((name) => !equal.has(name));
    // A key can also expire while its contents are read.
    return lasting(await this.#describe(database, unequal));
  }

  findOthers(database: number, deletes: boolean): Promise<void> {
    return scanKeys(this.#to, database, this.#signal, async (names) => {
      const missing = await this.#missingInSource(database, names);
      for (const key of await describeKeys(this.#to, database, missing))
        if (!isEnding(this.#to, key)) {
          this.others.add(this.storeKey(database, key.name));
          this.onDifference?.(database, key.name);
        }
      if (deletes && missing.length > 0) await call(this.#to.write, database, ['DEL', ...missing]);
    });
  }

  async #missingInSource(database: number, names: readonly string[]): Promise<readonly string[]> {
    const { send } = this.#from;
    const fitting = names.filter((name) => isWithinKeyLimit(this.#map.targetOf(database), name));
    try {
      if (
        fitting.length === names.length &&
        (await send(database, [['EXISTS', ...names]]))[0] === names.length
      )
        return [];
    } catch (error) {
      if (error instanceof ReplyError && error.message.includes('DB index is out of range')) return names;
      throw error;
    }
    // A key that the source refuses to show is not known to be missing.
    const replies = await send(
      database,
      fitting.map((name) => ['EXISTS', name]),
    );
    const present = new Set(fitting.filter((_, at) => replies[at] !== 0));
    return names.filter((name) => !present.has(name));
  }

  async #describe(database: number, names: readonly string[]): Promise<Pair[]> {
    const [sources, targets] = await Promise.all([
      describeKeys(this.#from, database, names),
      describeKeys(this.#to, database, names),
    ]);
    return sources.map((from, at) => ({ from, to: targets[at] as KeyState }));
  }

  /** Reads the contents only of keys whose types and expiry times match. With `endingMs`, it ignores the fields that expire by then. */
  async #unequal(database: number, pairs: readonly Pair[], endingMs = 0): Promise<Pair[]> {
    const normalize = (type: string, row: Row): Row | null => {
      if (type !== 'hash') return comparable(type as CollectionType, row);
      if (row[2] === undefined) return row;
      // Times that have been converted between clocks are not exact.
      return Number(row[2]) <= endingMs ? null : this.#toleranceMs === 0 ? row : row.with(2, '');
    };
    const mayBeEmptied = (pair: Pair): boolean => endingMs > 0 && pair.from.type !== pair.to.type;
    const alike: Pair[] = [];
    const large: Pair[] = [];
    const unequal: Pair[] = [];
    for (const pair of pairs) (this.#isAlike(pair) || mayBeEmptied(pair) ? alike : unequal).push(pair);
    await Promise.all([
      readContents(
        this.#from,
        database,
        alike.map(({ from }) => from),
      ),
      readContents(
        this.#to,
        database,
        alike.map(({ to }) => to),
      ),
    ]);
    for (const pair of alike) {
      const { from, to } = pair;
      if (from.rows === null || to.rows === null) large.push(pair);
      else if (!areSameRows(from.type, from.rows, to.rows, normalize)) unequal.push(pair);
    }
    await this.#forEach(large, async (pair) => {
      const [a, b] = await Promise.all([
        contentOf(
          this.#from,
          database,
          isHashOrNone(pair) ? { ...pair.from, type: 'hash' } : pair.from,
          normalize,
        ),
        contentOf(this.#to, database, isHashOrNone(pair) ? { ...pair.to, type: 'hash' } : pair.to, normalize),
      ]);
      if (a !== b) unequal.push(pair);
    });
    return unequal;
  }

  #isAlike({ from, to }: Pair): boolean {
    if (from.type !== to.type || from.type === 'none' || from.fault !== null) return false;
    const atMs = this.#expiryOf(from);
    return atMs === to.expiresAtMs || Math.abs(atMs - to.expiresAtMs) <= this.#toleranceMs;
  }

  /** The expiry time of a source key by the destination's clock. */
  #expiryOf({ expiresAtMs }: KeyState): number {
    return expiresAtMs === Infinity
      ? Infinity
      : Math.min(expiresAtMs + this.#shiftMs, Number.MAX_SAFE_INTEGER);
  }

  /** Writes keys whose contents have been read. If the block is refused, halving it finds the key at fault. */
  async #write(database: number, keys: readonly KeyState[], replaces: boolean): Promise<void> {
    const groups = keys.map((key) => writeCommands(key, this.#expiryOf(key), replaces));
    try {
      const replies = await this.#to.write(database, groups.flat());
      let at = 0;
      for (const [index, { length }] of groups.entries()) {
        const own = replies.slice(at, (at += length));
        const error = own.find((reply) => reply instanceof ReplyError);
        if (error !== undefined) this.#refuse(database, (keys[index] as KeyState).name, error);
        else if (replaces || own.at(-2) === 1) this.copied++;
        else this.kept++;
      }
    } catch (error) {
      if (keys.length === 1 || !concernsOneKey(error))
        return this.#refuse(database, (keys[0] as KeyState).name, error);
      await this.#write(database, keys.slice(0, keys.length >> 1), replaces);
      await this.#write(database, keys.slice(keys.length >> 1), replaces);
    }
  }

  async #copyLarge(database: number, key: KeyState, replaces: boolean): Promise<void> {
    if (key.fault !== null) throw key.fault;
    const [{ name }, { send }, { write }] = [key, this.#from, this.#to];
    if (key.type === 'string') {
      if (Number((await call(send, database, ['STRLEN', name]))[0]) > limits.valueBytesCeiling)
        throw new ReplyError(`the value exceeds ${limits.valueBytesCeiling} bytes`);
      const [value] = await call(send, database, ['GET', name]);
      if (typeof value === 'string') await this.#write(database, [{ ...key, rows: [[value]] }], replaces);
      return;
    }
    const type = collectionOf(key);
    if (type === undefined) throw new ReplyError(`kvraft does not have the type ${key.type}`);
    const atMs = this.#expiryOf(key);
    const ttlMs = (): number | null => (atMs === Infinity ? null : atMs - timeOn(this.#to));
    if (!(await copyCollection({ database, name, type, send }, { database, name, write, replaces, ttlMs })))
      return;
    if (atMs !== Infinity) await call(write, database, ['PEXPIREAT', name, String(atMs)]);
    this.copied++;
  }

  async #forEach<T>(items: readonly T[], visit: (item: T) => Promise<void>): Promise<void> {
    for (let at = 0; at < items.length; at += LARGE_KEYS_IN_FLIGHT) {
      this.#signal.throwIfAborted();
      await Promise.all(items.slice(at, at + LARGE_KEYS_IN_FLIGHT).map(visit));
    }
  }

  /** Refuses the key if its name is too long for kvraft. */
  #fits(database: number, name: string): boolean {
    if (isWithinKeyLimit(this.#map.targetOf(database), name)) return true;
    this.#refuse(
      database,
      name,
      new ReplyError(`the key exceeds ${limits.keyBytesCeiling} bytes with its prefix`),
    );
    return false;
  }

  #isRefused(database: number, name: string): boolean {
    return this.#refusedKeys.size > 0 && this.#refusedKeys.has(databasePrefix(database) + name);
  }

  /** Throws unless the error concerns only this key. The verification reports a key that has changed. */
  #refuse(database: number, name: string, error: unknown): void {
    if (!concernsOneKey(error)) throw error;
    if (isOvertaken(error) || this.#isRefused(database, name)) return;
    // Without sizes and names, one reason covers many keys.
    const reason = error.message.replace(/^ERR | of \d+ bytes(?= exceeds)| '.*'(?= key)/gs, '');
    if (!this.refused.has(reason)) this.refused.set(reason, new KeyNames());
    this.refused.get(reason)?.add(this.storeKey(database, name));
    this.#refusedKeys.add(databasePrefix(database) + name);
  }
}

export const storeKey = (database: number, name: string): Uint8Array =>
  bytesOf(databasePrefix(database) + name);

export const isWithinKeyLimit = (database: number, name: string): boolean =>
  databasePrefix(database).length + name.length <= limits.keyBytesCeiling;

const collectionOf = ({ type }: KeyState): CollectionType | undefined =>
  collectionTypes.find((each) => each === type);

/** True for two hashes, and for a hash that the other side lacks. */
const isHashOrNone = ({ from, to }: Pair): boolean =>
  /^(hash (hash|none)|none hash)$/.test(`${from.type} ${to.type}`);

const isUnread = ({ type, rows }: KeyState): boolean => type !== 'none' && rows === null;

const isEnding = (side: Side, { type, expiresAtMs }: KeyState): boolean =>
  type === 'none' || expiresAtMs - timeOn(side) <= EXPIRY_TOLERANCE_MS;

const concernsOneKey = (error: unknown): error is KvraftError =>
  error instanceof ReplyError
    ? !isTransient(error)
    : error instanceof KvraftError && error.code === 'TOO_LARGE';

/** A key that must not replace another is built under a temporary name, because a client may create it at any time. */
function writeCommands(key: KeyState, expiresAtMs: number, replaces: boolean): Commands {
  const name = replaces ? key.name : partialName(key.name);
  const [type, rows] = [collectionOf(key), key.rows ?? []];
  const commands =
    type === undefined
      ? [['SET', name, rows[0]?.[0] as string]]
      : [['DEL', name], ...commandsFor(type, name, rows)];
  if (expiresAtMs !== Infinity) commands.push(['PEXPIREAT', name, String(expiresAtMs)]);
  if (!replaces) commands.push(['RENAMENX', name, key.name], ['DEL', name]);
  return commands;
}

/** Returns the form in which a row is compared, or null to ignore it. */
type Normalize = (type: string, row: Row) => Row | null;

function areSameRows(type: string, a: readonly Row[], b: readonly Row[], normalize: Normalize): boolean {
  const areSame = (x: readonly Row[], y: readonly Row[]): boolean =>
    x.length === y.length &&
    x.every((row, at) => row[0] === y[at]?.[0] && row[1] === y[at]?.[1] && row[2] === y[at]?.[2]);
  if (areSame(a, b)) return true;
  const normalized = (rows: readonly Row[]): Row[] => {
    const kept = rows.map((row) => normalize(type, row)).filter((row) => row !== null);
    return type === 'zset' ? kept : kept.sort(([x = ''], [y = '']) => (x < y ? -1 : 1));
  };
  return type !== 'list' && areSame(normalized(a), normalized(b));
}

/** Returns a string or the digest of a collection. An error reply is returned too, and is equal to nothing. */
async function contentOf(
  { send }: Side,
  database: number,
  key: KeyState,
  normalize: Normalize,
): Promise<unknown> {
  const [{ name }, type] = [key, collectionOf(key)];
  if (type === undefined) return (await send(database, [['GET', name]]))[0];
  return digestOf({ database, name, type, send }, (row) => normalize(type, row)).catch((error: unknown) => {
    if (error instanceof ReplyError) return error;
    throw error;
  });
}
