import { databasePrefix, type Blocked } from '../../../api/redis/request.ts';
import type { Timer } from '../../../base/clock.ts';
import type { KvraftError } from '../../../common/errors.ts';
import type { Blocking, Command } from '../../../state/redis/command.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { Waiter } from '../../service/redis/waiters.ts';
import type { DataRequest } from './data-request.ts';
import type { RedisClient } from './redis-client.ts';

/** Executes a blocked command. */
export interface Submitter {
  resubmit(): void;
  unblock(withError: boolean): unknown;
}

/** A blocking command that has found nothing yet. It is the next step of its connection. */
export class BlockedCommand implements Waiter {
  readonly principal: Principal;
  readonly keys: readonly string[];
  readonly type: Waiter['type'];
  readonly group: Waiter['group'];
  readonly needsKey: boolean;
  readonly destination: string | undefined;
  /** When the command arrived, on the monotonic clock. */
  readonly arrivedMs: number;
  /** True while the command is being executed again. */
  isRetrying = false;
  /** True if the last attempt was an early one (see `Waiter.retry`). */
  isEarly = false;
  readonly #client: RedisClient;
  readonly #submitter: Submitter;
  readonly #timer: Timer | null;
  #retryTimer: Timer | null = null;

  constructor(
    client: RedisClient,
    submitter: Submitter,
    { request, blocker }: DataRequest,
    { keys, timeoutMs }: Blocked,
    arrivedMs: number,
  ) {
    const { principal, setup } = client;
    const {
      database,
      commands: [args = []],
    } = request;
    const command = blocker as Command;
    const { type, groupOf } = command.blocking as Blocking;
    const movesElement = command.keys.othersUse === 'RW insert';
    this.principal = principal;
    this.keys = keys;
    this.type = type;
    this.group = groupOf?.(args);
    this.needsKey = this.group !== undefined;
    this.destination = movesElement ? databasePrefix(database) + (args[2] as string) : undefined;
    this.arrivedMs = arrivedMs;
    this.#client = client;
    this.#submitter = submitter;
    // The first attempt counts toward the timeout, because it can have waited for a stalled cluster.
    const leftMs = Math.max(0, Math.ceil(arrivedMs + timeoutMs - setup.clock.monotonicMs()));
    this.#timer =
      timeoutMs === 0
        ? null
        : setup.clock.setTimer(leftMs, () => principal.guard.run(() => submitter.unblock(false)));
  }

  /** Waits for a change of a key after this version of the store, or for `retryMs`. The caller must call `end` if that is refused. */
  wait(triedAt: number, retryMs: number | undefined): KvraftError | null {
    const { clock, service } = this.#client.setup;
    this.isRetrying = false;
    this.#client.isBlocked = true;
    if (retryMs !== undefined)
      this.#retryTimer = clock.setTimer(retryMs, () => service.redis.waiters.wake(this));
    return service.redis.waiters.wait(this, triedAt);
  }

  retry(isEarly: boolean): void {
    this.isRetrying = true;
    this.isEarly = isEarly;
    this.#retryTimer?.cancel();
    this.#submitter.resubmit();
  }

  end(): void {
    this.#client.isBlocked = false;
    this.#timer?.cancel();
    this.#retryTimer?.cancel();
    this.#client.setup.service.redis.waiters.remove(this);
  }
}
