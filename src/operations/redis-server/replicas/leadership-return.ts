/** Without Sentinels, clients look for the master at the primary's address, so the primary takes the leadership back. */
import type { ChangeAnswer } from '../../../replication/replica/members/changes.ts';
import type { LocalMember } from '../../../server/members/replicaof/local-member.ts';
import { surveyMembers } from './survey.ts';

/** A Sentinel has reached a new leader by then. */
const WAIT_MS_MIN = 3_000;
/** Also how long a primary must keep the leadership before it starts with the shortest wait again. */
const WAIT_MS_MAX = 600_000;
/** A primary that keeps losing the leadership is slow or badly connected, and every return costs an election. */
const WAIT_GROWTH = 4;

export class LeadershipReturn {
  readonly #member: LocalMember;
  readonly #isWanted: () => boolean;
  /** Since when it has been the leader, or has been following one while it should lead. */
  #state: { readonly name: 'leading' | 'following' | 'neither'; readonly sinceMs: number } = {
    name: 'neither',
    sinceMs: 0,
  };

  constructor(member: LocalMember, isWanted: () => boolean) {
    this.#member = member;
    this.#isWanted = isWanted;
  }

  /** Must be called regularly. */
  async tick(): Promise<void> {
    const member = this.#member;
    const { clock, config, network, logger } = member.parts;
    const { stage, isLeader, hasLeader, serverId } = member.local;
    const shouldLead = (): boolean =>
      config.canVote && !member.isStopping && !member.isOver && this.#isWanted();
    const name = isLeader
      ? 'leading'
      : stage === 'member' && hasLeader === true && shouldLead()
        ? 'following'
        : 'neither';
    const restart = (): void => void (this.#state = { name, sinceMs: clock.monotonicMs() });
    if (name !== this.#state.name) restart();
    const lastedMs = clock.monotonicMs() - this.#state.sinceMs;
    const { returnWaitMs: waitMs = WAIT_MS_MIN } = member.record;
    if (name === 'leading' && lastedMs >= WAIT_MS_MAX) this.resetWait();
    if (name !== 'following' || lastedMs < waitMs) return;
    // Of two primaries, the one that leads stays. A leader of release 6 does not say that it is one.
    const others = await surveyMembers(member);
    const isLeaderReplica = others.some((other) => other?.isLeader === true && !other.isPrimary);
    if (!isLeaderReplica || !shouldLead()) return restart();
    const request = { ask: 'change-members', change: { kind: 'transfer', server: serverId } };
    const answer = (await network.askSelf(request).catch(() => null)) as ChangeAnswer | null;
    if (answer?.state === 'not-yet' || answer?.state === 'no-leader') return;
    logger.info({}, 'this server is the primary, and has asked for the leadership');
    member.remember({ returnWaitMs: Math.min(WAIT_GROWTH * waitMs, WAIT_MS_MAX) });
    restart();
  }

  /** Also for a clean stop, so that only a crash loop makes the wait outlast a restart. */
  resetWait(): void {
    if (this.#member.record.returnWaitMs !== undefined) this.#member.remember({ returnWaitMs: undefined });
  }
}
