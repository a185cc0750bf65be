import type { Clock } from '../../base/clock.ts';
import type { PeerMessage } from '../../net/transport.ts';
import type { Ready } from '../../raft/ready.ts';
import type { MemberId } from '../../raft/types.ts';
import { Trail } from './trail.ts';

/** What a leader saw of one follower. */
interface Followed {
  /** The log as it was sent, and as it was acknowledged. */
  readonly sent: Trail;
  readonly acknowledged: Trail;
  /** Rounds of reads that it answered. */
  readonly answered: Trail;
}

/** What one member contributed to a majority. */
export interface Contribution {
  readonly member: MemberId;
  readonly sentMs: number;
  /** When the leader knew of it; null: it does not yet. */
  readonly heardMs: number | null;
  /** What the disk took; null: it had nothing to write, or does not say. */
  readonly syncMs: number | null;
}

/** A follower of release 1 does not say what its disk took. */
const UNSAID = -1;

/** When the log came how far on this server, and on those that follow it: noted by the round, and not for each request. */
export class LogTimes {
  readonly #id: MemberId;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #appended = new Trail();
  readonly #written = new Trail();
  readonly #committed = new Trail();
  readonly #rounds = new Trail();
  readonly #followed = new Map<MemberId, Followed>();
  #term = 0;
  /** Since when the leader is known that leads; Infinity: none is. */
  #ledSinceMs = Infinity;

  constructor(id: MemberId, clock: Pick<Clock, 'monotonicMs'>) {
    this.#id = id;
    this.#clock = clock;
  }

  get ledSinceMs(): number {
    return this.#ledSinceMs;
  }

  /** Another leader may take back what the log was, and other indexes name other entries. */
  restart(term: number, hasLeader: boolean): void {
    this.#term = term;
    this.#ledSinceMs = hasLeader ? this.#clock.monotonicMs() : Infinity;
    for (const trail of [this.#appended, this.#written, this.#committed, this.#rounds]) trail.clear();
    this.#followed.clear();
  }

  /** The loop works this off now. */
  began({ entries, messages, committedEntries }: Ready<PeerMessage>, nowMs: number): void {
    const last = entries.at(-1);
    const committed = committedEntries.at(-1);
    if (last !== undefined) this.#appended.add(last.index, nowMs);
    if (committed !== undefined) this.#committed.add(committed.index, nowMs);
    for (const message of messages) this.#sent(message, nowMs);
  }

  /** The own log is durable that far; to write it took so long. */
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

  /** The own log first, then all followers that were sent the entry. */
  copies(index: number): Contribution[] {
    const own = { sent: this.#appended, acknowledged: this.#written };
    return [[this.#id, own] as const, ...this.#followed].flatMap(([member, { sent, acknowledged }]) => {
      const sentMs = sent.reached(index)?.atMs;
      if (sentMs === undefined) return [];
      const answer = acknowledged.reached(index);
      const syncMs = answer === null || answer.tookMs === UNSAID ? null : answer.tookMs;
      return [{ member, sentMs, heardMs: answer?.atMs ?? null, syncMs }];
    });
  }

  /** When followers confirmed to this leader that it leads, after it was asked for reads at `askedMs`. */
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

  #acknowledged(from: MemberId, index: number, syncMs = UNSAID): void {
    this.#follower(from).acknowledged.add(index, this.#clock.monotonicMs(), syncMs);
  }

  #answered(from: MemberId, round: number): void {
    this.#follower(from).answered.add(round, this.#clock.monotonicMs());
  }

  #follower(member: MemberId): Followed {
    let followed = this.#followed.get(member);
    if (followed === undefined) {
      followed = { sent: new Trail(), acknowledged: new Trail(), answered: new Trail() };
      this.#followed.set(member, followed);
    }
    return followed;
  }
}
