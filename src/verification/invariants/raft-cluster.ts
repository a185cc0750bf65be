import { describeMember } from '../../replication/raft/describe.ts';
import {
  check,
  checkConfStep,
  checkDurable,
  checkEntry,
  checkLog,
  checkNode,
  checkStep,
  describeState,
  holdsQuorum,
  summaryOf,
} from './raft-node.ts';
import type { DurableState, NodeSummary, ObservedNode } from './raft-node.ts';
import { LogMirror } from './log-mirror.ts';
import type { AppendEntriesResponse, Entry, MemberId, Message } from '../../replication/raft/types.ts';

/** A member's state when it was last observed. A crashed member keeps its last observation. */
interface Observation {
  summary: NodeSummary | null;
  readonly log: LogMirror;
  persistedIndex: number;
  appliedIndex: number;
}

/** An entry as first observed on any member. Index and term identify it (paper §5.3, log matching). */
interface SeenEntry {
  readonly term: number;
  readonly previousTerm: number;
  readonly checksum: number;
}

interface AppliedEntry {
  readonly term: number;
  readonly checksum: number;
}

/** FNV-1a over the parts of an entry that must be identical on all members. */
export function checksumOf(entry: Entry): number {
  let hash = Math.imul(0x811c9dc5 ^ (entry.type === 'normal' ? 1 : 2), 0x01000193) ^ entry.stampMs;
  const { data } = entry;
  for (let i = 0; i < data.length; i++) hash = Math.imul(hash ^ (data[i] as number), 0x01000193);
  return hash >>> 0;
}

/**
 * Checks Raft's guarantees across a whole cluster and its history (paper, figure 3): election safety, leader
 * append-only, log matching, leader completeness and state machine safety. It also checks that a leader
 * commits only entries that are durable on a quorum, that configurations change one at a time, and that reads
 * are not stale.
 *
 * Call `observe` after each call into a core, `sent` when a message is sent, and `applied` for each entry
 * passed to a state machine. The cost is proportional to what the step changed.
 */
export class ClusterInvariants {
  #observations = new Map<MemberId, Observation>();
  /**
   * The last observation of members that lost all their data. They no longer vote, so a leader needs a
   * majority without them.
   */
  #emptied = new Map<MemberId, Observation>();
  #leaders = new Map<number, MemberId>();
  /** The votes that have been sent, by term. */
  #votes = new Map<number, Map<MemberId, MemberId>>();
  /** The highest index that each member acknowledged in its last term. */
  #acknowledged = new Map<MemberId, { readonly term: number; readonly index: number }>();
  #seen = new Map<number, SeenEntry[]>();
  /** The term of every committed entry, and the term in which it was first seen committed, by log index. */
  #committedTerms: (number | undefined)[] = [0];
  #committedIn: number[] = [0];
  #applied = new Map<number, AppliedEntry>();
  #readFloors = new Map<number, number>();

  /** The highest index that any member has known to be committed. */
  get commitIndex(): number {
    return this.#committedTerms.length - 1;
  }

  /** The member that led a term, if one was seen. */
  leaderOf(term: number): MemberId | undefined {
    return this.#leaders.get(term);
  }

  /** Checks a member after a call into its core. */
  observe(node: ObservedNode): void {
    checkNode(node);
    const observation = this.#observations.get(node.id) ?? this.#firstObservation(node);
    const before = observation.summary;
    if (before !== null) checkStep(before, node);
    this.#followLog(observation, node);
    observation.persistedIndex = node.persistedIndex;
    const promised = this.#acknowledged.get(node.id);
    check(
      promised === undefined || promised.term !== node.term || promised.index <= node.lastIndex,
      () => `${describeState(node)}: lost entry ${promised?.index}, which it acknowledged in this term`,
    );
    this.#followCommit(observation, node);
    if (node.role === 'leader' && (before?.role !== 'leader' || before.term !== node.term))
      this.#elected(node);
    observation.summary = summaryOf(node);
  }

