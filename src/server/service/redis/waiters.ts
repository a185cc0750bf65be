import type { KvraftError } from '../../../common/errors.ts';
import type { CollectionType } from '../../../state/format/records.ts';
import type { RedisRequest } from '../../../api/redis/request.ts';
import type { Backlogs } from '../../../state/redis/stream-backlog.ts';
import { namedKeys } from '../../../state/redis/table.ts';
import type { Principal } from '../access/principal.ts';
import type { WriteOp } from '../requests.ts';
import type { WatchHub, Watcher } from '../watch/hub.ts';

const NO_KEYS: readonly string[] = [];

/** A blocking command that waits for one of its keys. */
export interface Waiter {
  readonly principal: Principal;
  /** Keys of the store. */
  readonly keys: readonly string[];
  readonly type: CollectionType;
  /** The key of the store to which the command moves its element, if any. */
  readonly destination?: string | undefined;
  /** True if the command fails when its key is deleted, instead of waiting for a new one. */
  readonly needsKey: boolean;
  /** The group of a consumer. Each entry of a stream goes to only one consumer of a group. */
  readonly group?: string | undefined;
  /**
   * Executes the command again. The caller must then call `wait` or `remove`, but not within this call. An early attempt
   * does not know what its key will hold, so it must continue to wait if it finds another type.
   */
  retry(isEarly: boolean): void;
}

/**
 * The blocked clients of one server. Waiting is local: when a key changes, its waiters execute their commands again, like any
 * other request. Those that take elements are woken in order of arrival, and only as many as there are elements.
 */
export class Waiters {
  readonly #hub: WatchHub;
  readonly #queues = new Map<string, KeyQueue>();
  /** For each waiter, a version of the store from before its last attempt; null while an attempt is in flight. */
  readonly #triedAt = new Map<Waiter, number | null>();
  /** The waiters with a destination whose attempt is in flight. */
  readonly #moving = new Set<Waiter>();
  /** For each destination, the number of waiters on each key that would move an element to it. */
  readonly #sources = new Map<string, Map<string, number>>();

  constructor(hub: WatchHub) {
    this.#hub = hub;
  }

  /** Each waiter counts toward `limits.watchesMax` once for each of its keys. */
  get count(): number {
    return this.#triedAt.size;
  }

  get keyCount(): number {
    return this.#queues.size;
  }

