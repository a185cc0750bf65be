import { SPACE_LEVELS } from '#dist/common/state-machine.js';
import * as fc from 'fast-check';
import type { AppendEntries, Entry } from '#dist/replication/raft/types.js';
import { DEFECTS, type PeerMessage } from '#dist/replication/net/transport.js';

const uint = fc.oneof(
  fc.nat(),
  fc.maxSafeNat(),
  fc.constantFrom(0, 127, 128, 2 ** 32 - 1, 2 ** 32, 2 ** 53 - 1),
);
const member = fc.nat(2 ** 32 - 1);
const bool = fc.boolean();
/** A sync duration, which is encoded in whole microseconds. */
const syncMs = fc.nat().map((us) => us / 1_000);
const bytes = fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes));
const members = fc.uniqueArray(member, { maxLength: 5 }).map((list) => list.toSorted((a, b) => a - b));
/** Generates records with the ordinary object prototype. */
const plain = <T>(fields: { [K in keyof T]: fc.Arbitrary<T[K]> }): fc.Arbitrary<T> =>
  fc.record(fields, { noNullPrototype: true });
const envelope = { from: member, to: member, term: uint };

/** Generates contiguous entries whose terms never decrease or exceed the leader's. */
const appendEntries: fc.Arbitrary<AppendEntries> = fc
  .record({
    from: member,
    to: member,
    prevLogIndex: fc.nat(2 ** 53 - 100),
    prevLogTerm: fc.nat(2 ** 40),
    leaderCommit: uint,
    termsOn: fc.nat(100),
    rows: fc.array(
      fc.record({
        termsOn: fc.nat(3),
        type: fc.constantFrom<Entry['type']>('normal', 'conf-change'),
        stampMs: uint,
        data: bytes,
      }),
      { maxLength: 20 },
    ),
  })
  .map(({ rows, termsOn, ...head }) => {
    let term = head.prevLogTerm;
    const entries = rows.map(({ termsOn, ...row }, i): Entry => {
      term += termsOn;
      return { ...row, index: head.prevLogIndex + 1 + i, term };
    });
    return { type: 'AppendEntries', ...head, term: term + termsOn, entries };
  });

const viewEnvelope = { from: member, to: member, view: uint };
const incarnation = { folder: fc.constantFrom('0123456789abcdef', 'ffffffffffffffff'), boot: uint };
const maybeIncarnation = fc.option(plain({ server: member, ...incarnation }));

/** The primary/backup equivalent of AppendEntries. */
const prepare: fc.Arbitrary<PeerMessage> = appendEntries.map(
  ({ from, to, term, prevLogIndex, prevLogTerm, entries, leaderCommit }) => ({
    type: 'Prepare',
    from,
    to,
    view: term,
    prevIndex: prevLogIndex,
    prevView: prevLogTerm,
    entries,
    committed: leaderCommit,
  }),
);

const of = <M extends PeerMessage>(
  type: M['type'],
  fields: { [K in Exclude<keyof M, 'type'>]: fc.Arbitrary<M[K]> },
): fc.Arbitrary<PeerMessage> =>
  plain({ type: fc.constant(type), ...(fields as object) }) as unknown as fc.Arbitrary<PeerMessage>;

type Of<T extends PeerMessage['type']> = Extract<PeerMessage, { readonly type: T }>;

