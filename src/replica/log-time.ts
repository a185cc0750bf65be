import type { Clock } from '../base/clock.ts';
import type { StateMachine } from '../base/state-machine.ts';
import type { Transport } from '../net/transport.ts';
import type { CoreNode } from '../raft/core-node.ts';
import type { MemberId } from '../raft/types.ts';
import type { Store } from '../store/store.ts';

/**
 * The cluster's own clock: the timestamp of the last entry plus the monotonic time since this server received
 * it. It is not wall time: a leader whose clock is an hour off has no effect, and time does not pass while
 * the whole cluster is down.
 *
 * A restarted server knows the last timestamp but not how old it is, so the leader sends it the current log
 * time.
 *
 * The leader's latest timestamp wins, even if the local estimate is ahead of it: the local clock may run
 * fast, and drift accumulated over a long term would expire keys early once this server leads. Log time can
 * thus lag by the network delay, which only makes keys live longer.
 *
 * A new leader may be behind the old one. From its first timestamp on, only its timestamps count; otherwise
 * keys to which it gave a TTL would expire early.
 */
export class LogTime {
  readonly #clock: Clock;
  /** The latest timestamp from a leader. */
  #knownMs: number;
  /** When `#knownMs` was received, on the monotonic clock. */
  #atMs: number;
  /** The term of the leader that sent `#knownMs`. */
  #term = 0;
  /** The last term in which this server was the leader. */
  #ledTerm = 0;

  constructor(clock: Clock, lastStampMs: number) {
    this.#clock = clock;
    this.#knownMs = lastStampMs;
    this.#atMs = clock.monotonicMs();
  }

  /** Adopts a timestamp from the leader of `term`, taken from an entry or a `LogTime` message. */
  observe(logTimeMs: number, term: number): void {
    if (term < this.#term || term === this.#ledTerm) return;
    // Ignore a delayed or repeated timestamp.
    if (term === this.#term && logTimeMs <= this.#knownMs) return;
    this.#term = term;
    this.#knownMs = logTimeMs;
    this.#atMs = this.#clock.monotonicMs();
  }

  /** Makes this server's clock the cluster's log time for this term. */
  lead(term: number): void {
    this.#term = term;
    this.#ledTerm = term;
  }

  /** The current log time, in whole milliseconds. */
  nowMs(): number {
    return Math.floor(this.#knownMs + (this.#clock.monotonicMs() - this.#atMs));
  }
}

interface TimeBroadcasterOptions {
  readonly node: Pick<CoreNode, 'id' | 'role' | 'term' | 'progress'>;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly logTime: LogTime;
  /** The interval between broadcasts. */
  readonly intervalMs: number;
}

/** On the leader, periodically sends the log time to the other members. */
export class TimeBroadcaster {
  readonly #options: TimeBroadcasterOptions;
  #broadcastMs = -Infinity;

  constructor(options: TimeBroadcasterOptions) {
    this.#options = options;
  }

  /**
   * Call this before the term's first entry is sent. That entry has an old timestamp, and followers that
   * counted from it would fall behind.
   */
  leads(): void {
    const { node, logTime } = this.#options;
    logTime.lead(node.term);
    this.#broadcast();
  }

  tick(nowMs: number): void {
    const { node, intervalMs } = this.#options;
    if (node.role === 'leader' && nowMs - this.#broadcastMs >= intervalMs) this.#broadcast();
  }

  /** Sends the log time to a member that has just connected, since it may have been down. */
  onConnected(peer: MemberId): void {
    if (this.#options.node.progress().some(({ member }) => member === peer)) this.#sendTo(peer);
  }

  #sendTo(member: MemberId): void {
    const { node, transport, logTime } = this.#options;
    if (node.role !== 'leader' || member === node.id) return;
    transport.send(member, { type: 'LogTime', term: node.term, logTimeMs: logTime.nowMs() });
  }

  #broadcast(): void {
    this.#broadcastMs = this.#options.clock.monotonicMs();
    for (const { member } of this.#options.node.progress()) this.#sendTo(member);
  }
}

interface DeadlineParts {
  readonly node: { readonly role: string };
  readonly machine: StateMachine;
  readonly store: Store;
}

interface Appender {
  /** Appends a command without a waiting caller. Returns its index, or null if it was rejected. */
  appendOwn(command: Uint8Array, stampMs: number): number | null;
}

/**
 * Appends the entries that expire keys and other state whose deadline has passed. The leader does this before
 * it accepts a write or confirms a read, so that neither sees expired state. An idle leader does it when the
 * deadline passes.
 */
export class Deadlines {
  readonly #parts: DeadlineParts;
  readonly #router: Appender;
  readonly #logTime: LogTime;
  /** The last expiry entry that was appended. It covers all deadlines up to its timestamp. */
  #appended = { index: 0, stampMs: -1 };

  constructor(parts: DeadlineParts, router: Appender, logTime: LogTime) {
    this.#parts = parts;
    this.#router = router;
    this.#logTime = logTime;
  }

  /** Call this on a leader change, which may have discarded the appended entry. */
  reset(): void {
    this.#appended = { index: 0, stampMs: -1 };
  }

  /** Milliseconds until the next deadline, or 0 if one has passed. */
  get dueInMs(): number {
    const { node, machine } = this.#parts;
    const due = node.role === 'leader' ? machine.nextDeadlineMs() : null;
    return due === null ? Infinity : Math.max(0, due - this.#logTime.nowMs());
  }

  /**
   * Appends an expiry entry if a deadline has passed. Returns the index that a read must include, or 0 for no
   * constraint.
   */
  take(): number {
    const { node, machine, store } = this.#parts;
    if (node.role !== 'leader') return 0;
    const due = machine.nextDeadlineMs();
    const nowMs = this.#logTime.nowMs();
    if (due === null || due > nowMs) return 0;
    const isInFlight = this.#appended.index > store.position.index && this.#appended.stampMs >= due;
    if (!isInFlight) {
      const index = this.#router.appendOwn(machine.deadlineCommand(nowMs), nowMs);
      if (index === null) return 0;
      this.#appended = { index, stampMs: nowMs };
    }
    return this.#appended.index;
  }
}
