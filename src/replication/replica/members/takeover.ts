import type { Clock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Transport } from '../../net/transport.ts';
import type { RawNode } from '../../raft/raw-node.ts';
import { serverOf, type Entry, type MemberId } from '../../raft/types.ts';
import { recordOf, type WitnessSet } from '../log/envelope.ts';
import type { AddressBook } from './address-book.ts';
import type { AddressRecorder } from './address-recorder.ts';
import { DOWN_AFTER_MS, REMOVE_AFTER_MS, type Witnessing } from './vote-policy.ts';
import {
  claimOf,
  countOf,
  isGranted,
  nextSet,
  partnerOf,
  withSilent,
  WITNESSES_MAX,
  type Grant,
  type Grants,
  type WitnessCount,
  type WitnessReply,
  type WitnessReport,
} from './witnesses.ts';

/** How long a voter goes without a leader, or a leader without a commit, before it claims. None of these times matters for safety. */
const CLAIM_AFTER_MS = {
  disconnected: 250,
  /** The two can be holding an election. */
  connected: 1_000,
  /** The other voter responds, but stores nothing. */
  stalled: DOWN_AFTER_MS,
  /** The other voter can be starting too. */
  started: 5_000,
  /** Added for all but the last leader, so that a partition seldom splits the witnesses. */
  follower: 750,
} as const;

/** The witnesses in contact must differ from the recorded ones for this long. Without any, the cluster gives up its failover. */
const RECORD_AFTER_MS = {
  some: 1_000,
  /** By then, the witnesses that new ones replace count as silent. */
  more: DOWN_AFTER_MS + 250,
  none: 7_000,
} as const;

const SCAN_BYTES_MAX = 2 ** 20;

export interface TakeoverOptions {
  readonly node: RawNode;
  readonly addressBook: AddressBook;
  readonly recorder: Pick<AddressRecorder, 'isInFlight' | 'write'>;
  readonly transport: Pick<Transport, 'connected'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly logger: Logger;
  readonly clusterId: () => string;
  /** Whether the cluster version has witnesses. */
  readonly isSupported: () => boolean;
  /** False while the server distrusts its data, or has stepped down for its disk. */
  readonly isFit: () => boolean;
  /** Whether the other voter can rely on a read lease. */
  readonly holdsVote: () => boolean;
  readonly schedule: () => void;
}

/** Carries out the rules of `witnesses.ts`: a leader records the witnesses, and a voter that has lost its partner asks them for a grant. */
export class Takeover {
  readonly #options: TakeoverOptions;
  readonly #heard = new Map<string, { readonly grant: Grant | null; readonly atMs: number }>();
  /** Since when the cluster has made no progress, and where the log ended then. */
  #trouble: { readonly sinceMs: number; readonly lastIndex: number } | null = null;
  #commitIndex = 0;
  #hasHadLeader = false;
  /** The ids that should replace the recorded ones. */
  #change: { readonly ids: string; readonly sinceMs: number } | null = null;
  /** While a recorded witness is silent: when the leader last heard them all. */
  #completeMs: number | null = null;
  #witnessing: Witnessing = 'none';

  constructor(options: TakeoverOptions) {
    this.#options = options;
  }

  /** For the leader's choice of the voters. */
  get witnessing(): Witnessing {
    return this.#witnessing;
  }

