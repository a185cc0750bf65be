/**
 * Compares all keys while the applications keep writing. A key that differs may only be lagging, so it is compared again while the
 * stream is watched: if it still differs, and no command has named it by the time that kvraft has caught up, the copy is wrong.
 * If a command has, the key is busy, and is compared once the writers have stopped.
 */
import { isDeepStrictEqual } from 'node:util';
import { poll } from '../../../base/retry.ts';
import type { Commands } from '../../../api/collections/commands.ts';
import { isOvertaken, type Row } from '../../../api/collections/read.ts';
import { copyText } from '../../../api/redis/encoding.ts';
import { counted } from '../../../base/counted.ts';
import { digestOf } from '../../../client/collections.ts';
import { messageOf } from '../../../common/errors.ts';
import type { Reporter } from '../../../common/reporter.ts';
import { KeyNames } from '../../key-names.ts';
import {
  describeKeys,
  inBatches,
  LENGTH_COMMANDS,
  PAGE_KEYS,
  scanKeys,
  type KeyState,
  type Side,
} from '../key-reader.ts';
import type { RedisConnection } from '../redis-connection.ts';
import { EXPIRY_TOLERANCE_MS, inDatabases, RedisCopy, type OnKeys } from '../redis-copy.ts';
import { keyCount, readInfo, usedDatabases } from '../redis-info.ts';
import { isTransient } from '../transient.ts';
import { Diverged } from './checkpoint.ts';
import type { LiveEnds } from './ends.ts';
import type { IgnoredWrites } from './ignored-writes.ts';
import type { StreamApplier } from './stream-applier.ts';
import { wordOf } from './translate.ts';

const POLL_MS = 20;
/** The writers wait while the busy keys are compared, so the total time and the size of a key that is read in full are limited. */
const BUSY_MS_MAX = 2_000;
const BUSY_KEY_BYTES_MAX = 1_024 * 1_024;

export class LiveVerification implements Disposable {
  readonly #connection: RedisConnection;
  readonly #sides: readonly [redis: Side, kvraft: Side];
  readonly #copy: RedisCopy;
  readonly #applier: StreamApplier;
  readonly #confirmedMs: () => number;
  readonly #ended = new AbortController();
  readonly #ignored: IgnoredWrites;
  readonly #reporter: Reporter;
  /** The names of the busy keys, by database. */
  readonly #busy = new Map<number, readonly string[]>();
  #isComplete = false;
  #failure: unknown = null;

  /** Starts in the background. `confirmedMs` returns the time up to which kvraft has all writes. */
  constructor(
    { source, side, target, selection, ignored, reporter }: LiveEnds,
    applier: StreamApplier,
    confirmedMs: () => number,
  ) {
    this.#connection = source.clone();
    // A replica keeps the expiry times of its master, so the clock of Redis applies to both sides.
    this.#sides = [
      { ...side, send: this.#connection.send },
      { ...side, send: target.send, write: target.write, hasExpiryTimes: true },
    ];
    this.#copy = new RedisCopy(...this.#sides, this.#ended.signal, selection.map);
    this.#applier = applier;
    this.#ignored = ignored;
    this.#reporter = reporter;
    this.#confirmedMs = confirmedMs;
    this.#run(target.databases).catch((error: unknown) => (this.#failure = error));
  }