  /**
   * Records that a member restarted from its disk with the new core `node`. State held only in memory may be
   * lost. If the member lost its disk, its earlier acknowledgements still count.
   */
  restarted(node: ObservedNode, isEmptied = false): void {
    const before = this.#observations.get(node.id);
    if (isEmptied && before !== undefined && !this.#emptied.has(node.id)) this.#emptied.set(node.id, before);
    this.#observations.delete(node.id);
    this.#firstObservation(node);
    this.observe(node);
  }

  /** Records that a member's disk was replaced by an old copy, which lacks entries that the member has acknowledged. */
  rolledBack(member: MemberId): void {
    const before = this.#observations.get(member);
    if (before !== undefined) this.#emptied.set(member, before);
    this.#acknowledged.delete(member);
  }

  /** Checks a member's whole log at the end of a run. `observe` assumes that the log is unchanged if its tail is. */
  checkWhole(node: ObservedNode): void {
    checkLog(node);
    const log = this.#observations.get(node.id)?.log;
    for (let index = node.firstIndex; index <= node.lastIndex; index++) {
      check(
        log?.termAt(index) === node.termAt(index),
        () => `${describeState(node)}: entry ${index} was replaced unnoticed`,
      );
    }
  }

  #firstObservation(node: ObservedNode): Observation {
    const observation: Observation = {
      summary: null,
      log: new LogMirror(node.id, node.firstIndex - 1),
      persistedIndex: 0,
      appliedIndex: node.appliedIndex,
    };
    this.#observations.set(node.id, observation);
    return observation;
  }

