import { assert } from '../../base/assert.ts';
import { describeConfState, describeMember } from '../../replication/raft/describe.ts';
import type { ConfState, Entry, MemberId, Message, Role } from '../../replication/raft/types.ts';
import { NO_MEMBER } from '../../replication/raft/types.ts';

/**
 * Invariants of a single Raft core: its state, its log, each state transition, and its messages compared with
 * its disk. Cluster-wide invariants are in raft-cluster.ts. Every check throws an AssertionError that names
 * the member and its state.
 */

/** The part of a core that the checks read. RawNode implements it. */
export interface ObservedNode extends NodeSummary {
  readonly id: MemberId;
  readonly persistedIndex: number;
  readonly lastTerm: number;
  readonly logBytes: number;
  readonly uncommittedBytes: number;
  readonly transferee: MemberId;
  confState(): ConfState;
  confStateAt(index: number): ConfState;
  termAt(index: number): number | undefined;
  entries(from: number, to: number): readonly Entry[];
  progress(): readonly {
    readonly member: MemberId;
    readonly matchIndex: number;
    readonly nextIndex: number;
    readonly isLearner: boolean;
  }[];
}

/** The part of a core's state that is compared across a step. */
export interface NodeSummary {
  readonly term: number;
  readonly votedFor: MemberId;
  readonly role: Role;
  readonly leaderId: MemberId;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly lastStampMs: number;
}

export function summaryOf(node: ObservedNode): NodeSummary {
  return {
    term: node.term,
    votedFor: node.votedFor,
    role: node.role,
    leaderId: node.leaderId,
    commitIndex: node.commitIndex,
    appliedIndex: node.appliedIndex,
    firstIndex: node.firstIndex,
    lastIndex: node.lastIndex,
    lastStampMs: node.lastStampMs,
  };
}

/** Throws unless `condition` holds. The message is built lazily, because these checks run after every event. */
export function check(condition: boolean, message: (rule: string) => string, rule = ''): asserts condition {
  if (!condition) assert(false, message(rule));
}

const isSortedSet = (list: readonly MemberId[]): boolean =>
  list.every((member, i) => i === 0 || (list[i - 1] as MemberId) < member);

/** Configurations that have passed the checks. They are immutable, so one check is enough. */
const checkedConfs = new WeakSet<ConfState>();

/** Checks a configuration against thesis §4.3 and §4.2.1. An empty configuration means "not a member yet". */
export function checkConfState(conf: ConfState): void {
  if (checkedConfs.has(conf)) return;
  const { voters, votersOutgoing, learners, learnersNext } = conf;
  const describeFailure = (rule: string) => `configuration ${describeConfState(conf)}: ${rule}`;
  check(
    [voters, votersOutgoing, learners, learnersNext].every(isSortedSet),
    describeFailure,
    'member lists must be sorted sets',
  );
  const isEmpty = votersOutgoing.length + learners.length + learnersNext.length === 0;
  check(voters.length > 0 || isEmpty, describeFailure, 'there must be a voter');
  check(!learners.some((m) => voters.includes(m)), describeFailure, 'a learner must not be a voter');
  check(
    !learners.some((m) => votersOutgoing.includes(m)),
    describeFailure,
    'a learner must not be an outgoing voter',
  );
  check(
    learnersNext.every((m) => votersOutgoing.includes(m) && !voters.includes(m)),
    describeFailure,
    'a future learner must be an outgoing voter only',
  );
  checkedConfs.add(conf);
}

/** Checks a membership change: consecutive configurations must not have disjoint majorities (thesis §4.1, §4.3). */
export function checkConfStep(before: ConfState, after: ConfState): void {
  const describeFailure = (rule: string) =>
    `${describeConfState(before)} → ${describeConfState(after)}: ${rule}`;
  const same = (a: readonly MemberId[], b: readonly MemberId[]) => a.join() === b.join();
  if (before.votersOutgoing.length > 0) {
    check(
      after.votersOutgoing.length === 0,
      describeFailure,
      'a joint configuration must be left before the next change',
    );
    check(
      same(before.voters, after.voters),
      describeFailure,
      'leaving a joint configuration must keep its incoming voters',
    );
    return;
  }
  if (after.votersOutgoing.length > 0) {
    check(
      same(before.voters, after.votersOutgoing),
      describeFailure,
      'a joint configuration must start from the previous voters',
    );
    return;
  }
  const added = after.voters.filter((m) => !before.voters.includes(m)).length;
  const removed = before.voters.filter((m) => !after.voters.includes(m)).length;
  check(added + removed <= 1, describeFailure, 'more than one voter changes without a joint configuration');
}

/** Whether `holds` is true for a majority of the voters (of both halves, in a joint configuration). */
export function holdsQuorum(conf: ConfState, holds: (member: MemberId) => boolean): boolean {
  const majority = (voters: readonly MemberId[]) => voters.filter(holds).length * 2 > voters.length;
  return majority(conf.voters) && (conf.votersOutgoing.length === 0 || majority(conf.votersOutgoing));
}