  /** Throws if the verification has failed. */
  isComplete(): boolean {
    if (this.#failure !== null) throw this.#failure;
    return this.#isComplete;
  }

  /** Returns the busy keys that differ. The result counts only if Redis has had no write meanwhile. */
  async compareBusyKeys(): Promise<KeyNames> {
    const [differing, unverified] = [new KeyNames(), new KeyNames()];
    const deadlineMs = performance.now() + BUSY_MS_MAX;
    // Redis may have closed the idle connection.
    this.#connection.reconnect();
    for (const [database, names] of this.#busy) {
      const left = new Set(names);
      for await (const keys of this.#batches(database, names)) {
        if (performance.now() > deadlineMs) break;
        for (const name of await this.#differingAmong(database, keys))
          differing.add(this.#copy.storeKey(database, name));
        for (const key of keys) if (!isLarge(key)) left.delete(key.name);
      }
      for (const name of left) unverified.add(this.#copy.storeKey(database, name));
    }
    if (unverified.count > 0)
      this.#reporter.warn(
        `no time to compare ${counted(unverified.count, 'busy key')} in full: ${unverified.text}`,
      );
    return differing;
  }

  [Symbol.dispose](): void {
    this.#ended.abort();
    this.#connection.close();
  }

  async #run(databases: readonly number[]): Promise<void> {
    while (!this.#isComplete) {
      await this.#catchUp();
      try {
        await this.#verifyAll(databases);
        this.#isComplete = true;
      } catch (error) {
        if (this.#ended.signal.aborted || !isTransient(error)) throw error;
        this.#reporter.notice(`the verification will start again: ${messageOf(error)}`);
        this.#connection.reconnect();
      }
    }
  }

  async #verifyAll(databases: readonly number[]): Promise<void> {
    const info = await readInfo(this.#connection.send);
    const used = usedDatabases(info, databases);
    let [seen, changing] = [0, 0];
    await inDatabases(this.#reporter, 'verifying', used, keyCount(info, used), async (database, onKeys) => {
      const suspects = await this.#findSuspects(database, (count) => {
        seen += count;
        onKeys(count);
      });
      if (suspects.length > 0) changing += await this.#recheck(database, suspects);
    });
    this.#reporter.notice(
      `verified ${counted(seen - changing, 'key')}${changing === 0 ? '' : `; ${changing} more changed too often to compare`}`,
    );
  }

  async #findSuspects(database: number, onKeys: OnKeys): Promise<string[]> {
    const suspects: string[] = [];
    await scanKeys(this.#sides[0], database, this.#ended.signal, async (names) => {
      for (const name of await this.#copy.differing(database, names)) suspects.push(copyText(name));
      onKeys(names.length);
    });
    return suspects;
  }

  /** Returns the number of keys that have changed again. */
  async #recheck(database: number, suspects: readonly string[]): Promise<number> {
    await this.#catchUp();
    const unchanged = new Set(suspects);
    this.#applier.onWrite = ({ database: selected, args }) => {
      const command = wordOf(args[0]);
      if (selected !== database && command !== 'move' && command !== 'copy') return;
      if (command === 'flushdb') unchanged.clear();
      for (const arg of args) unchanged.delete(arg);
    };
    const differing: string[] = [];
    for (let at = 0; at < suspects.length; at += PAGE_KEYS)
      for (const name of await this.#copy.differing(database, suspects.slice(at, at + PAGE_KEYS)))
        if (!unchanged.has(name) || !(await this.#isFaithful(database, name))) differing.push(name);
    await this.#catchUp();
    this.#applier.onWrite = null;
    const wrong = KeyNames.of(
      differing
        .filter((name) => unchanged.has(name) && !this.#applier.inexact.has(database, name))
        .map((name) => this.#copy.storeKey(database, name)),
    );
    requireNoDifference(wrong);
    this.#busy.set(
      database,
      differing.filter((name) => !this.#ignored.hasKey(name)),
    );
    return differing.length;
  }

  async *#batches(database: number, names: readonly string[]): AsyncGenerator<KeyState[], undefined> {
    for (let at = 0; at < names.length; at += PAGE_KEYS)
      yield* inBatches(await describeKeys(this.#sides[0], database, names.slice(at, at + PAGE_KEYS)));
  }

  async #differingAmong(database: number, keys: readonly KeyState[]): Promise<string[]> {
    const suspects: string[] = [];
    for (const key of keys)
      if (!isLarge(key) || !(await this.#hasSameEnds(database, key))) suspects.push(key.name);
    const differing: string[] = [];
    for (const name of await this.#copy.differing(database, suspects))
      if (!(await this.#isFaithful(database, name))) differing.push(name);
    return differing;
  }

  /** Compares the lengths and, if the type has an order, both ends. */
  async #hasSameEnds(database: number, { name, type }: KeyState): Promise<boolean> {
    const reads = [[LENGTH_COMMANDS[type] ?? 'TYPE'], ...(END_READS[type] ?? [])];
    const commands = reads.map((args) => args.toSpliced(1, 0, name));
    const [a, b] = await Promise.all(this.#sides.map(({ send }) => send(database, commands)));
    return isDeepStrictEqual(a, b);
  }

  /** Whether the key differs only in what Redis does not send to any replica. */
  async #isFaithful(database: number, name: string): Promise<boolean> {
    const read = async (side: Side): Promise<{ atMs: number; content: string | null }> => {
      const [key] = (await describeKeys(side, database, [name])) as [KeyState];
      if (key.fault !== null) throw key.fault;
      return { atMs: key.expiresAtMs, content: await replicatedContent(side, database, key) };
    };
    const [a, b] = await Promise.all([read(this.#sides[0]), read(this.#sides[1])]);
    return (
      a.content !== null &&
      a.content === b.content &&
      (a.atMs === b.atMs || Math.abs(a.atMs - b.atMs) <= EXPIRY_TOLERANCE_MS)
    );
  }

  async #catchUp(): Promise<void> {
    const nowMs = performance.now();
    await poll(() => this.#confirmedMs() >= nowMs, { delayMs: POLL_MS, signal: this.#ended.signal });
  }
}

export function requireNoDifference({ count, text }: KeyNames): void {
  if (count > 0) throw new Diverged(`the two sides differ in ${counted(count, 'key')}: ${text}`);
}

const isLarge = ({ type, bytes }: KeyState): boolean => type !== 'none' && bytes > BUSY_KEY_BYTES_MAX;

const rangeEnds = (command: string): Commands => ['0', '-1'].map((index) => [command, index, index]);

/** The commands, without their key, that read the first and the last element. */
const END_READS: Readonly<Record<string, Commands>> = {
  string: rangeEnds('GETRANGE'),
  list: rangeEnds('LRANGE'),
  zset: rangeEnds('ZRANGE'),
  stream: [
    ['XRANGE', '-', '+', 'COUNT', '1'],
    ['XREVRANGE', '+', '-', 'COUNT', '1'],
  ],
};

/** Returns null for the types that are replicated exactly. */
async function replicatedContent(
  { send }: Side,
  database: number,
  { name, type }: KeyState,
): Promise<string | null> {
  if (type === 'string') {
    // The encoding of a HyperLogLog depends on the server's settings. With two keys, PFCOUNT writes nothing.
    const [count] = await send(database, [['PFCOUNT', name, name]]);
    return typeof count === 'number' ? String(count) : null;
  }
  if (type !== 'stream') return null;
  return digestOf({ send, database, name, type }, withoutCounters).catch((error: unknown) => {
    if (isOvertaken(error)) return null;
    throw error;
  });
}

/** Depending on its version, Redis does not replicate idle consumers, repeated deliveries and the counts of entries. */
function withoutCounters(row: Row): Row | null {
  if (row[0] === 'consumer') return null;
  return row.slice(0, { group: 3, pending: 4, stream: 2 }[row[0] as string]);
}
