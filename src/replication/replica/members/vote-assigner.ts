import type { Clock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Transport } from '../../net/transport.ts';
import type { RawNode } from '../../raft/raw-node.ts';
import { serverOf, type ConfChangeStep, type ConfState, type MemberId } from '../../raft/types.ts';
import type { AddressBook } from './address-book.ts';
import type { AddressRecorder } from './address-recorder.ts';
import { handOver } from './hand-over.ts';
import { keepsUp } from './joining.ts';
import { isLaterIncarnation, membersOf } from './membership.ts';
import {
  decideVotes,
  REMOVE_AFTER_MS,
  type ObservedMember,
  type VoteDecision,
  type Witnessing,
} from './vote-policy.ts';

const DECIDE_EVERY_MS = 50;
/** Writes wait during a leadership transfer, so one that fails is not repeated at once. */
const HAND_OVER_EVERY_MS = 1_000;
/** A request for the leadership is repeated more often than this, until its sender gives up. */
const PREFER_MS = 1_000;

const MESSAGES: Readonly<Record<ConfChangeStep['type'], string>> = {
  'add-voter': 'a spare becomes a voter',
  'add-learner':
    'a voter becomes a spare, because it is down, is stopping, must not vote, or makes way for the next leader',
  remove: 'removing a spare that is down',
};

export interface VoteAssignerOptions {
  readonly node: RawNode;
  readonly addressBook: AddressBook;
  readonly recorder: Pick<AddressRecorder, 'isInFlight' | 'write'>;
  readonly transport: Pick<Transport, 'connected'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly logger: Logger;
  readonly logTimeMs: () => number;
  readonly takeover: { readonly witnessing: Witnessing };
}

/** On the leader: observes the members, and carries out the decisions of `vote-policy.ts`. */
export class VoteAssigner {
  readonly #options: VoteAssignerOptions;
  /** The term of the observations. */
  #term = 0;
  /** When each member was last active, or else first observed. */
  #heardMs = new Map<MemberId, number>();
  /** When each server that has not joined was first observed. */
  #expectedMs = new Map<number, number>();
  #dueMs = 0;
  #preferred: { readonly member: MemberId; readonly untilMs: number } | null = null;

  constructor(options: VoteAssignerOptions) {
    this.#options = options;
  }

  /** Gives a spare a vote, if that is possible soon. */
  prefer(member: MemberId): void {
    this.#preferred = { member, untilMs: this.#options.clock.monotonicMs() + PREFER_MS };
  }

  tick(): void {
    const { node, addressBook, recorder, clock } = this.#options;
    if (node.role !== 'leader' || !addressBook.assignsVotes) return;
    const nowMs = clock.monotonicMs();
    if (nowMs < this.#dueMs) return;
    this.#dueMs = nowMs + DECIDE_EVERY_MS;
    if (this.#term !== node.term) {
      this.#term = node.term;
      this.#heardMs.clear();
      this.#expectedMs.clear();
    }
    const conf = node.confState();
    const members = this.#observe(conf, nowMs);
    const isChanging = conf.votersOutgoing.length > 0 || node.confStateAt(node.appliedIndex) !== conf;
    if (isChanging || recorder.isInFlight) return;
    const preferred = nowMs < (this.#preferred?.untilMs ?? 0) ? this.#preferred?.member : null;
    const decision = decideVotes(
      members,
      node.id,
      addressBook.replicasMin,
      preferred,
      this.#options.takeover.witnessing,
    );
    if (decision === null) this.#forgetAbsent(conf, nowMs);
    else this.#carryOut(decision, nowMs);
  }

  #observe(conf: ConfState, nowMs: number): ObservedMember[] {
    const { node, addressBook, transport } = this.#options;
    const before = this.#heardMs;
    this.#heardMs = new Map();
    return node.progress().map((peer) => {
      const { member } = peer;
      const entry = addressBook.entryOf(serverOf(member));
      const heardMs = peer.recentActive ? nowMs : (before.get(member) ?? nowMs);
      this.#heardMs.set(member, heardMs);
      // `Joining` first lets a rebuilt server replace its former incarnation.
      const isRebuilding = membersOf(conf).some((other) => isLaterIncarnation(member, other));
      return {
        member,
        isVoter: !peer.isLearner,
        isManaged: entry?.voting !== undefined,
        isEligible: entry?.copy !== true && (!isRebuilding || !peer.isLearner),
        isReady:
          member === node.id || (keepsUp(peer, node.lastIndex) && transport.connected(serverOf(member))),
        silentMs: nowMs - heardMs,
        at: entry?.at ?? null,
      };
    });
  }

  #carryOut(decision: VoteDecision, nowMs: number): void {
    const { node, logger, logTimeMs } = this.#options;
    if (decision.kind === 'hand-over') {
      if (handOver(node, (member) => decision.successors.includes(member)))
        this.#dueMs = nowMs + HAND_OVER_EVERY_MS;
      return;
    }
    const { steps } = decision;
    if (typeof node.proposeConfChange({ steps, context: new Uint8Array(0) }, logTimeMs()) !== 'number')
      return;
    for (const { type, member } of steps) logger.info({ peer: serverOf(member) }, MESSAGES[type]);
  }

  #forgetAbsent(conf: ConfState, nowMs: number): void {
    const { addressBook, recorder } = this.#options;
    const members = membersOf(conf).map(serverOf);
    const before = this.#expectedMs;
    this.#expectedMs = new Map();
    for (const [server, { voting }] of addressBook.entries) {
      if (voting === undefined || members.includes(server)) continue;
      const sinceMs = before.get(server) ?? nowMs;
      if (nowMs - sinceMs >= REMOVE_AFTER_MS) recorder.write({ [server]: null });
      else this.#expectedMs.set(server, sinceMs);
    }
  }
}