const hasVote = (conf: ConfState, member: MemberId): boolean =>
  conf.voters.includes(member) || conf.votersOutgoing.includes(member);

/** Checks that one state is consistent. The cost depends on the size of the configuration, not of the log. */
export function checkNode(node: ObservedNode): void {
  const describeFailure = (rule: string) => `${describeState(node)}: ${rule}`;
  check(node.commitIndex <= node.lastIndex, describeFailure, 'commit index must be within the log');
  check(node.appliedIndex <= node.commitIndex, describeFailure, 'only committed entries may be applied');
  check(node.persistedIndex <= node.lastIndex, describeFailure, 'persisted index must be within the log');
  check(node.firstIndex <= node.appliedIndex + 1, describeFailure, 'only applied entries may be compacted');
  check(node.lastIndex >= node.firstIndex - 1, describeFailure, 'the log must not end before it starts');
  check(
    node.termAt(node.lastIndex) === node.lastTerm,
    describeFailure,
    'last term must be the term of the last entry',
  );
  check(node.lastTerm <= node.term, describeFailure, 'no entry may have a term above the current one');
  check(node.logBytes >= 0 && node.uncommittedBytes >= 0, describeFailure, 'sizes must not be negative');
  checkConfState(node.confState());
  checkRole(node);
}

function checkRole(node: ObservedNode): void {
  const describeFailure = (rule: string) => `${describeState(node)}: ${rule}`;
  const conf = node.confState();
  switch (node.role) {
    case 'leader':
      check(node.leaderId === node.id, describeFailure, 'a leader must know itself as leader');
      check(node.votedFor === node.id, describeFailure, 'a leader must have its own vote');
      checkProgress(node, conf);
      return;
    case 'candidate':
    case 'pre-candidate':
      check(
        node.role === 'pre-candidate' || node.votedFor === node.id,
        describeFailure,
        '§5.2 a candidate votes for itself',
      );
      check(node.leaderId === NO_MEMBER, describeFailure, 'a candidate has no leader');
      // A member removed by an uncommitted change may campaign: it may be needed to commit the change (thesis §4.2.2).
      check(
        hasVote(conf, node.id) || hasVote(node.confStateAt(node.commitIndex), node.id),
        describeFailure,
        'only voters may campaign',
      );
      break;
    case 'follower':
      check(node.leaderId !== node.id, describeFailure, 'a follower must not follow itself');
  }
  check(node.transferee === NO_MEMBER, describeFailure, 'only a leader may transfer leadership');
  check(node.progress().length === 0, describeFailure, 'only a leader tracks progress');
}

function checkProgress(node: ObservedNode, conf: ConfState): void {
  const progress = node.progress();
  for (const { member, matchIndex, nextIndex, isLearner } of progress) {
    const describeFailure = (rule: string) =>
      `${describeState(node)}: progress of ${describeMember(member)} match ${matchIndex} next ${nextIndex}: ${rule}`;
    check(matchIndex >= 0 && matchIndex < nextIndex, describeFailure, 'match index must be below next index');
    check(nextIndex <= node.lastIndex + 1, describeFailure, 'next index must be at most one past the log');
    check(
      isLearner === conf.learners.includes(member),
      describeFailure,
      'the learner flag must match the configuration',
    );
    check(
      member !== node.id || matchIndex <= node.persistedIndex,
      describeFailure,
      'a leader may count only its durable entries',
    );
  }
  const expected = trackedIn(conf);
  check(
    progress.length === expected.length &&
      expected.every((member) => progress.some((p) => p.member === member)),
    () =>
      `${describeState(node)}: tracks ${progress.map(({ member }) => member).join(' ')} of ${describeConfState(conf)}`,
  );
}

/** Caches the members that receive the log in each configuration. */
const tracked = new WeakMap<ConfState, readonly MemberId[]>();

function trackedIn(conf: ConfState): readonly MemberId[] {
  let list = tracked.get(conf);
  if (list === undefined) {
    list = [...new Set([...conf.voters, ...conf.votersOutgoing, ...conf.learners])];
    tracked.set(conf, list);
  }
  return list;
}

/**
 * Checks that the whole log is contiguous and that terms and timestamps never decrease. For small logs and
 * the end of a run.
 */
export function checkLog(node: ObservedNode): void {
  const entries = node.entries(node.firstIndex, node.lastIndex + 1);
  check(
    entries.length === node.lastIndex + 1 - node.firstIndex,
    () => `${describeState(node)}: holds ${entries.length} entries`,
  );
  let previous: Entry | null = null;
  entries.forEach((entry, i) => {
    checkEntry(node, entry, node.firstIndex + i, previous);
    check(
      node.termAt(entry.index) === entry.term,
      () => `${describeState(node)}: the term at ${entry.index} differs from the entry's term`,
    );
    previous = entry;
  });
}