/** A generator for every message type. The type checker requires one for each new type. */
const byType: { [T in PeerMessage['type']]: fc.Arbitrary<PeerMessage> } = {
  AppendEntries: appendEntries,
  RequestVote: of<Of<'RequestVote'>>('RequestVote', {
    ...envelope,
    preVote: bool,
    transfer: bool,
    lastLogIndex: uint,
    lastLogTerm: uint,
  }),
  RequestVoteResponse: of<Of<'RequestVoteResponse'>>('RequestVoteResponse', {
    ...envelope,
    preVote: bool,
    granted: bool,
  }),
  AppendEntriesResponse: of<Of<'AppendEntriesResponse'>>('AppendEntriesResponse', {
    ...envelope,
    success: bool,
    index: uint,
    hintIndex: uint,
    hintTerm: uint,
    syncMs,
    isWatched: fc.boolean(),
  }),
  Heartbeat: fc
    .tuple(
      of<Omit<Of<'Heartbeat'>, 'isLease'>>('Heartbeat', {
        ...envelope,
        leaderCommit: uint,
        readRound: uint,
        isSilent: bool,
      }),
      fc.boolean(),
    )
    .map(([message, isLease]) => (isLease ? { ...message, isLease } : message)),
  HeartbeatResponse: of<Of<'HeartbeatResponse'>>('HeartbeatResponse', { ...envelope, readRound: uint }),
  InstallSnapshot: of<Of<'InstallSnapshot'>>('InstallSnapshot', {
    ...envelope,
    snapshot: plain({
      index: uint,
      term: uint,
      stampMs: uint,
      confState: plain({
        voters: members,
        votersOutgoing: members,
        learners: members,
        learnersNext: members,
      }),
    }),
  }),
  TimeoutNow: of<Of<'TimeoutNow'>>('TimeoutNow', envelope),
  ReadIndex: of<Of<'ReadIndex'>>('ReadIndex', { ...envelope, context: uint }),
  ReadIndexResponse: of<Of<'ReadIndexResponse'>>('ReadIndexResponse', {
    ...envelope,
    context: uint,
    index: uint,
    stampMs: uint,
  }),
  Forward: of<Of<'Forward'>>('Forward', { data: bytes, proposal: uint }),
  ForwardRefused: of<Of<'ForwardRefused'>>('ForwardRefused', {
    proposal: uint,
    reason: fc.constantFrom('not-leader', 'overloaded', 'no-space'),
    detail: fc.string({ maxLength: 1_000 }),
  }),
  ForwardOverdue: of<Of<'ForwardOverdue'>>('ForwardOverdue', { proposal: uint }),
  Join: of<Of<'Join'>>('Join', {}),
  LogTime: of<Of<'LogTime'>>('LogTime', {
    term: uint,
    logTimeMs: uint,
    isContinuous: bool,
    slowestIndex: uint,
  }),
  ClockRequest: of<Of<'ClockRequest'>>('ClockRequest', { term: uint, logTimeMs: uint }),
  ClockResponse: of<Of<'ClockResponse'>>('ClockResponse', { term: uint, logTimeMs: uint, wallMs: uint }),
  DiskSpace: of<Of<'DiskSpace'>>('DiskSpace', {
    level: fc.constantFrom(...SPACE_LEVELS),
    isFreeing: fc.boolean(),
    changeBytesMax: uint,
  }),
  FitnessRequest: of<Of<'FitnessRequest'>>('FitnessRequest', {}),
  FitnessReport: of<Of<'FitnessReport'>>('FitnessReport', {
    defect: fc.constantFrom(...DEFECTS),
    syncMs: uint,
    pausedPercent: uint,
    awaitsEntries: fc.boolean(),
    receivedBytes: uint,
  }),
  Stalled: of<Of<'Stalled'>>('Stalled', { elapsedMs: uint }),
  SnapshotChunk: of<Of<'SnapshotChunk'>>('SnapshotChunk', {
    transfer: uint,
    seq: uint,
    term: uint,
    index: uint,
    indexTerm: uint,
    stampMs: uint,
    conf: bytes,
    data: bytes,
    last: bool,
    diskBytes: uint,
  }),
  Prepare: prepare,
  PrepareOk: of<Of<'PrepareOk'>>('PrepareOk', {
    ...viewEnvelope,
    ...incarnation,
    accepted: bool,
    index: uint,
    hintIndex: uint,
    hintView: uint,
    syncMs,
    isWatched: fc.boolean(),
  }),
  Commit: of<Of<'Commit'>>('Commit', { ...viewEnvelope, committed: uint, round: uint }),
  CommitOk: of<Of<'CommitOk'>>('CommitOk', { ...viewEnvelope, ...incarnation, round: uint }),
  Deposed: of<Of<'Deposed'>>('Deposed', viewEnvelope),
  AskRead: of<Of<'AskRead'>>('AskRead', { ...viewEnvelope, context: uint }),
  ReadConfirmed: of<Of<'ReadConfirmed'>>('ReadConfirmed', {
    ...viewEnvelope,
    context: uint,
    index: uint,
    stampMs: uint,
  }),
  Ping: of<Of<'Ping'>>('Ping', {
    ...incarnation,
    acknowledged: uint,
    inSync: bool,
    unreachable: bool,
    leaving: bool,
    answer: uint,
    durableView: uint,
    lastView: uint,
    lastIndex: uint,
  }),
  ViewNotice: of<Of<'ViewNotice'>>('ViewNotice', {
    view: plain({ number: uint, primary: maybeIncarnation, backup: maybeIncarnation }),
    waiting: fc.string({ maxLength: 100 }),
    question: uint,
    clusterId: fc.constantFrom('', '0123456789abcdef0123456789abcdef'),
  }),
  SnapshotAck: of<Of<'SnapshotAck'>>('SnapshotAck', { transfer: uint, next: uint, failed: bool }),
};

export const messageTypes = Object.keys(byType) as PeerMessage['type'][];
export const messageOfType = (type: PeerMessage['type']): fc.Arbitrary<PeerMessage> => byType[type];
export const anyMessage: fc.Arbitrary<PeerMessage> = fc.oneof(...Object.values(byType));
