import type { Clock, Timer } from '../../base/clock.ts';
import type { Principal } from '../access/principal.ts';
import type { Watcher, WatchHub } from './hub.ts';

/** The time that a woken waiter has to take the lock. Then twice as many are woken, because it may have crashed or be cut off. */
const GRACE_MS = 250;

export interface LockWaiter {
  readonly principal: Principal;
  /** When the client began to wait, on the monotonic clock. */
  readonly sinceMs: number;
  /** Must remove the waiter from its queue. */
  wake(): void;
}

/** The clients that wait for one key to be deleted. They are woken one at a time, in order, since only one can take the lock. */
export class LockQueue implements Watcher {
  readonly prefixes: readonly [string];
  readonly resumeFrom = Infinity;
  readonly waiters = new Set<LockWaiter>();
  next = 0;
  readonly #hub: WatchHub;
  readonly #clock: Clock;
  #timer: Timer | null = null;

  constructor(hub: WatchHub, clock: Clock, key: string) {
    this.#hub = hub;
    this.#clock = clock;
    this.prefixes = [key];
    this.#wait();
  }

  covers(key: string): boolean {
    return key === this.prefixes[0];
  }

  run(): void {
    this.#wait();
    this.#timer?.cancel();
    this.#wakeIfFree(1);
  }

  close(): void {
    this.#timer?.cancel();
    this.#hub.remove(this);
  }

  #wait(): void {
    this.next = this.#hub.machine.version + 1;
    this.#hub.add(this);
  }

  #wakeIfFree(count: number): void {
    if (this.#hub.machine.get(this.prefixes[0]) !== undefined) return;
    this.#timer = this.#clock.setTimer(GRACE_MS, () => this.#wakeIfFree(2 * count));
    for (const waiter of [...this.waiters].slice(0, count)) waiter.wake();
  }
}