/** Checks an entry against its index and the previous entry (null if the log has none). */
export function checkEntry(node: ObservedNode, entry: Entry, index: number, previous: Entry | null): void {
  const describeFailure = (rule: string) =>
    `${describeState(node)}: entry ${entry.index}/${entry.term}: ${rule}`;
  check(entry.index === index, describeFailure, `found at index ${index}`);
  const previousTerm = previous?.term ?? node.termAt(index - 1) ?? 0;
  check(entry.term >= previousTerm, describeFailure, `term decreased from ${previousTerm}`);
  check(entry.term <= node.term, describeFailure, 'term is above the current one');
  check(
    previous === null || entry.stampMs >= previous.stampMs,
    describeFailure,
    `timestamp decreased from ${previous?.stampMs} to ${entry.stampMs}`,
  );
}

/** Checks one call into the core. `before` was captured before the call, with no restart in between. */
export function checkStep(before: NodeSummary, after: ObservedNode): void {
  const describeFailure = (rule: string) =>
    `${describeState(after)}: ${rule} (before: ${before.role} t${before.term} vote ${describeMember(before.votedFor)}` +
    ` log ${before.firstIndex}..${before.lastIndex} commit ${before.commitIndex} applied ${before.appliedIndex})`;
  check(after.term >= before.term, describeFailure, 'term decreased');
  check(after.commitIndex >= before.commitIndex, describeFailure, 'commit index decreased');
  check(after.appliedIndex >= before.appliedIndex, describeFailure, 'applied index decreased');
  check(after.firstIndex >= before.firstIndex, describeFailure, 'first index decreased');
  if (after.term > before.term) {
    check(after.role !== 'leader', describeFailure, 'became leader in the step that started the term');
    return;
  }
  check(
    before.votedFor === NO_MEMBER || after.votedFor === before.votedFor,
    describeFailure,
    '§5.2 a member votes at most once per term',
  );
  check(
    before.leaderId === NO_MEMBER || after.leaderId === NO_MEMBER || after.leaderId === before.leaderId,
    describeFailure,
    'the leader of a term changed',
  );
  if (before.role !== 'leader') {
    check(
      after.role !== 'leader' || (before.role !== 'follower' && before.votedFor === after.id),
      describeFailure,
      'became leader without being a candidate',
    );
    return;
  }
  check(
    after.role === 'leader' || after.role === 'follower',
    describeFailure,
    'a leader must step down to follower',
  );
  if (after.role !== 'leader') return;
  check(after.lastIndex >= before.lastIndex, describeFailure, '§5.3 a leader never deletes from its log');
  check(after.lastStampMs >= before.lastStampMs, describeFailure, "the leader's timestamp decreased");
}

/** The state on a server's disk at the moment it sends a message. */
export interface DurableState {
  readonly term: number;
  readonly votedFor: MemberId;
  /** Last index of the log or the snapshot on disk. */
  readonly lastIndex: number;
}

/**
 * Checks that a message's promises are durable before it is sent (paper figure 2, thesis §10.2.1): term and
 * vote before votes and vote requests, entries before their acknowledgement, and the term before a heartbeat
 * response. If the disk is already at a later term, only the term is checked.
 */
export function checkDurable(message: Message, disk: DurableState): void {
  const describeFailure = (rule: string) =>
    `${message.type} t${message.term} from ${describeMember(message.from)} was sent before ${rule} was durable` +
    ` (term ${disk.term} vote ${describeMember(disk.votedFor)} last ${disk.lastIndex})`;
  const hasTerm = disk.term >= message.term;
  const isCurrent = disk.term === message.term;
  switch (message.type) {
    case 'RequestVote':
      if (message.preVote) return;
      check(hasTerm, describeFailure, 'its term');
      check(!isCurrent || disk.votedFor === message.from, describeFailure, 'its own vote');
      return;
    case 'RequestVoteResponse':
      if (message.preVote || !message.granted) return;
      check(hasTerm, describeFailure, 'its term');
      check(!isCurrent || disk.votedFor === message.to, describeFailure, 'its vote');
      return;
    case 'AppendEntriesResponse':
      if (!message.success) return;
      check(hasTerm, describeFailure, 'its term');
      check(!isCurrent || disk.lastIndex >= message.index, describeFailure, `entry ${message.index}`);
      return;
    case 'HeartbeatResponse':
      check(hasTerm, describeFailure, 'its term');
  }
}

/** Describes a member's state on one line, for failure messages. */
export function describeState(node: ObservedNode): string {
  return (
    `member ${describeMember(node.id)} ${node.role} t${node.term} vote ${describeMember(node.votedFor)}` +
    ` log ${node.firstIndex}..${node.lastIndex}/${node.lastTerm} persisted ${node.persistedIndex}` +
    ` commit ${node.commitIndex} applied ${node.appliedIndex}`
  );
}
