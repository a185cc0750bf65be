import type { Clock } from '../../../base/clock.ts';
import type { StateMachine } from '../../../common/state-machine.ts';
import type { LogTimeNotice, Transport } from '../../net/transport.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import type { MemberId } from '../../raft/types.ts';
import type { Store } from '../../../storage/store/store.ts';
import type { Stalls } from '../stalls/stalls.ts';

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
  /** False if this time may have stood still, as during a restart, and the log does not record that yet. See `ClockKeeper`. */
  isContinuous = false;
  /** True once a leader has sent its current time, or this server has led. An entry's timestamp can be of any age. */
  isCurrent = false;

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
    if (term !== this.#term) this.isContinuous = false;
    this.#term = term;
    this.#knownMs = logTimeMs;
    this.#atMs = this.#clock.monotonicMs();
  }

  onNotice({ logTimeMs, term, isContinuous = false }: LogTimeNotice): void {
    this.observe(logTimeMs, term);
    if (term !== this.#term) return;
    this.isContinuous ||= isContinuous;
    this.isCurrent = true;
  }

  /** Makes this server's clock the cluster's log time for this term. */
  lead(term: number): void {
    this.#term = term;
    this.#ledTerm = term;
    this.isCurrent = true;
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
  /** See `LogTimeNotice.slowestIndex`. Returns null if the cluster version does not have it. */
  readonly slowestIndex: () => number | null;
}

/** On the leader, periodically sends the log time to the other members. */
export class TimeBroadcaster {
  readonly #options: TimeBroadcasterOptions;
  #broadcastMs = -Infinity;
  #wasContinuous = false;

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
    const { node, logTime, intervalMs } = this.#options;
    const isDue = nowMs - this.#broadcastMs >= intervalMs || logTime.isContinuous !== this.#wasContinuous;
    if (node.role === 'leader' && isDue) this.#broadcast();
  }

  /** Sends the log time to a member that has just connected, since it may have been down. */
  onConnected(peer: MemberId): void {
    if (this.#options.node.progress().some(({ member }) => member === peer)) this.#sendTo(peer);
  }

  #sendTo(member: MemberId): void {
    const { node, transport, logTime } = this.#options;
    if (node.role !== 'leader' || member === node.id) return;
    const notice = { type: 'LogTime', term: node.term, logTimeMs: logTime.nowMs() } as const;
    const { isContinuous } = logTime;
    const slowestIndex = this.#options.slowestIndex();
    if (slowestIndex !== null) transport.send(member, { ...notice, isContinuous, slowestIndex });
    else transport.send(member, isContinuous ? { ...notice, isContinuous } : notice);
  }

  #broadcast(): void {
    this.#broadcastMs = this.#options.clock.monotonicMs();
    this.#wasContinuous = this.#options.logTime.isContinuous;
    for (const { member } of this.#options.node.progress()) this.#sendTo(member);
  }
}

/** A leader that has not ticked for this many election timeouts was paused, which clients see as an outage. */
const PAUSED_AFTER_TIMEOUTS = 2;

export interface DeadlineParts {
  readonly node: Pick<CoreNode, 'role' | 'term' | 'hearsLeader' | 'lastIndex' | 'lastStampMs'>;
  readonly machine: StateMachine;
  readonly store: Store;
  readonly clock: Clock;
  /** `needs` rises as soon as the log has an upgrade, which a restarted server may not have applied yet. */
  readonly identity: { readonly hasRelease: boolean };
  readonly options: { readonly electionTimeoutMs: number };
}

interface Appender {
  /** Appends a command without a waiting caller. Returns its index, or null if it was rejected. */
  appendOwn(command: Uint8Array, stampMs: number): number | null;
}

/**
 * Appends the entries that expire keys and other state whose deadline has passed. The leader does this before
 * it accepts a write or confirms a read, so that neither sees expired state. An idle leader does it when the
 * deadline passes.
 *
 * After an outage or a stall, the leader first appends an entry that reports it, so that it expires no lease.
 */
export class Deadlines {
  readonly #parts: DeadlineParts;
  readonly #router: Appender;
  readonly #logTime: LogTime;
  readonly #stalls: Pick<Stalls, 'unreportedMs'>;
  /** The last expiry entry that was appended. It covers all deadlines up to its timestamp. */
  #appended = { index: 0, stampMs: -1 };
  /** The last tick at which this server knew a leader, on the monotonic clock. */
  #servedMs: number;
  /** The last term in which this server reported an outage, or found that unnecessary. */
  #resumedTerm = 0;
  /** The indexes of the reports that are not applied yet, in ascending order. */
  #reportIndexes: number[] = [];

  constructor(
    parts: DeadlineParts,
    router: Appender,
    logTime: LogTime,
    stalls: Pick<Stalls, 'unreportedMs'>,
  ) {
    this.#parts = parts;
    this.#router = router;
    this.#logTime = logTime;
    this.#stalls = stalls;
    this.#servedMs = parts.clock.monotonicMs();
  }

  /** Call this at each tick, before anything is appended. */
  tick(nowMs: number): void {
    if (this.resume(nowMs) && this.#parts.node.hearsLeader) this.#servedMs = nowMs;
  }

  /** Call this after long work. Applying a report can take long too, and must not cause another report. */
  afterLongWork(): void {
    if (this.#reportIndexes.includes(this.#parts.store.position.index)) this.#stalls.unreportedMs = 0;
    this.resume();
  }

  /**
   * On a leader that was just elected or paused, or that knows of a stall, appends the entry that reports the outage. Returns
   * false if the entry was rejected.
   */
  resume(nowMs = this.#parts.clock.monotonicMs()): boolean {
    const { node, machine, store, identity, options } = this.#parts;
    const stalls = this.#stalls;
    if (node.role !== 'leader') {
      stalls.unreportedMs = 0;
      return true;
    }
    const isElected = node.term !== this.#resumedTerm;
    if (!isElected && store.position.index >= (this.#reportIndexes[0] ?? Infinity)) {
      // The time that a report took is no pause.
      this.#reportIndexes = this.#reportIndexes.filter((index) => index > store.position.index);
      this.#servedMs = nowMs;
    }
    const awayMs = Math.floor(nowMs - this.#servedMs);
    const wasAway = isElected || awayMs >= PAUSED_AFTER_TIMEOUTS * options.electionTimeoutMs;
    if (!wasAway && stalls.unreportedMs === 0) return true;
    const { lastStampMs } = node;
    const stampMs = this.#logTime.nowMs();
    const outageMs = wasAway ? Math.min(awayMs, stampMs - lastStampMs) : 0;
    const outage = { lastStampMs, durationMs: Math.max(outageMs, Math.ceil(stalls.unreportedMs)) };
    // The term's first entry is empty.
    const isBehind = node.lastIndex - store.position.index > (isElected ? 1 : 0);
    const command = identity.hasRelease ? machine.resumeCommand?.(outage, isBehind) : null;
    if (command) {
      const index = this.#router.appendOwn(command, stampMs);
      if (index === null) return false;
      this.#reportIndexes.push(index);
    }
    stalls.unreportedMs = 0;
    this.#resumedTerm = node.term;
    this.#servedMs = nowMs;
    return true;
  }

  /** Call this on a leader change, which may have discarded the appended entry. */
  reset(): void {
    this.#appended = { index: 0, stampMs: -1 };
    this.#reportIndexes = [];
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
    if (node.role !== 'leader' || !this.resume()) return 0;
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