  /** Updates the mirror, checks the new entries, and checks that only a suffix of the log was replaced. */
  #followLog(observation: Observation, node: ObservedNode): void {
    const { log } = observation;
    if (node.firstIndex > log.firstIndex) log.compact(node.firstIndex - 1);
    let kept = node.lastIndex;
    while (kept >= node.firstIndex && (kept > log.lastIndex || log.termAt(kept) !== node.termAt(kept)))
      kept--;
    if (kept < log.lastIndex) this.#truncated(observation, node, kept);
    if (kept < node.lastIndex) this.#appended(log, node, kept);
  }

  #truncated(observation: Observation, node: ObservedNode, kept: number): void {
    const before = observation.summary;
    check(
      before === null || kept >= before.commitIndex,
      () => `${describeState(node)}: committed entry ${kept + 1} was removed or replaced`,
    );
    check(
      before === null || before.role !== 'leader' || node.role !== 'leader',
      () => `${describeState(node)}: §5.3 a leader replaced its entry ${kept + 1}`,
    );
    observation.log.truncate(kept);
  }

  #appended(log: LogMirror, node: ObservedNode, kept: number): void {
    const entries = node.entries(kept + 1, node.lastIndex + 1);
    check(
      entries.length === node.lastIndex - kept,
      () => `${describeState(node)}: returned ${entries.length} entries`,
    );
    let previous: Entry | null = kept >= node.firstIndex ? (node.entries(kept, kept + 1)[0] ?? null) : null;
    for (const entry of entries) {
      checkEntry(node, entry, log.lastIndex + 1, previous);
      this.#checkLogMatching(node, entry);
      log.append(entry.term, entry.type === 'conf-change');
      if (entry.type === 'conf-change' && node.role === 'leader' && entry.term === node.term) {
        checkConfAppended(log, node, entry.index);
      }
      previous = entry;
    }
  }

  /** §5.3: index and term identify an entry and its predecessor, so by induction all earlier entries match. */
  #checkLogMatching(node: ObservedNode, entry: Entry): void {
    const previousTerm = entry.index === 1 ? 0 : node.termAt(entry.index - 1);
    if (previousTerm === undefined) return;
    const checksum = checksumOf(entry);
    const others = this.#seen.get(entry.index) ?? [];
    const twin = others.find((other) => other.term === entry.term);
    if (twin === undefined) {
      others.push({ term: entry.term, previousTerm, checksum });
      this.#seen.set(entry.index, others);
      return;
    }
    check(
      twin.checksum === checksum && twin.previousTerm === previousTerm,
      () =>
        `${describeState(node)}: log matching: entry ${entry.index}/${entry.term} differs from another member's`,
    );
  }

  #followCommit(observation: Observation, node: ObservedNode): void {
    const before = observation.summary;
    const from = Math.max(before?.commitIndex ?? 0, node.firstIndex - 1);
    for (let index = from + 1; index <= node.commitIndex; index++) {
      this.#committed(node, index, observation.log.termAt(index));
    }
    // A member may first be observed with a compacted log, whose commits were never observed.
    while (before === null && this.commitIndex < node.commitIndex) this.#push(undefined, node.term);
    check(
      node.commitIndex <= this.commitIndex,
      () => `${describeState(node)}: adopted a commit index that no member had reached (${this.commitIndex})`,
    );
    if (node.role === 'leader' && before !== null && node.commitIndex > before.commitIndex) {
      this.#leaderCommitted(node);
    }
  }

  #committed(node: ObservedNode, index: number, term: number | undefined): void {
    while (this.commitIndex < index - 1) this.#push(undefined, node.term);
    if (index > this.commitIndex) this.#push(term, node.term);
    const known = this.#committedTerms[index];
    if (known === undefined) this.#committedTerms[index] = term;
    check(
      known === undefined || known === term,
      () =>
        `${describeState(node)}: committed ${index}/${term}, but ${index}/${known} was committed there before`,
    );
  }

  #push(term: number | undefined, inTerm: number): void {
    this.#committedTerms.push(term);
    this.#committedIn.push(Math.max(inTerm, this.#committedIn.at(-1) ?? 0));
  }

  /** §5.4.2 and thesis §10.2.1: a leader commits only an entry of its own term that is durable on a quorum. */
  #leaderCommitted(node: ObservedNode): void {
    const index = node.commitIndex;
    check(
      node.termAt(index) === node.term,
      () => `${describeState(node)}: §5.4.2 committed by counting an entry of term ${node.termAt(index)}`,
    );
    const holds = (member: MemberId): boolean =>
      [this.#observations.get(member), this.#emptied.get(member)].some((observation) => {
        if (observation === undefined || observation.persistedIndex < index) return false;
        return observation.log.firstIndex > index || observation.log.termAt(index) === node.term;
      });
    check(
      holdsQuorum(node.confState(), holds),
      () => `${describeState(node)}: committed ${index} without a quorum that holds it durably`,
    );
  }

  /** Election safety and leader completeness (§5.2, §5.4). */
  #elected(node: ObservedNode): void {
    const other = this.#leaders.get(node.term);
    check(
      other === undefined || other === node.id,
      () =>
        `election safety: ${describeMember(node.id)} and ${describeMember(other ?? node.id)} both lead t${node.term}`,
    );
    this.#leaders.set(node.term, node.id);
    let index = this.commitIndex;
    // A leader whose votes arrived late may lack entries that were committed in a later term.
    while (index > 0 && (this.#committedIn[index] as number) >= node.term) index--;
    const term = this.#committedTerms[index];
    if (index < node.firstIndex || term === undefined) return;
    check(
      node.termAt(index) === term,
      () => `${describeState(node)}: leader completeness: lacks the committed entry ${index}/${term}`,
    );
  }

  /** Checks an outgoing message against the sender's durable state. */
  sent(message: Message, disk: DurableState): void {
    checkDurable(message, disk);
    switch (message.type) {
      case 'RequestVote':
        if (!message.preVote) this.#voted(message.from, message.from, message.term);
        return;
      case 'RequestVoteResponse':
        if (!message.preVote && message.granted) this.#voted(message.from, message.to, message.term);
        return;
      case 'AppendEntriesResponse':
        if (message.success) this.#acknowledge(message);
        return;
      case 'AppendEntries':
      case 'Heartbeat':
      case 'InstallSnapshot':
      case 'TimeoutNow':
      case 'ReadIndexResponse':
        check(
          this.#leaders.get(message.term) === message.from,
          () =>
            `${describeMember(message.from)} sends ${message.type} for t${message.term}, which it does not lead`,
        );
    }
  }

  #acknowledge({ from, term, index }: AppendEntriesResponse): void {
    const before = this.#acknowledged.get(from);
    const isNews =
      before === undefined || term > before.term || (term === before.term && index > before.index);
    if (isNews) this.#acknowledged.set(from, { term, index });
    // The member may crash before it is observed again. `checkDurable` verified that the entry is durable.
    const observation = this.#observations.get(from);
    if (observation !== undefined && observation.log.termAt(index) === term) {
      observation.persistedIndex = Math.max(observation.persistedIndex, index);
    }
  }

  #voted(voter: MemberId, candidate: MemberId, term: number): void {
    let votes = this.#votes.get(term);
    if (votes === undefined) this.#votes.set(term, (votes = new Map()));
    const earlier = votes.get(voter);
    check(
      earlier === undefined || earlier === candidate,
      () =>
        `§5.2 ${describeMember(voter)} votes for ${describeMember(earlier ?? candidate)} and` +
        ` ${describeMember(candidate)} in t${term}`,
    );
    votes.set(voter, candidate);
  }

  /** State machine safety (§5.4.3): all members apply the same entries in index order. */
  applied(member: MemberId, entry: Entry): void {
    const observation = this.#observations.get(member);
    check(
      observation !== undefined && entry.index === observation.appliedIndex + 1,
      () => `member ${describeMember(member)} applies ${entry.index} after ${observation?.appliedIndex}`,
    );
    observation.appliedIndex = entry.index;
    const known = this.#committedTerms[entry.index];
    check(
      entry.index <= this.commitIndex && (known === undefined || known === entry.term),
      () => `member ${describeMember(member)} applies ${entry.index}/${entry.term}, which is not committed`,
    );
    const checksum = checksumOf(entry);
    const twin = this.#applied.get(entry.index);
    check(
      twin === undefined || (twin.term === entry.term && twin.checksum === checksum),
      () => `state machine safety: ${describeMember(member)} applies a different entry at ${entry.index}`,
    );
    if (twin === undefined) this.#applied.set(entry.index, { term: entry.term, checksum });
  }

  /** Records that a member installed a snapshot at `index`. */
  installed(member: MemberId, index: number): void {
    const observation = this.#observations.get(member);
    check(
      observation !== undefined && index > observation.appliedIndex && index <= this.commitIndex,
      () => `member ${describeMember(member)} installs ${index} over ${observation?.appliedIndex}`,
    );
    observation.appliedIndex = index;
  }

  /** Records a read request. Each `context` must be unique. */
  readAsked(context: number): void {
    check(!this.#readFloors.has(context), () => `read ${context} was requested twice`);
    this.#readFloors.set(context, this.commitIndex);
  }

  /**
   * Thesis §6.4: a confirmed read sees everything that was committed before it was requested. A follower may
   * receive the confirmation twice if the network duplicates a message.
   */
  readConfirmed(context: number, index: number): void {
    const floor = this.#readFloors.get(context);
    check(floor !== undefined, () => `read ${context} was never requested`);
    check(
      index >= floor,
      () => `stale read ${context}: index ${index}, but ${floor} was committed before it`,
    );
  }
}

/**
 * Checks that configuration changes happen one at a time (thesis §4.1), and only after the leader has
 * committed an entry of its own term.
 */
function checkConfAppended(log: LogMirror, node: ObservedNode, index: number): void {
  check(
    log.confIndexBefore(index) <= node.commitIndex,
    () => `${describeState(node)}: configuration ${index} is appended while an earlier one is not committed`,
  );
  check(
    node.termAt(node.commitIndex) === node.term,
    () =>
      `${describeState(node)}: configuration ${index} is appended before an entry of the term is committed`,
  );
  checkConfStep(node.confStateAt(index - 1), node.confStateAt(index));
}
