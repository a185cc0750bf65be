/** The Redis databases of a state machine that a `BulkLoad` fills. This keeps pace with its disk, so that the memory stays bounded. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  parseAnswer,
  ReplyError,
  type Commands,
  type RedisKey,
  type RedisReply,
  type Send,
} from '../../api/collections/commands.ts';
import type { KeyPart } from '../../api/redis/rdb/items.ts';
import { databasePrefix } from '../../api/redis/request.ts';
import { textOf } from '../../base/byte-strings.ts';
import { poll } from '../../base/retry.ts';
import { KvraftError } from '../../common/errors.ts';
import type { HeldState, Store } from '../../storage/store/store.ts';
import { HeldKeys } from '../../state/backup/held-keys.ts';
import type { BulkLoad } from '../../state/machine/bulk-load.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import type { SavedValue } from '../../state/redis/rdb-encoder.ts';
import { HashOrder, type LargeWriter, type SortProgress } from '../rdb/hash-order.ts';
import type { DirectWrites } from '../rdb/key-loader.ts';
import { savedParts } from '../rdb/saved-parts.ts';
import { TimeOrder, type HashWriter } from '../rdb/time-order.ts';

/** A state without keys. */
export interface LoadTarget {
  readonly machine: KvStateMachine;
  readonly store: Store;
  /** The load waits for the disk once this much is only in memory. */
  readonly dirtyBytesMax: number;
  /** Throws after an interruption or a failure of the disk. */
  check(): void;
}

/** A checkpoint starts at this size if none is in progress, so that the writer thread works while this one does. */
const CHECKPOINT_BYTES_MIN = 8 * 1024 * 1024;
/** A checkpoint on a full disk is retried without end, so the load polls instead of waiting for a callback. */
const DISK_POLLING = { delayMs: 2 } as const;

export class DirectRedis implements DirectWrites {
  readonly databaseCount: number;
  readonly #target: LoadTarget;
  readonly #load: BulkLoad;
  #isBulk = true;

  /** See `BulkLoad` for the `user`. */
  constructor(target: LoadTarget, user = '') {
    this.#target = target;
    target.store.beginBulk();
    this.#load = target.machine.beginLoad(user);
    this.databaseCount = target.machine.settings.redisDatabases;
  }

  get release(): number {
    return this.#target.machine.release;
  }

  /** Includes the expired keys. */
  get keyCount(): number {
    return this.#target.machine.keyCount;
  }

