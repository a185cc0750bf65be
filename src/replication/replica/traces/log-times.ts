import type { Clock } from '../../../base/clock.ts';
import { Durations } from '../../../base/durations.ts';
import type { PeerMessage } from '../../net/transport.ts';
import type { Ready } from '../../raft/ready.ts';
import { serverOf, type MemberId } from '../../raft/types.ts';
import { CounterTimeline } from './counter-timeline.ts';

/** The leader's timing records for one follower. */
interface Followed {
  /** When each log index was sent, and when it was acknowledged. */
  readonly sent: CounterTimeline;
  readonly acknowledged: CounterTimeline;
  /** When the follower answered each read round. */
  readonly answered: CounterTimeline;
  /** When the last round trip was sampled. */
  sampledMs: number;
}

/** The timing of one member's contribution to a quorum. */
export interface Contribution {
  readonly member: MemberId;
  readonly sentMs: number;
  /** When the leader received the acknowledgement, or null if it has not yet. */
  readonly heardMs: number | null;
  /** The duration of the member's disk sync, or null if it wrote nothing or did not report it. */
  readonly syncMs: number | null;
}

/** Marks a missing sync time. */
const UNREPORTED = -1;
/** Round trips are sampled, because each needs a lookup. */
const SAMPLE_EVERY_MS = 100;

/**
 * Records when the log reached each index on this server and on its followers. Times are recorded per batch,
 * not per request.
 */
export class LogTimes {
  /** By server id: the time from sending entries to their acknowledgement, less the follower's disk sync. */
  readonly roundTrips = new Map<number, Durations>();
  readonly #id: MemberId;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #appended = new CounterTimeline();
  readonly #written = new CounterTimeline();
  readonly #committed = new CounterTimeline();
  readonly #rounds = new CounterTimeline();
  readonly #followed = new Map<MemberId, Followed>();
  #term = 0;
  /** When the current leader became known, or Infinity if there is none. */
  #ledSinceMs = Infinity;

  constructor(id: MemberId, clock: Pick<Clock, 'monotonicMs'>) {
    this.#id = id;
    this.#clock = clock;
  }

  get ledSinceMs(): number {
    return this.#ledSinceMs;
  }

  /** Clears all records after a leader change, because the new leader may reuse indexes for other entries. */
  restart(term: number, hasLeader: boolean): void {
    this.#term = term;
    this.#ledSinceMs = hasLeader ? this.#clock.monotonicMs() : Infinity;
    for (const timeline of [this.#appended, this.#written, this.#committed, this.#rounds]) timeline.clear();
    this.#followed.clear();
  }

  /** Records the entries and messages of a Ready that the loop is about to process. */
  began({ entries, messages, committedEntries }: Ready<PeerMessage>, nowMs: number): void {
    const last = entries.at(-1);
    const committed = committedEntries.at(-1);
    if (last !== undefined) this.#appended.add(last.index, nowMs);
    if (committed !== undefined) this.#committed.add(committed.index, nowMs);
    for (const message of messages) this.#sent(message, nowMs);
  }

  /** Records that the local log is durable up to `lastIndex`, after a write that took `tookMs`. */
  wrote(lastIndex: number, nowMs: number, tookMs: number): void {
    this.#written.add(lastIndex, nowMs, tookMs);
  }

  heard(from: MemberId, message: PeerMessage): void {
    switch (message.type) {
      case 'AppendEntriesResponse':
        if (message.success && message.term === this.#term)
          this.#acknowledged(from, message.index, message.syncMs);
        break;
      case 'PrepareOk':
        if (message.accepted && message.view === this.#term)
          this.#acknowledged(from, message.index, message.syncMs);
        break;
      case 'HeartbeatResponse':
        if (message.term === this.#term) this.#answered(from, message.readRound);
        break;
      case 'CommitOk':
        if (message.view === this.#term) this.#answered(from, message.round);
        break;
      default:
    }
  }

  appendedMs(index: number): number | null {
    return this.#appended.reached(index)?.atMs ?? null;
  }

  committedMs(index: number): number | null {
    return this.#committed.reached(index)?.atMs ?? null;
  }

  /** The contributions to an entry's quorum: the local log first, then each follower that was sent the entry. */
  copies(index: number): Contribution[] {
    const own = { sent: this.#appended, acknowledged: this.#written };
    return [[this.#id, own] as const, ...this.#followed].flatMap(([member, { sent, acknowledged }]) => {
      const sentMs = sent.reached(index)?.atMs;
      if (sentMs === undefined) return [];
      const answer = acknowledged.reached(index);
      const syncMs = answer === null || answer.tookMs === UNREPORTED ? null : answer.tookMs;
      return [{ member, sentMs, heardMs: answer?.atMs ?? null, syncMs }];
    });
  }

  /** The followers' confirmations of leadership for the first read round at or after `askedMs`. */
  confirmations(askedMs: number): Contribution[] {
    const round = this.#rounds.valueSince(askedMs);
    const sentMs = round === null ? undefined : this.#rounds.reached(round)?.atMs;
    if (round === null || sentMs === undefined) return [];
    return [...this.#followed].map(([member, { answered }]) => {
      return { member, sentMs, heardMs: answered.reached(round)?.atMs ?? null, syncMs: null };
    });
  }

  #sent(message: PeerMessage, nowMs: number): void {
    switch (message.type) {
      case 'AppendEntries':
      case 'Prepare': {
        const last = message.entries.at(-1);
        if (last !== undefined) this.#follower(message.to).sent.add(last.index, nowMs);
        break;
      }
      case 'Heartbeat':
        this.#rounds.add(message.readRound, nowMs);
        break;
      case 'Commit':
        this.#rounds.add(message.round, nowMs);
        break;
      default:
    }
  }

  #acknowledged(from: MemberId, index: number, syncMs = UNREPORTED): void {
    const followed = this.#follower(from);
    const nowMs = this.#clock.monotonicMs();
    const isSampled = syncMs !== UNREPORTED && nowMs - followed.sampledMs >= SAMPLE_EVERY_MS;
    // A repeated acknowledgement does not answer the first transmission.
    const sent =
      isSampled && followed.acknowledged.reached(index) === null ? followed.sent.reached(index) : null;
    followed.acknowledged.add(index, nowMs, syncMs);
    if (sent === null) return;
    followed.sampledMs = nowMs;
    const durations = this.roundTrips.get(serverOf(from)) ?? new Durations();
    this.roundTrips.set(serverOf(from), durations);
    durations.add(Math.max(0, nowMs - sent.atMs - syncMs));
  }

  #answered(from: MemberId, round: number): void {
    this.#follower(from).answered.add(round, this.#clock.monotonicMs());
  }

  #follower(member: MemberId): Followed {
    let followed = this.#followed.get(member);
    if (followed === undefined) {
      followed = {
        sent: new CounterTimeline(),
        acknowledged: new CounterTimeline(),
        answered: new CounterTimeline(),
        sampledMs: -Infinity,
      };
      this.#followed.set(member, followed);
    }
    return followed;
  }
}