  /** Whether any record that can be current has witnesses. This reads the entries that are not applied. */
  get isPossible(): boolean {
    const { addressBook } = this.#options;
    if (addressBook.witnesses.ids.length > 0) return true;
    return addressBook.assignsVotes && (this.#sets()?.some(({ ids }) => ids.length > 0) ?? true);
  }

  /** Like `isPossible`, but cheap. It errs on the safe side for one of two voters without a leader, and otherwise can lag. */
  get hasWitnesses(): boolean {
    const { node, addressBook } = this.#options;
    if (node.hearsLeader || this.#partner === null) return addressBook.witnesses.ids.length > 0;
    return node.appliedIndex < node.commitIndex || this.isPossible;
  }

  /** Null unless this server is one of two voters, and witnesses are recorded. */
  get count(): WitnessCount | null {
    const { node, addressBook } = this.#options;
    const { witnesses } = addressBook;
    return witnesses.ids.length === 0 || this.#partner === null
      ? null
      : countOf(witnesses, node.id, this.#grants);
  }

  /** Answers a witness, and takes over if its grant completes a quorum. `isWilling` is false if the server would not serve. */
  hear({ id, clusterId, grant }: WitnessReport, isWilling: boolean): WitnessReply {
    const { node, clock, isFit, holdsVote } = this.#options;
    const own = this.#options.clusterId();
    if (clusterId === own && (this.#grants.size < WITNESSES_MAX || this.#heard.has(id)))
      this.#heard.set(id, { grant, atMs: clock.monotonicMs() });
    const isAble = isWilling && isFit();
    const sets = (isAble && this.#isOverdue ? this.#sets() : null) ?? [];
    const takesOver = !holdsVote() && isGranted(sets, node.id, this.#grants);
    if (takesOver) this.#takeOver();
    const { voters } = node.confState();
    return {
      clusterId: own,
      claim: takesOver ? null : claimOf(sets, node.id),
      isLeader: node.role === 'leader',
      isAbleVoter: isAble && voters.includes(node.id),
      voters: voters.length,
      isSupported: this.#options.isSupported(),
      witnesses: this.count,
    };
  }

  tick(nowMs: number): void {
    const { node, addressBook } = this.#options;
    this.#hasHadLeader ||= node.hearsLeader;
    if (addressBook.witnesses.ids.length === 0 && this.#heard.size === 0) this.#witnessing = 'none';
    else {
      this.#watch(nowMs);
      if (node.role === 'leader') return this.#record(nowMs);
    }
    this.#change = this.#completeMs = null;
  }

  get #partner(): MemberId | null {
    const { node } = this.#options;
    return partnerOf(node.confState(), node.id);
  }

  get #isConnected(): boolean {
    const partner = this.#partner;
    return partner !== null && this.#options.transport.connected(serverOf(partner));
  }

  get #grants(): Grants {
    const nowMs = this.#options.clock.monotonicMs();
    for (const [id, { atMs }] of this.#heard) if (nowMs - atMs > DOWN_AFTER_MS) this.#heard.delete(id);
    return new Map(Array.from(this.#heard, ([id, { grant }]) => [id, grant]));
  }

  /** The applied record and all later ones, or null if the log cannot be read. */
  #sets(): WitnessSet[] | null {
    const { node, addressBook } = this.#options;
    if (node.pendingSnapshotIndex !== 0 || node.appliedIndex + 1 < node.firstIndex) return null;
    const sets = [addressBook.witnesses];
    for (let index = node.appliedIndex + 1; index <= node.lastIndex;) {
      const entries = node.entriesWithin(index, node.lastIndex + 1 - index, SCAN_BYTES_MAX);
      if (entries.length === 0) return null;
      sets.push(...entries.flatMap(witnessesIn));
      index += entries.length;
    }
    return sets;
  }

  #watch(nowMs: number): void {
    const { node } = this.#options;
    const { commitIndex, lastIndex } = node;
    const isStalled = commitIndex === this.#commitIndex && commitIndex < lastIndex;
    const isTroubled = node.role === 'leader' ? isStalled || !this.#isConnected : !node.hearsLeader;
    this.#commitIndex = commitIndex;
    if (!isTroubled || this.#partner === null) this.#trouble = null;
    else this.#trouble ??= { sinceMs: nowMs, lastIndex };
  }

  get #isOverdue(): boolean {
    const { node, addressBook, clock } = this.#options;
    const trouble = this.#trouble;
    const isLeader = node.role === 'leader';
    if (trouble === null || this.#partner === null || (node.hearsLeader && !isLeader)) return false;
    // A grant to a server that cannot use it soon would only block the other one.
    if (
      node.persistedIndex < Math.min(trouble.lastIndex, node.lastIndex) ||
      node.appliedIndex < node.commitIndex
    )
      return false;
    const cause = !this.#isConnected ? 'disconnected' : isLeader ? 'stalled' : 'connected';
    const turnMs = addressBook.witnesses.tieBreaker === node.id ? 0 : CLAIM_AFTER_MS.follower;
    const delayMs = CLAIM_AFTER_MS[this.#hasHadLeader ? cause : 'started'] + turnMs;
    return clock.monotonicMs() - trouble.sinceMs >= delayMs;
  }

  #takeOver(): void {
    const { node, logger, schedule } = this.#options;
    logger.warn(
      { peer: serverOf(this.#partner ?? 0) },
      'the other voter does not respond, and the Sentinels let this server continue alone',
    );
    this.#trouble = null;
    node.takeOver();
    schedule();
  }

  #record(nowMs: number): void {
    const { node, addressBook, recorder, logger, isSupported } = this.#options;
    const { witnesses: current } = addressBook;
    const grants = this.#grants;
    const { voters, votersOutgoing } = node.confState();
    const isUseful = addressBook.assignsVotes && voters.length <= 2 && isSupported();
    const heard = isUseful ? [...grants.keys()] : [];
    if (current.ids.every((id) => grants.has(id))) this.#completeMs = null;
    else this.#completeMs ??= nowMs;
    const keepsSilent = heard.length > 0 && nowMs - (this.#completeMs ?? nowMs) < REMOVE_AFTER_MS;
    const wanted = (keepsSilent ? withSilent(current.ids, heard) : heard).sort();
    if (wanted.join() === current.ids.join()) this.#change = null;
    else if (this.#change?.ids !== wanted.join()) this.#change = { ids: wanted.join(), sinceMs: nowMs };
    const isGrowth = current.ids.length > 0 && wanted.length > current.ids.length;
    const delayMs = RECORD_AFTER_MS[isUseful && wanted.length === 0 ? 'none' : isGrowth ? 'more' : 'some'];
    const ids = nowMs - (this.#change?.sinceMs ?? nowMs) >= delayMs ? wanted : current.ids;
    this.#witnessing = current.ids.length > 0 ? 'present' : wanted.length > 0 ? 'heard' : 'none';
    // A new record would void the grants that this server is collecting.
    const isBusy = this.#trouble !== null || votersOutgoing.length > 0 || recorder.isInFlight;
    // Until then, an earlier leader's record can follow the applied one.
    if (isBusy || node.termAt(node.appliedIndex) !== node.term) return;
    const next = nextSet(current, ids, node.id, grants);
    if (next === null) return;
    recorder.write({}, next);
    if (isUseful && ids.length !== current.ids.length)
      logger.info({ sentinels: ids.length }, 'recording the Sentinels that decide a failover');
  }
}

function witnessesIn(entry: Entry): WitnessSet[] {
  const record = recordOf(entry);
  return record?.record === 'servers' && record.witnesses !== undefined ? [record.witnesses] : [];
}
