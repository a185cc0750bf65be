import { KvraftError } from '../../../common/errors.ts';
import type { Guard } from '../../../common/guard.ts';
import type { ReplicaOptions } from '../options.ts';

/**
 * The number of election timeouts after which the leader counts as lost. Reconnecting costs clients more than waiting
 * for an election, so this allows for a few split votes. With the default timings it is 3 seconds, as in etcd.
 */
const LOST_AFTER_TIMEOUTS = 6;

/** What protocols know about this server's contact with a leader. */
export type LeaderView = Omit<LeaderContact, 'pass' | 'onLoss' | 'isExcluded'>;

/**
 * Detects that this server has had no leader for longer than an election takes: it is cut off, was removed, or the
 * cluster has no majority. It then learns of no changes, which a waiting client cannot distinguish from an idle store.
 */
export class LeaderContact {
  /** Called at each tick without a known leader, with the number of election timeouts since the first such tick. */
  onLeaderless: (timeouts: number) => void = () => undefined;
  /** Called at the first of those ticks. */
  onLoss: () => void = () => undefined;
  /** True while this server knows that no leader will contact it, so that it does not wait for an election. */
  isExcluded = false;
  readonly electionTimeoutMs: number;
  readonly #node: { readonly hearsLeader: boolean };
  readonly #tickMs: number;
  readonly #waiting = new Set<() => void>();
  /** Counted in ticks, so that a pause of this process does not count as a loss. */
  #leaderlessTicks = 0;
  /** The ticks that passed together with the first leaderless one, as they do on an idle server. */
  #firstTicks = 0;
  #hasTimedOut = false;
  #allowanceMs = 0;

  constructor(
    node: { readonly hearsLeader: boolean },
    { electionTimeoutMs, tickMs }: Pick<ReplicaOptions, 'electionTimeoutMs' | 'tickMs'>,
  ) {
    this.electionTimeoutMs = electionTimeoutMs;
    this.#node = node;
    this.#tickMs = tickMs;
  }

  /** Whether this server is the leader or has heard from one within the election timeout. False during an election. */
  get isKnown(): boolean {
    return this.#node.hearsLeader;
  }

  /** Whether this server has had no leader for too long. */
  get isLost(): boolean {
    return (this.#hasTimedOut || this.isExcluded) && !this.isKnown;
  }

  /** How long this server has not known a leader. */
  get silentMs(): number {
    return this.isKnown ? 0 : this.#leaderlessTicks * this.#tickMs;
  }

  /** The extra time that a request gets because the disk is slow. It is 0 once the leader is lost. */
  get allowanceMs(): number {
    return this.#hasTimedOut ? 0 : this.#allowanceMs;
  }

  /**
   * Calls back once, with a retryable `NOT_LEADER` error, at the first tick at which the leader is lost, even if it is
   * lost already. Returns a function that cancels the callback.
   */
  onLost(guard: Guard, callback: (error: KvraftError) => void): () => void {
    const notify = (): void => guard.run(callback, leaderLost());
    this.#waiting.add(notify);
    return () => void this.#waiting.delete(notify);
  }

  /** Called with the number of ticks that have passed, and with `Vitals.allowanceMs`. */
  pass(ticks: number, allowanceMs = 0): void {
    if (this.#leaderlessTicks === 0) this.#firstTicks = ticks;
    if (this.#leaderlessTicks === 0 && !this.isKnown) this.onLoss();
    this.#leaderlessTicks = this.isKnown ? 0 : this.#leaderlessTicks + ticks;
    this.#allowanceMs = allowanceMs;
    const waitMsMax = LOST_AFTER_TIMEOUTS * this.electionTimeoutMs + this.allowanceMs;
    this.#hasTimedOut = this.#leaderlessTicks * this.#tickMs >= waitMsMax;
    if (!this.isKnown)
      this.onLeaderless(((this.#leaderlessTicks - this.#firstTicks) * this.#tickMs) / this.electionTimeoutMs);
    if (!this.isLost) return;
    // A callback can add or cancel others.
    for (const notify of Array.from(this.#waiting)) if (this.#waiting.delete(notify)) notify();
  }
}

const leaderLost = (): KvraftError =>
  new KvraftError('NOT_LEADER', 'this server has no leader: try another server', { retryable: true });
