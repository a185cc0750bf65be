/** Judges the health of a server by its progress, for the status, the metrics and the readiness check. */
import type { Clock } from '../../../base/clock.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import { serverOf, type MemberId } from '../../raft/types.ts';
import type { Wal } from '../../../storage/wal/wal-types.ts';
import type { ReplicaOptions } from '../options.ts';
import type { Fitness, Impairment } from './fitness.ts';
import { THROTTLED_PERCENT, type Slowdown } from './vitals.ts';

export interface FollowerHealth {
  readonly id: number;
  /** The age of the oldest committed entry that the follower lacks, or 0. */
  readonly lagMs: number;
  /** `silent`: the leader receives no responses from it. */
  readonly condition: 'ok' | 'lagging' | 'silent';
  /** Present while the follower is sent a snapshot. It then lags, however recent its missing entries are. */
  readonly needsSnapshot?: true;
}

export interface HealthStatus {
  readonly slowdown: Slowdown | 'disk-hung' | null;
  /** See `Vitals`. */
  readonly syncMs: number;
  readonly pausedPercent: number;
  /** The age of the oldest entry that is not known to be committed, or 0. */
  readonly uncommittedMs: number;
  /** True if entries are waiting, and none has been committed for too long. */
  readonly isCommitStalled: boolean;
  /** The age of the oldest committed entry that is not applied, if it has waited for too long. Otherwise 0. */
  readonly applyLagMs: number;
  /** Empty unless this server is the leader. */
  readonly followers: readonly FollowerHealth[];
  /** When and why this server last gave up its role, if it did in the last hour. */
  readonly handover: { readonly reason: Impairment; readonly ageMs: number } | null;
}

interface HealthParts {
  readonly node: Pick<
    CoreNode,
    'id' | 'term' | 'leaderId' | 'commitIndex' | 'appliedIndex' | 'lastIndex' | 'progress'
  >;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly wal: Pick<Wal, 'lastSyncMs'>;
  readonly options: Pick<ReplicaOptions, 'electionTimeoutMs' | 'diskStallMsMax'>;
}

export const COMMIT_STALLED = 'writes are waiting, but none is being committed';

const SAMPLE_EVERY_MS = 250;
const SAMPLES_MAX = 256;
/** A wait is too long after this multiple of the configured timeouts and of the last sync. */
const PATIENCE_FACTOR = 3;
/** A busy machine pauses a process now and then, so throttling must last for this multiple of `diskStallMsMax`. */
const THROTTLED_FACTOR = 8;
/** A quota binds only while there is work, so a break does not restart that time. It takes off this multiple of its length. */
const BREAK_WEIGHT = 2;
/** The time accumulates up to this multiple of `diskStallMsMax`, so the report ends soon after the throttling. */
const THROTTLED_FACTOR_MAX = 10;
const HANDOVER_SHOWN_MS = 3_600_000;

/** Ages are lower bounds: they are sampled, and start again with each leader. */
export class Health {
  readonly #parts: HealthParts;
  readonly #fitness: Pick<Fitness, 'vitals' | 'commitWait' | 'lastHandover'>;
  /** A clock that skips long pauses of this process, in which it could not have seen any progress. */
  #observedMs = 0;
  #sampledMs = -Infinity;
  #leadership = { term: 0, leaderId: 0 };
  /** When the log was first seen to reach each index, oldest first. */
  #growth: { readonly index: number; readonly atMs: number }[] = [];
  readonly #heardMs = new Map<MemberId, number>();
  #throttledMs = 0;

  constructor(parts: HealthParts, fitness: Pick<Fitness, 'vitals' | 'commitWait' | 'lastHandover'>) {
    this.#parts = parts;
    this.#fitness = fitness;
  }

