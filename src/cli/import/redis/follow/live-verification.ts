/**
 * Compares all keys while the applications keep writing. A key that differs may only be lagging, so it is compared again while the
 * stream is watched: if it still differs, and no command has named it by the time that kvraft has caught up, the copy is wrong.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { copyText } from '../../../../api/redis/encoding.ts';
import { isOvertaken, type Row } from '../../../../base/collections/read.ts';
import { messageOf } from '../../../../base/errors.ts';
import { digestOf } from '../../../client/collections.ts';
import { counted } from '../../../counted.ts';
import { KeyNames } from '../../key-names.ts';
import { describeKeys, PAGE_KEYS, scanKeys, type KeyState, type Side } from '../key-reader.ts';
import type { RedisConnection } from '../redis-connection.ts';
import { EXPIRY_TOLERANCE_MS, inDatabases, RedisCopy, storeKey, type OnKeys } from '../redis-copy.ts';
import { keyCount, readInfo, usedDatabases } from '../redis-info.ts';
import { isTransient } from '../transient.ts';
import { Diverged } from './checkpoint.ts';
import type { LiveEnds } from './ends.ts';
import type { StreamApplier } from './stream-applier.ts';
import { wordOf } from './translate.ts';

const POLL_MS = 20;

export class LiveVerification implements Disposable {
  readonly #connection: RedisConnection;
  readonly #sides: readonly [redis: Side, kvraft: Side];
  readonly #copy: RedisCopy;
  readonly #applier: StreamApplier;
  readonly #confirmedMs: () => number;
  readonly #ended = new AbortController();
  #isComplete = false;
  #failure: unknown = null;

  /** Starts in the background. `confirmedMs` returns the time up to which kvraft has all writes. */
  constructor({ connect, side, target }: LiveEnds, applier: StreamApplier, confirmedMs: () => number) {
    this.#connection = connect();
    // A replica keeps the expiry times of its master, so the clock of Redis applies to both sides.
    this.#sides = [
      { ...side, send: this.#connection.send },
      { ...side, send: target.send, write: target.write, hasExpiryTimes: true },
    ];
    this.#copy = new RedisCopy(...this.#sides, this.#ended.signal);
    this.#applier = applier;
    this.#confirmedMs = confirmedMs;
    this.#run(target.databases).catch((error: unknown) => (this.#failure = error));
  }

  /** Throws if the verification has failed. */
  isComplete(): boolean {
    if (this.#failure !== null) throw this.#failure;
    return this.#isComplete;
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
        console.error(`the verification will start again: ${messageOf(error)}`);
        this.#connection.reconnect();
      }
    }
  }

  async #verifyAll(databases: readonly number[]): Promise<void> {
    const info = await readInfo(this.#connection.send);
    const used = usedDatabases(info, databases);
    let [seen, changing] = [0, 0];
    await inDatabases('verifying', used, keyCount(info, used), async (database, onKeys) => {
      const suspects = await this.#findSuspects(database, (count) => {
        seen += count;
        onKeys(count);
      });
      if (suspects.length > 0) changing += await this.#recheck(database, suspects);
    });
    console.error(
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
    this.#applier.onWrite = (args) => {
      if (wordOf(args[0]) === 'flushdb') unchanged.clear();
      for (const arg of args) unchanged.delete(arg);
    };
    const differing: string[] = [];
    for (let at = 0; at < suspects.length; at += PAGE_KEYS)
      for (const name of await this.#copy.differing(database, suspects.slice(at, at + PAGE_KEYS)))
        if (!unchanged.has(name) || !(await this.#isFaithful(database, name))) differing.push(name);
    await this.#catchUp();
    this.#applier.onWrite = null;
    const wrong = KeyNames.of(
      differing.filter((name) => unchanged.has(name)).map((name) => storeKey(database, name)),
    );
    if (wrong.count > 0)
      throw new Diverged(`the two sides differ in ${counted(wrong.count, 'key')}: ${wrong.text}`);
    return differing.length;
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
    while (this.#confirmedMs() < nowMs) await sleep(POLL_MS, undefined, { signal: this.#ended.signal });
  }
}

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
