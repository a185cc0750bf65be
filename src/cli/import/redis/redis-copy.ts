/** Copies the keys of Redis databases, and compares the two sides afterwards. */
import { bytesOf } from '../../../base/byte-strings.ts';
import {
  call,
  collectionTypes,
  ReplyError,
  type RedisKey,
  type Send,
} from '../../../base/collections/commands.ts';
import { isOvertaken, START } from '../../../base/collections/read.ts';
import { KvraftError } from '../../../base/errors.ts';
import { limits } from '../../../base/limits.ts';
import { databasePrefix } from '../../../api/redis/request.ts';
import { copyCollection, digestOf, type RedisAccess } from '../../client/collections.ts';
import { KeyNames } from '../key-names.ts';

/** About this many keys are copied or compared concurrently. */
const SCAN_COUNT = '100';
/** The expiry times of the two sides differ by the time that their requests took. */
const EXPIRY_TOLERANCE_MS = 5_000;

interface Found {
  /** `none` if the key does not exist. */
  readonly type: string;
  /** By `performance.now`, so the clocks of the servers need not agree. Infinity if the key does not expire. */
  readonly expiresAtMs: number;
  /** The size of a string. */
  readonly bytes: number;
}

async function find(send: Send, { database, name }: RedisKey): Promise<Found> {
  const [type, ttlMs, bytes] = await send(
    database,
    ['TYPE', 'PTTL', 'STRLEN'].map((command) => [command, name]),
  );
  for (const answer of [type, ttlMs]) if (answer instanceof ReplyError) throw answer;
  const expiresAtMs = ttlMs === -1 ? Infinity : performance.now() + Number(ttlMs);
  return {
    type: ttlMs === -2 ? 'none' : (type as string),
    expiresAtMs,
    bytes: typeof bytes === 'number' ? bytes : 0,
  };
}

const collectionOf = ({ type }: Found) => collectionTypes.find((each) => each === type);

async function contentOf(send: Send, key: RedisKey, found: Found): Promise<unknown> {
  const type = collectionOf(found);
  return type === undefined
    ? (await call(send, key.database, ['GET', key.name]))[0]
    : digestOf({ ...key, type, send });
}

const storeKey = ({ database, name }: RedisKey): string => databasePrefix(database) + name;

export class RedisCopy {
  copied = 0;
  /** The keys that kvraft already had, and that were not replaced. */
  kept = 0;
  verified = 0;
  /** The keys that could not be copied, by the reason. */
  readonly refused = new Map<string, KeyNames>();
  readonly different = new KeyNames();
  /** The keys that only kvraft has. */
  readonly others = new KeyNames();
  readonly hyperLogLogs = new KeyNames();
  readonly #refusedKeys = new Set<string>();
  readonly #source: Send;
  readonly #target: RedisAccess;
  readonly #signal: AbortSignal;

  constructor(source: Send, target: RedisAccess, signal: AbortSignal) {
    this.#source = source;
    this.#target = target;
    this.#signal = signal;
  }