  /** The lowest number of databases that includes all keys. */
  get neededDatabases(): number {
    return (this.#target.machine.restoreStatus.databases.at(-1)?.[0] ?? 0) + 1;
  }

  /** The log time for reading a held state. A key that had expired before the cluster's start has the log time 1. */
  get stampMs(): number {
    return Math.max(1, this.#target.machine.stampMs);
  }

  /** See `BulkLoad.put`. Call `keepPace` regularly. */
  put(part: KeyPart): boolean {
    if (this.#target.store.isClosing) this.#target.check();
    return this.#load.put(part);
  }

  /** Fills one tree after the other, each in its own order. Redis saves the members in the order of their scores. */
  sortedSetWriter(key: RedisKey, progress: SortProgress): LargeWriter {
    const set = this.#load.beginSortedSet(key);
    const sorted: LargeWriter = {
      add: (rows) => this.#step(() => set.addMembers(rows)),
      finishAt: (expiresAtMs) => this.#step(() => set.end(expiresAtMs)),
      discard: () => this.#discard(key),
    };
    const members = new HashOrder(sorted, progress);
    return {
      add: (rows) => this.#step(() => set.addRanks(rows)).then(() => members.add(rows)),
      finishAt: (expiresAtMs) => members.finishAt(expiresAtMs),
      discard: () => members.discard(),
    };
  }

  /** Likewise fills the tree of expiry times after the others. */
  hashWriter(key: RedisKey, progress: SortProgress): LargeWriter {
    const hash = this.#load.beginHash(key);
    const writer: HashWriter = {
      addFields: (rows) => this.#step(() => hash.addFields(rows)),
      addTimes: (keys) => this.#step(() => hash.addTimes(keys)),
      finishAt: (expiresAtMs) => this.#step(() => hash.end(expiresAtMs)),
      discard: () => this.#discard(key),
    };
    return new HashOrder(new TimeOrder(writer, progress), progress);
  }

  has({ database, name }: RedisKey): boolean {
    return this.#target.machine.redis.has(databasePrefix(database) + name);
  }

  /** Rejects with a `ReplyError`, and changes nothing, if any command fails. Replies other than integers become `OK`. */
  readonly write: Send = async (database, commands) => (await this.#run(database, commands, true)).slice(1);

  readonly read: Send = (database, commands) => this.#run(database, commands, false);

  /** Does what a server does between requests: frees deleted data, and waits for the disk. */
  async keepPace(): Promise<void> {
    const { store, dirtyBytesMax } = this.#target;
    for (;;) {
      this.#target.check();
      if (store.dirtyBytes > Math.min(CHECKPOINT_BYTES_MIN, dirtyBytesMax / 2)) store.checkpoint();
      if (store.dirtyBytes > dirtyBytesMax)
        await this.#until(() => (store.checkpoint(), store.dirtyBytes <= dirtyBytesMax));
      if (!this.#load.removeGarbage()) return;
      await nextTurn();
    }
  }

  /** Saves the state, and holds it until the caller closes the result. */
  async hold(): Promise<HeldState> {
    await this.#checkpoint();
    return this.#target.store.holdState();
  }

  /** Yields all keys that have not expired. They can be changed meanwhile. */
  async *parts(): AsyncGenerator<KeyPart[], void> {
    const held = await this.hold();
    try {
      const keys = new HeldKeys(held, this.stampMs, this.#target.machine.epochMs as number);
      function* values(): Generator<SavedValue | null, void> {
        for (const live of keys.scan()) yield live && keys.read(live);
      }
      for (
        let batches = savedParts(values()), parts;
        (parts = held.read(() => batches.next().value));
        this.#target.check()
      ) {
        yield parts;
        await nextTurn();
      }
    } finally {
      held.close();
    }
  }

  /** See `BulkLoad.renumber`. */
  async renumber(targets: ReadonlyMap<number, number>): Promise<void> {
    await this.keepPace();
    for (const _ of this.#load.renumber(targets)) {
      await nextTurn();
      await this.keepPace();
    }
  }

  /** Removes the keys that have expired, and leaves an ordinary state. The caller makes it durable. */
  async end(): Promise<void> {
    this.#target.check();
    this.#load.releaseExpiry();
    await this.keepPace();
    this.#load.end();
    if (this.#isBulk) await this.#checkpoint();
  }

  async #step<T>(change: () => T): Promise<T> {
    await nextTurn();
    await this.keepPace();
    return change();
  }

  async #discard({ database, name }: RedisKey): Promise<void> {
    await this.write(database, [['DEL', name]]).catch(() => undefined);
  }

  async #run(database: number, commands: Commands, isWrite: boolean): Promise<readonly RedisReply[]> {
    await this.keepPace();
    const { status, value } = this.#load.run(database, commands, isWrite);
    // Another request in flight has left range tombstones.
    if (status === 'deferred') return nextTurn().then(() => this.#run(database, commands, isWrite));
    if (value === undefined) throw new KvraftError('NO_SPACE', `a write of the load was refused: ${status}`);
    const replies = parseAnswer(textOf(value));
    if (replies instanceof ReplyError) throw replies;
    return replies as readonly RedisReply[];
  }

  async #checkpoint(): Promise<void> {
    const { store } = this.#target;
    let isDurable = false;
    store[this.#isBulk ? 'endBulk' : 'whenDurable'](() => (isDurable = true));
    this.#isBulk = false;
    await this.#until(() => isDurable);
  }

  async #until(isDone: () => boolean): Promise<void> {
    await poll(() => (this.#target.check(), isDone()), DISK_POLLING);
  }
}
