import type { RedisRequest } from '../../../api/redis/request.ts';
import type { KvStateMachine } from '../../../state/machine/machine.ts';
import { namedKeys, polledKeys } from '../../../state/redis/table.ts';
import type { WriteOp } from '../requests.ts';
import type { Waiters } from './waiters.ts';

/** A poll with more arguments goes through the log, so that looking up its keys twice delays no other client. */
const ARGUMENTS_MAX = 256;

type Machine = Pick<KvStateMachine, 'redis' | 'prefetch' | 'settings'>;

/** The first attempt of a blocking command, while it waits for its read barrier. */
interface BlockingPoll {
  readonly keys: readonly string[];
  /** When the command arrived, on the monotonic clock. */
  readonly arrivedMs: number;
  /** Submits the command to the log within this call. */
  moveToLog(): void;
}

/**
 * Keeps polls that find nothing, such as an LPOP of an empty list, out of the log. A connection asks `findsNothing` twice: on arrival
 * as a guess, which spares a poll that finds data the read barrier, and again behind the barrier, where the answer is final.
 */
export class Polls {
  readonly #machine: Machine;
  readonly #waiters: Pick<Waiters, 'isMovingTo'>;
  readonly #isDamaged: () => boolean;
  /** The blocking polls on each key, in order of arrival. */
  readonly #blocking = new Map<string, Set<BlockingPoll>>();
  /** The number of blocking commands on each key that are on their way through the log. */
  readonly #logged = new Map<string, number>();

  constructor(machine: Machine, waiters: Pick<Waiters, 'isMovingTo'>, isDamaged: () => boolean) {
    this.#machine = machine;
    this.#waiters = waiters;
    this.#isDamaged = isDamaged;
  }

  /** True if the request is a poll that would change nothing in the local state, and would not start to wait ahead of an earlier one. */
  findsNothing(request: RedisRequest, mayBlock: boolean): boolean {
    const { redis, prefetch } = this.#machine;
    // While reads miss the page cache, a lookup could block the event loop. The log prefetches its keys.
    if (prefetch?.isActive === true || this.#isDamaged()) return false;
    const keys = (request.commands[0]?.length ?? 0) > ARGUMENTS_MAX ? null : polledKeys(request);
    const isQuiet = (key: string): boolean =>
      !(mayBlock && this.#logged.has(key)) && !this.#waiters.isMovingTo(key);
    return keys?.every((key) => !redis.has(key) && isQuiet(key)) === true;
  }

  /** Counts a blocking command that is submitted to the log (1), or has its result (-1). */
  countLogged(request: RedisRequest, change: 1 | -1): void {
    for (const key of polledKeys(request) ?? []) {
      const count = (this.#logged.get(key) ?? 0) + change;
      if (count === 0) this.#logged.delete(key);
      else this.#logged.set(key, count);
    }
  }

  /** Lists a blocking poll for `logBefore`. The caller must call the result when the read barrier has ended. */
  addBlocking(request: RedisRequest, arrivedMs: number, moveToLog: () => void): () => void {
    const poll = { keys: polledKeys(request) ?? [], arrivedMs, moveToLog };
    for (const key of poll.keys)
      this.#blocking.set(key, (this.#blocking.get(key) ?? new Set<BlockingPoll>()).add(poll));
    return () => this.#remove(poll);
  }

  /**
   * Call this before submitting writes. They could overtake a read barrier, and take an element for which a client has been waiting
   * longer, so the blocking polls on their keys that arrived earlier enter the log first.
   */
  logBefore(ops: readonly WriteOp[], arrivedMs: number): void {
    if (this.#blocking.size === 0) return;
    for (const op of ops) {
      if (op.op !== 'redis' || op.request === null) continue;
      for (const { key } of namedKeys(op.request, this.#machine.settings.redisDatabases))
        for (const poll of this.#blocking.get(key) ?? []) {
          if (poll.arrivedMs >= arrivedMs) break;
          this.#remove(poll);
          poll.moveToLog();
        }
    }
  }

  #remove(poll: BlockingPoll): void {
    for (const key of poll.keys) {
      const polls = this.#blocking.get(key);
      if (polls?.delete(poll) === true && polls.size === 0) this.#blocking.delete(key);
    }
  }
}