  tick(nowMs: number): void {
    const { node, options } = this.#parts;
    if (nowMs - this.#sampledMs < SAMPLE_EVERY_MS) return;
    const elapsedMs = Math.min(nowMs - this.#sampledMs, SAMPLE_EVERY_MS + options.electionTimeoutMs);
    this.#observedMs += elapsedMs;
    this.#sampleThrottling(elapsedMs);
    this.#sampledMs = nowMs;
    const atMs = this.#observedMs;
    const { term, leaderId } = node;
    if (term !== this.#leadership.term || leaderId !== this.#leadership.leaderId) {
      this.#leadership = { term, leaderId };
      this.#growth = [];
      this.#heardMs.clear();
    }
    for (const { member, recentActive } of node.progress())
      if (recentActive || !this.#heardMs.has(member)) this.#heardMs.set(member, atMs);
    this.#sampleLog();
  }

  get isCommitStalled(): boolean {
    return this.#fitness.commitWait.ms > this.#patienceMs;
  }

  /** On the leader: how long a member has not responded, beyond an election timeout. */
  silentMsOf(member: MemberId): number {
    return this.#observedMs - (this.#heardMs.get(member) ?? this.#observedMs);
  }

  status(): HealthStatus {
    const { node, clock } = this.#parts;
    const { vitals, lastHandover } = this.#fitness;
    const ageMs = Math.round(clock.monotonicMs() - (lastHandover?.atMs ?? 0));
    const unappliedMs = node.appliedIndex < node.commitIndex ? this.#ageAfter(node.appliedIndex) : 0;
    return {
      slowdown: this.#slowdown(),
      syncMs: Math.round(vitals.syncMs),
      pausedPercent: vitals.pausedPercent,
      uncommittedMs: this.#ageAfter(node.commitIndex),
      isCommitStalled: this.isCommitStalled,
      applyLagMs: unappliedMs > this.#patienceMs ? unappliedMs : 0,
      followers: this.#followers(),
      handover: lastHandover && ageMs < HANDOVER_SHOWN_MS ? { reason: lastHandover.reason, ageMs } : null,
    };
  }

  #slowdown(): HealthStatus['slowdown'] {
    const { slowdown, isDiskHung } = this.#fitness.vitals;
    if (isDiskHung) return 'disk-hung';
    if (slowdown === 'disk-stalled') return slowdown;
    if (this.#throttledMs >= THROTTLED_FACTOR * this.#parts.options.diskStallMsMax) return 'throttled';
    return slowdown === 'throttled' ? null : slowdown;
  }

  #sampleThrottling(elapsedMs: number): void {
    const isPaused = this.#fitness.vitals.pausedPercent >= THROTTLED_PERCENT;
    const totalMs = this.#throttledMs + (isPaused ? elapsedMs : -BREAK_WEIGHT * elapsedMs);
    this.#throttledMs = Math.min(
      Math.max(0, totalMs),
      THROTTLED_FACTOR_MAX * this.#parts.options.diskStallMsMax,
    );
  }

  #followers(): FollowerHealth[] {
    const { node } = this.#parts;
    const followers = new Map<number, FollowerHealth>();
    // A server that is being rebuilt has two incarnations; the newer one counts.
    for (const peer of node.progress().toSorted((a, b) => a.member - b.member)) {
      const id = serverOf(peer.member);
      const lagMs = peer.matchIndex < node.commitIndex ? this.#ageAfter(peer.matchIndex) : 0;
      const isSilent = !peer.recentActive && this.silentMsOf(peer.member) > this.#patienceMs;
      const needsSnapshot = peer.state === 'snapshot';
      const pace = needsSnapshot || lagMs > this.#patienceMs ? 'lagging' : 'ok';
      followers.set(id, {
        id,
        lagMs,
        condition: isSilent ? 'silent' : pace,
        ...(needsSnapshot && { needsSnapshot }),
      });
    }
    followers.delete(serverOf(node.id));
    return [...followers.values()];
  }

  #sampleLog(): void {
    const index = this.#parts.node.lastIndex;
    while ((this.#growth.at(-1)?.index ?? 0) > index) this.#growth.pop();
    if (this.#growth.at(-1)?.index !== index) this.#growth.push({ index, atMs: this.#observedMs });
    // Old samples need less precision.
    if (this.#growth.length > SAMPLES_MAX)
      this.#growth = this.#growth.filter((_, at) => at % 2 === 0 || at > SAMPLES_MAX / 2);
  }

  /** The age of the entry that follows `index`, or 0 if there is none. */
  #ageAfter(index: number): number {
    const sample = this.#growth.find((each) => each.index > index);
    return sample === undefined ? 0 : Math.round(this.#observedMs - sample.atMs);
  }

  get #patienceMs(): number {
    const { options, wal } = this.#parts;
    return PATIENCE_FACTOR * Math.max(options.diskStallMsMax, options.electionTimeoutMs, wal.lastSyncMs);
  }
}
