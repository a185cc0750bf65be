import type { Clock, Timer } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { KeyRange } from '../../../api/access-change.ts';
import type { Principal } from '../access/principal.ts';
import type { AccessOptions } from '../requests.ts';
import type { WatchHub, Watcher } from './hub.ts';
import { readAnyChange, type Page } from './pages.ts';
import { ReadScope } from './read-scope.ts';
import { Watch, type WatchPolicy, type WatchRequest, type WatchSink } from './watch.ts';

/** The time that a woken waiter has to take the lock. Then twice as many are woken, because it may have crashed or be cut off. */
const GRACE_MS = 250;

export interface LockRequest extends Omit<LockWaiter, 'wake'> {
  readonly key: string;
  /** How the wait is authorized and audited. The default is a watch of the key. */
  readonly access?: AccessOptions;
  /** The deadline of the read barrier. The wait itself has none. */
  readonly deadlineMs: number;
}

/** Serves all requests on one server that wait for changes, from any protocol: watches, locks and elections. */
export class Watches {
  readonly #hub: WatchHub;
  readonly #policy: WatchPolicy;
  readonly #clock: Clock;
  readonly #locks = new Map<string, LockQueue>();

  constructor(hub: WatchHub, policy: WatchPolicy, clock: Clock) {
    this.#hub = hub;
    this.#policy = policy;
    this.#clock = clock;
  }

  /** The number of watches and waiters that count toward `limits.watchesMax`. */
  get count(): number {
    return this.#hub.count;
  }

  /** Returns a watch, which the caller must close, or the reason to refuse it. A refusal that needs a read barrier goes to the sink. */
  open<P extends Page>(request: WatchRequest, sink: WatchSink<P>): Watch<P> | KvraftError {
    const watch = new Watch(this.#hub, this.#policy, this.#clock, request, sink);
    return watch.open() ?? watch;
  }

  /** Admits a watch that starts after every write acknowledged so far, and returns its position for a later `open` with `isResumed`. */
  position(
    principal: Principal,
    range: KeyRange,
    deadlineMs: number,
    done: (position: { readonly next: number; readonly scope: number } | KvraftError) => void,
  ): void {
    this.#policy.readBarrier(deadlineMs, (outcome) => {
      if (!outcome.ok) return principal.guard.run(done, outcome.error);
      const scope = new ReadScope(principal, [range]);
      const denial = scope.refusal();
      const refusal = this.#policy.check(principal, {
        type: 'range',
        action: 'watch',
        range,
        isPartial: denial === null,
      });
      principal.guard.run(
        done,
        denial ?? refusal ?? { next: this.#hub.machine.version + 1, scope: scope.number },
      );
    });
  }

  /**
   * Continues a request that has read a range at a version below `from`. Calls back once, not inside this call, when the request should
   * read it again: after a change in the range, or the loss of a permission.
   */
  onNextChange(
    principal: Principal,
    range: KeyRange,
    from: number,
    changed: () => void,
  ): Watch | KvraftError {
    const done = (): void => {
      if (!(watch instanceof KvraftError)) watch.close();
      changed();
    };
    const watch = this.open<Page>(
      { principal, ranges: [range], from, isResumed: true, needsFullAccess: true, wantsProgress: false },
      {
        read: readAnyChange,
        ...{ hasCapacity: () => true, blocked: done, deliver: done, fail: done },
      },
    );
    return watch;
  }

  /** Calls back once, when the key does not exist and earlier waiters have had their turn. Returns a function that cancels the wait. */
  waitForLock(request: LockRequest, callback: (refusal: KvraftError | null) => void): () => void {
    const { principal, key, access, sinceMs } = request;
    const done = (refusal: KvraftError | null): void => principal.guard.run(callback, refusal);
    let isCancelled = false;
    const cancel = (): void => {
      isCancelled = true;
      const queue = this.#locks.get(key);
      if (queue?.waiters.delete(waiter) !== true) return;
      this.#hub.release(principal, 1);
      if (queue.waiters.size > 0) return;
      queue.close();
      this.#locks.delete(key);
    };
    const wake = (): void => {
      cancel();
      done(null);
    };
    const waiter = { principal, sinceMs, wake };
    this.#policy.readBarrier(request.deadlineMs, (outcome) => {
      if (isCancelled) return;
      if (!outcome.ok) return done(outcome.error);
      const denial = this.#policy.check(principal, { type: 'keys', keys: [key], action: 'watch', ...access });
      if (denial !== null || (!this.#locks.has(key) && this.#hub.machine.get(key) === undefined))
        return done(denial);
      const overloaded = this.#hub.reserve(principal, 1);
      if (overloaded !== null) return done(overloaded);
      const queue = this.#locks.get(key) ?? new LockQueue(this.#hub, this.#clock, key);
      this.#locks.set(key, queue);
      queue.waiters.add(waiter);
    });
    return cancel;
  }

  /** The clients that wait for this lock, longest first. */
  waitersFor(key: string): readonly Omit<LockWaiter, 'wake'>[] {
    return [...(this.#locks.get(key)?.waiters ?? [])];
  }
}

interface LockWaiter {
  readonly principal: Principal;
  /** When the client began to wait, on the monotonic clock. */
  readonly sinceMs: number;
  /** Must remove the waiter from its queue. */
  wake(): void;
}

/** The clients that wait for one key to be deleted. They are woken one at a time, in order, since only one can take the lock. */
class LockQueue implements Watcher {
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