  copy(database: number, replaces: boolean, onKey: () => void): Promise<void> {
    return this.#scan(this.#source, database, async (key) => {
      await this.#copyKey(key, replaces).catch((error: unknown) => this.#refuse(key, error));
      onKey();
    });
  }

  /** Reads every key from both sides again. */
  async verify(database: number, deletesOthers: boolean, onKey: () => void): Promise<void> {
    await this.#scan(this.#source, database, async (key) => {
      if (!this.#refusedKeys.has(storeKey(key))) {
        const isSame = await this.#isSame(key).catch((error: unknown) => {
          if (error instanceof ReplyError) return false;
          throw error;
        });
        if (isSame) this.verified++;
        else this.different.add(bytesOf(storeKey(key)));
      }
      onKey();
    });
    await this.#scan(this.#target.send, database, async (key) => {
      // A key that Redis refuses to show is not known to be missing.
      const [exists] = await this.#source(database, [['EXISTS', key.name]]);
      if (exists !== 0 || isEnding(await find(this.#target.send, key))) return;
      this.others.add(bytesOf(storeKey(key)));
      if (deletesOthers) await call(this.#target.write, database, ['DEL', key.name]);
    });
  }

  async #scan(send: Send, database: number, visit: (key: RedisKey) => Promise<void>): Promise<void> {
    let cursor = START;
    do {
      this.#signal.throwIfAborted();
      const [page] = await call(send, database, ['SCAN', cursor, 'COUNT', SCAN_COUNT]);
      const [next, names] = page as [string, string[]];
      await Promise.all(names.map((name) => visit({ database, name })));
      cursor = next;
    } while (cursor !== START);
  }

  async #copyKey(key: RedisKey, replaces: boolean): Promise<void> {
    const { database, name } = key;
    if (storeKey(key).length > limits.keyBytesCeiling)
      throw new ReplyError(`the key exceeds ${limits.keyBytesCeiling} bytes with its prefix`);
    const found = await find(this.#source, key);
    if (found.type === 'none') return;
    const { send, write } = this.#target;
    if (!replaces && (await call(send, database, ['EXISTS', name]))[0] !== 0) return void this.kept++;
    const ttlMs = (): number | null =>
      found.expiresAtMs === Infinity ? null : Math.max(1, Math.round(found.expiresAtMs - performance.now()));
    const type = collectionOf(found);
    if (type !== undefined) {
      if (await copyCollection({ ...key, type, send: this.#source }, { ...key, write, replaces, ttlMs }))
        this.copied++;
      return;
    }
    if (found.type !== 'string') throw new ReplyError(`kvraft does not have the type ${found.type}`);
    if (found.bytes > limits.valueBytesCeiling)
      throw new ReplyError(`the value exceeds ${limits.valueBytesCeiling} bytes`);
    const [value] = await call(this.#source, database, ['GET', name]);
    if (typeof value !== 'string') return;
    const ttl = ttlMs();
    const options = [...(replaces ? [] : ['NX']), ...(ttl === null ? [] : ['PX', String(ttl)])];
    if ((await call(write, database, ['SET', name, value, ...options]))[0] !== null) this.copied++;
    if (value.startsWith('HYLL')) this.hyperLogLogs.add(bytesOf(storeKey(key)));
  }

  /** Throws unless the error concerns only this key. The verification reports a key that has changed. */
  #refuse(key: RedisKey, error: unknown): void {
    if (isOvertaken(error)) return;
    if (!(error instanceof ReplyError || (error instanceof KvraftError && error.code === 'TOO_LARGE')))
      throw error;
    // Without sizes and names, one reason covers many keys.
    const reason = error.message.replace(/^ERR | of \d+ bytes(?= exceeds)| '.*'/gs, '');
    if (!this.refused.has(reason)) this.refused.set(reason, new KeyNames());
    this.refused.get(reason)?.add(bytesOf(storeKey(key)));
    this.#refusedKeys.add(storeKey(key));
  }

  async #isSame(key: RedisKey): Promise<boolean> {
    const [source, target] = [this.#source, this.#target.send];
    const [theirs, ours] = await Promise.all([find(source, key), find(target, key)]);
    if (isEnding(theirs) && isEnding(ours)) return true;
    const isSameExpiry =
      theirs.expiresAtMs === ours.expiresAtMs ||
      Math.abs(theirs.expiresAtMs - ours.expiresAtMs) <= EXPIRY_TOLERANCE_MS;
    if (theirs.type !== ours.type || theirs.bytes !== ours.bytes || !isSameExpiry) return false;
    const [a, b] = await Promise.all([contentOf(source, key, theirs), contentOf(target, key, ours)]);
    return a === b;
  }
}

/** A key that is about to expire can already be gone on one side. */
const isEnding = ({ type, expiresAtMs }: Found): boolean =>
  type === 'none' || expiresAtMs - performance.now() <= EXPIRY_TOLERANCE_MS;