  /** The number of keys with a waiter that fails if the key is deleted. */
  get neededKeyCount(): number {
    const keys = new Set<string>();
    for (const waiter of this.#triedAt.keys())
      if (waiter.needsKey) for (const key of waiter.keys) keys.add(key);
    return keys.size;
  }

  /** True if a woken waiter may be about to move an element to this key. */
  isMovingTo(key: string): boolean {
    for (const { destination } of this.#moving) if (destination === key) return true;
    return false;
  }

  /**
   * Adds a waiter, or keeps its position if it is already waiting. Its command found nothing at some version after `triedAt`.
   * The waiter is not woken within this call.
   */
  wait(waiter: Waiter, triedAt: number): KvraftError | null {
    const refusal = this.#triedAt.has(waiter)
      ? null
      : this.#hub.reserve(waiter.principal, waiter.keys.length);
    if (refusal !== null) return refusal;
    if (!this.#triedAt.has(waiter)) this.#countSource(waiter, 1);
    this.#triedAt.set(waiter, triedAt);
    this.#moving.delete(waiter);
    for (const key of waiter.keys) {
      const queue = this.#queues.get(key) ?? new KeyQueue(this.#hub, key, this.#serve);
      this.#queues.set(key, queue);
      queue.waiters.add(waiter);
      if (this.#hub.machine.version > triedAt) queue.recheck();
    }
    return null;
  }

  /** Starts an attempt of a waiter that has none in flight, although its keys have not changed. */
  wake(waiter: Waiter): void {
    this.#retry(waiter, false);
  }

  remove(waiter: Waiter): void {
    const triedAt = this.#triedAt.get(waiter);
    if (!this.#triedAt.delete(waiter)) return;
    this.#countSource(waiter, -1);
    this.#moving.delete(waiter);
    for (const key of waiter.keys) {
      const queue = this.#queues.get(key);
      if (queue?.waiters.delete(waiter) !== true) continue;
      if (queue.waiters.size === 0) {
        this.#hub.remove(queue);
        this.#queues.delete(key);
      } else if (triedAt === null) queue.recheck();
    }
    this.#hub.release(waiter.principal, waiter.keys.length);
  }

  /**
   * Wakes the waiters that take from the keys of a request, or move to them, within this call, so that their commands enter the log before it. Returns `taking` if
   * one of them may be about to take an element, `waiting` if there are only others, and null if there are none.
   */
  wakeBefore(request: RedisRequest): 'taking' | 'waiting' | null {
    let found: 'taking' | 'waiting' | null = null;
    for (const { key } of namedKeys(request, this.#hub.machine.settings.redisDatabases)) {
      for (const source of this.#sources.get(key)?.keys() ?? NO_KEYS) {
        const movers = this.#queues.get(source);
        if (movers !== undefined && this.#serve(source, movers)) found = 'taking';
      }
      const queue = this.#queues.get(key);
      if (queue === undefined) continue;
      if (this.#serve(key, queue)) found = 'taking';
      else found ??= 'waiting';
    }
    return found;
  }

  /**
   * Starts an early attempt of the first waiter on each key that these writes may fill. It joins their batch, which saves the waiter
   * one round of replication. Call this after submitting the writes. Returns true if it has started an attempt.
   */
  wakeAfter(ops: readonly WriteOp[]): boolean {
    const { redis, quotas, settings } = this.#hub.machine;
    // An attempt that finds nothing would use up a rate quota.
    if (quotas.limitsRates) return false;
    let hasWoken = false;
    for (const op of ops) {
      if (op.op !== 'redis' || op.request === null) continue;
      for (const { command, key } of namedKeys(op.request, settings.redisDatabases)) {
        const [first] = this.#queues.get(key)?.waiters ?? [];
        if (first === undefined || this.#triedAt.get(first) === null || !command.flags.has('fills_queue'))
          continue;
        // A waiter with several keys could overtake the waiters on its other keys.
        if (first.keys.length > 1 || first.type === 'stream' || redis.peek(key) !== null) continue;
        this.#retry(first, true);
        hasWoken = true;
      }
    }
    return hasWoken;
  }

  #countSource({ destination, keys: [source = ''] }: Waiter, change: 1 | -1): void {
    if (destination === undefined) return;
    const sources = this.#sources.get(destination) ?? new Map<string, number>();
    const count = (sources.get(source) ?? 0) + change;
    if (count > 0) sources.set(source, count);
    else sources.delete(source);
    if (sources.size > 0) this.#sources.set(destination, sources);
    else this.#sources.delete(destination);
  }

  #retry(waiter: Waiter, isEarly: boolean): void {
    this.#triedAt.set(waiter, null);
    if (waiter.destination !== undefined) this.#moving.add(waiter);
    waiter.principal.guard.run(() => waiter.retry(isEarly));
  }

  /** Returns true if a waiter's attempt to take an element is in flight. */
  readonly #serve = (key: string, queue: KeyQueue): boolean => {
    const { redis, restoreStage, restoredVersion } = this.#hub.machine;
    // The end of the restore runs every queue.
    if (restoreStage === 'partial') return false;
    const found = redis.peek(key);
    // Reading a stream takes nothing from its other readers.
    let left = found?.type === 'stream' ? Infinity : (found?.length ?? 0);
    const available = left;
    const version = Math.max(found?.version ?? 0, restoredVersion);
    const backlogOf = queue.backlogsAt(version);
    const takers = new Map<string, number>();
    for (const waiter of queue.waiters) {
      const triedAt = this.#triedAt.get(waiter) ?? null;
      const isUsable = found?.type === waiter.type;
      if (isUsable ? left <= 0 : !waiter.needsKey) continue;
      if (isUsable && triedAt !== null && version <= triedAt) continue;
      const { group } = waiter;
      if (isUsable && group !== undefined) {
        const ahead = takers.get(group) ?? 0;
        if (ahead >= backlogOf(group)) continue;
        takers.set(group, ahead + 1);
      }
      if (isUsable) left--;
      if (triedAt !== null) this.#retry(waiter, false);
    }
    return left < available;
  };
}

/** The waiters of one key, in order of arrival. */
class KeyQueue implements Watcher {
  readonly prefixes: readonly [string];
  readonly resumeFrom = Infinity;
  readonly waiters = new Set<Waiter>();
  next = 0;
  readonly #hub: WatchHub;
  readonly #serve: (key: string, queue: KeyQueue) => void;
  /** The backlog of each group, at one version of the stream. */
  readonly #backlogs = new Map<string, number>();
  #backlogsVersion = 0;

  constructor(hub: WatchHub, key: string, serve: (key: string, queue: KeyQueue) => void) {
    this.#hub = hub;
    this.prefixes = [key];
    this.#serve = serve;
    this.#watchFrom(hub.machine.version + 1);
  }

  covers(key: string): boolean {
    return key === this.prefixes[0];
  }

  run(): void {
    this.#watchFrom(this.#hub.machine.version + 1);
    this.#serve(this.prefixes[0], this);
  }

  /** Every read of the key serves its waiters, so a group is looked up only once for each version of the stream. */
  backlogsAt(version: number): Backlogs {
    if (version !== this.#backlogsVersion && this.#backlogs.size > 0) this.#backlogs.clear();
    this.#backlogsVersion = version;
    let stored: Backlogs | undefined;
    const lookUp: Backlogs = (group) => (stored ??= this.#hub.machine.backlogsOf(this.prefixes[0]))(group);
    return (group) => this.#backlogs.getOrInsertComputed(group, lookUp);
  }

  /** Runs the queue soon, as if its key had changed. */
  recheck(): void {
    this.#hub.remove(this);
    this.#watchFrom(this.#hub.machine.version);
  }

  #watchFrom(version: number): void {
    this.next = version;
    this.#hub.add(this);
  }
}
