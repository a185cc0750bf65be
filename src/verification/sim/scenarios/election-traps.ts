import { NO_MEMBER } from '../../../replication/raft/types.ts';
import { limits } from '../../../common/limits.ts';
import { lastOf, termOf, type SimServer } from '../sim-server.ts';
import type { Scenario } from './scenario.ts';
import { commitsInItsTerm, type Stage } from './stage.ts';

/** With the command's overhead this exceeds the batch limit of a message, so the entry is sent alone. */
const LARGE_BYTES = limits.appendBytesMax;

/**
 * Figure 8 of the paper: an entry from an old term is on a majority and still gets replaced, so its leader
 * must not consider it committed. S1 and S5 are whichever servers win the elections in steps (a) and (b).
 */
function figure8(stage: Stage): void {
  const s1 = stage.leader();
  const [s2, ...rest] = stage.others(s1) as [SimServer, ...SimServer[]];
  stage.clients.mustCall('c', s1, { kind: 'append', key: 'k', value: 'x' });
  stage.run(100);
  stage.say('(a) an entry of the first leader reaches one other server');
  stage.partition([s1, s2], rest);
  const index = lastOf(s1) + 1;
  const value = 'x'.repeat(LARGE_BYTES);
  const answer = { ok: false };
  stage.clients.send('c', s1, { kind: 'append', key: 'k', value }, ({ ok }) => (answer.ok = ok));
  stage.until('the entry is on two servers', () =>
    [s1, s2].every(({ open }) => open?.wal.durableIndex === index),
  );
  const term = termOf(s1);
  s1.crash();
  stage.say('(b) a new leader without the entry appends its own');
  s2.crash();
  const s5 = stage.winner(rest, term);
  stage.partition();
  stage.until("the new leader's entry is on its disk", () => s5.open?.wal.durableIndex === index);
  const later = termOf(s5);
  s5.crash();
  stage.say('(c) the first two are back, and the entry is copied to a majority');
  const [s3, s4] = stage.others(s1, s2, s5) as [SimServer, SimServer];
  stage.heal();
  s1.start();
  s2.start();
  const again = stage.winner([s1, s2], later);
  const copied = (): boolean =>
    s3.open?.wal.durableIndex === index && s3.open.replica.node.termAt(index) === term;
  const release = stage.hold(
    (message, _from, to) =>
      message.type === 'AppendEntries' &&
      message.entries.some((entry) => entry.term > later) &&
      lastOf(stage.server(to)) >= index,
  );
  stage.until('the entry is on a majority', copied);
  stage.run(50);
  stage.expect(
    (again.open?.replica.node.commitIndex ?? 0) < index,
    'an entry of an old term is not committed',
  );
  stage.say('(d) both crash, and the second leader replaces the entry');
  for (const server of [s1, s2]) server.crash();
  release('drop');
  s5.start();
  const replacing = stage.winner([s5], termOf(s4));
  stage.until('the entry is replaced', () => s3.open?.replica.node.termAt(index) !== term);
  stage.expect(replacing === s5 && !answer.ok, 'the entry was never acknowledged');
  stage.say("(e) an entry from the leader's own term would have made it safe, as it does for the others now");
}

/** A read that reaches a new leader must wait until the leader knows the commit index. */
function readBeforeNoOp(stage: Stage): void {
  const { clients } = stage;
  const old = stage.leader();
  clients.mustCall('c', old, { kind: 'append', key: 'k', value: 'old;' });
  for (const server of stage.servers) clients.mustCall('c', server, { kind: 'get', key: 'k' });
  stage.run(50);
  const followers = stage.others(old);
  const releaseCommit = stage.hold(
    (message) =>
      message.type === 'Heartbeat' || (message.type === 'AppendEntries' && message.entries.length === 0),
  );
  clients.mustCall('c', old, { kind: 'append', key: 'k', value: 'new;' });
  old.crash();
  releaseCommit('drop');
  const releaseAnswers = stage.hold((message) => message.type === 'AppendEntriesResponse');
  const next = stage.winner(followers, 0);
  let value: string | undefined;
  clients.send('r', next, { kind: 'get', key: 'k' }, (answer) => {
    value = answer.ok ? answer.result.value : 'an error';
  });
  stage.run(80);
  stage.expect(
    value === undefined || value.includes('new;'),
    'a read sees all writes acknowledged before it',
  );
  stage.expect(value === undefined || !next.leads, 'a leader that does not know the commit index waits');
  releaseAnswers('deliver');
  stage.until('the read is answered', () => value !== undefined);
  stage.expect(value === 'old;new;', 'a read sees all writes acknowledged before it');
}

/** The leader's response to a follower's read arrives after an election and after a newer write. */
function lateReadIndex(stage: Stage): void {
  const { clients } = stage;
  const old = stage.leader();
  const reader = stage.others(old)[0] as SimServer;
  clients.mustCall('c', old, { kind: 'append', key: 'k', value: 'old;' });
  const release = stage.hold((message) => message.type === 'ReadIndexResponse');
  let value: string | undefined;
  clients.send('r', reader, { kind: 'get', key: 'k' }, (answer) => {
    value = answer.ok ? answer.result.value : 'an error';
  });
  stage.run(10);
  stage.partition([old], stage.others(old));
  const next = stage.leader(stage.others(old));
  clients.mustCall('c', next, { kind: 'append', key: 'k', value: 'new;' });
  let later: string | undefined;
  const askedBefore = stage.hold(
    (message) => message.type === 'ReadIndexResponse' || message.type === 'ReadIndex',
  );
  clients.send('later', reader, { kind: 'get', key: 'k' }, (answer) => {
    later = answer.ok ? answer.result.value : 'an error';
  });
  stage.run(5);
  stage.say('the response to the first read arrives; the second read was sent after the write');
  stage.heal();
  askedBefore('deliver');
  release('deliver');
  stage.until('the reads are answered', () => value !== undefined && later !== undefined);
  stage.expect(later === 'old;new;', 'a read after the write sees it');
}

/**
 * Two leaders of different terms each remove one of four members. Both could reach a majority if a leader could change
 * the membership before committing an entry of its own term.
 */
function twoChanges(stage: Stage): void {
  const s1 = stage.leader();
  stage.run(100);
  const base = lastOf(s1);
  const remove = (at: SimServer, removed: SimServer): number | string => {
    const node = at.open?.replica.node;
    let result: number | string = 'down';
    const steps = [{ type: 'remove' as const, member: removed.id }];
    at.run(() => {
      result = node?.proposeConfChange({ steps, context: new Uint8Array(0) }, node.lastStampMs) ?? 'down';
    });
    return result;
  };
  const term = termOf(s1);
  const [a, b, c] = stage.others(s1) as [SimServer, SimServer, SimServer];
  stage.partition([s1], [a, b, c]);
  stage.expect(remove(s1, c) === base + 1, 'the first leader appends a removal to its own log');
  // The leader may append more entries in the same write, such as an upgrade of the cluster version.
  stage.until("the change is on the first leader's disk", () => (s1.open?.wal.durableIndex ?? 0) > base);
  s1.crash();
  const next = stage.winner([a, b, c], term);
  const [friend, third] = stage.others(s1, next) as [SimServer, SimServer];
  stage.partition([next, friend], [third]);
  const early = remove(next, s1);
  if (typeof early === 'number') {
    // Both servers of the new majority commit the second change. The first leader must not be elected after that.
    stage.until(
      'the second change is committed',
      () => (next.open?.replica.node.commitIndex ?? 0) >= early,
      1_000,
    );
    for (const server of [next, friend]) server.crash();
    stage.heal();
    s1.start();
    stage.winner([s1, third], term);
  }
  stage.expect(
    early === 'conf-change-pending',
    'no membership change is accepted before an entry of the term is committed',
  );
  stage.heal();
  stage.leader();
}

/** With pre-vote and check-quorum, the only server that can win is in an old term. */
function longestLogLowTerm(stage: Stage): void {
  const { clients } = stage;
  const leader = stage.leader();
  const [longest, short] = stage.others(leader) as [SimServer, SimServer];
  clients.mustCall('c', leader, { kind: 'append', key: 'k', value: 'a;' });
  stage.partition([leader, longest], [short]);
  clients.mustCall('c', leader, { kind: 'append', key: 'k', value: 'b;' });
  leader.crash();
  stage.partition([leader], [longest], [short]);
  // The server with the short log campaigns repeatedly and reaches higher terms on its own.
  for (let i = 0; i < 5; i++) {
    short.run(() => short.open?.replica.node.campaign());
    stage.run(100);
  }
  stage.heal();
  const startMs = stage.scheduler.nowMs;
  stage.expect(stage.leader([longest, short]) === longest, 'the longest log wins');
  const { electionTimeoutMs } = stage.world.replica;
  stage.expect(
    stage.scheduler.nowMs - startMs < 8 * electionTimeoutMs,
    'the election takes only a few timeouts',
  );
  stage.expect(
    clients.mustCall('c', longest, { kind: 'get', key: 'k' }).value === 'a;b;',
    'no acknowledged write is lost',
  );
}

/** A leader is suspended for minutes and then resumes as if no time had passed. */
function resumedLeader(stage: Stage): void {
  const { clients } = stage;
  const old = stage.leader();
  clients.mustCall('c', old, { kind: 'append', key: 'k', value: 'old;' });
  const leased = { kind: 'set', key: 'lease', value: 'mine', ttlMs: 60_000 } as const;
  clients.mustCall('c', old, leased, 'versioned');
  old.process?.pause(300_000);
  const next = stage.leader(stage.others(old));
  clients.mustCall('c', next, { kind: 'append', key: 'k', value: 'new;' });
  stage.run(300_000 - stage.scheduler.nowMs);
  stage.until('the old leader resumes', () => stage.scheduler.nowMs > 300_400);
  const stale: (string | undefined)[] = [];
  for (let i = 0; i < 3; i++) {
    clients.send(`r${i}`, old, { kind: 'get', key: 'k' }, ({ ok, ...rest }) => {
      if (ok && 'result' in rest) stale.push(rest.result.value);
    });
  }
  stage.run(5_000);
  stage.expect(
    stale.every((value) => value === 'old;new;'),
    'a resumed leader serves no stale reads',
  );
  stage.expect(
    clients.mustCall('c', next, { kind: 'getm', key: 'lease' }, 'versioned').status === 'not-found',
    'a one-minute TTL has expired after five minutes',
  );
  stage.expect(commitsInItsTerm(stage.leader()), 'there is a leader');
}

/** Power fails after a server has decided on its vote, but before the vote is on disk. */
function crashBetweenVoteAndSync(stage: Stage): void {
  for (let round = 0; round < 4; round++) {
    const old = stage.leader();
    for (const { disk } of stage.others(old)) Object.assign(disk.faults, { syncMsMin: 20, syncMsMax: 30 });
    const before = termOf(old);
    old.crash();
    const undecided = (server: SimServer): boolean => {
      const node = server.open?.replica.node;
      return (
        node !== undefined &&
        node.term > before &&
        node.votedFor !== NO_MEMBER &&
        server.durable.term < node.term
      );
    };
    stage.until('a vote is not durable yet', () => stage.others(old).some(undecided));
    const voter = stage.others(old).find(undecided) as SimServer;
    voter.losePower();
    for (const { disk } of stage.servers) Object.assign(disk.faults, { syncMsMin: 0.1, syncMsMax: 0.5 });
    voter.start();
    old.start();
    const server = stage.leader();
    stage.clients.mustCall('c', server, { kind: 'append', key: 'k', value: `${round};` });
  }
}

const COARSE_TICKS = {
  tickMs: 200,
  heartbeatIntervalMs: 400,
  electionTimeoutMs: 2_000,
  diskStallMsMax: 8_000,
  logBytesMax: 64_000,
  dirtyBytesMax: 1_000_000,
  uncommittedBytesMax: 1_000_000,
  foundingWaitMs: 0,
  finishUpgradeMs: 0,
};

/** Bugs in elections, reads and membership changes that other systems have had. */
export const electionTraps: readonly Scenario[] = [
  {
    name: 'Figure8',
    about:
      'an entry from an old term is not committed by being on a majority (§5.4.2), in the five steps of the figure',
    options: { segmentBytes: 2 ** 22 },
    play: figure8,
  },
  {
    name: 'ReadBeforeNoOp',
    about: 'a read on a new leader waits until an entry of its term is committed',
    options: { servers: 3 },
    play: readBeforeNoOp,
  },
  {
    name: 'LateReadIndexAnswer',
    about: 'a read index that arrives after another election is not used',
    options: { servers: 3 },
    play: lateReadIndex,
  },
  {
    name: 'TwoLeadersChangeMembership',
    about: 'two leaders that each remove a member never both get a majority',
    options: { servers: 4 },
    play: twoChanges,
  },
  {
    name: 'LongestLogInLowTerm',
    about: 'with pre-vote and check-quorum, the only electable server wins within a few timeouts',
    options: { servers: 3 },
    play: longestLogLowTerm,
  },
  {
    name: 'LeaderResumedAfterMinutes',
    about: 'a leader that was suspended for five minutes serves no stale reads',
    options: { servers: 3, replica: COARSE_TICKS, requestTimeoutMs: 15_000, clientTimeoutMs: 20_000 },
    play: resumedLeader,
  },
  {
    name: 'CrashBetweenVoteAndSync',
    about: 'a vote that was not durable when the power failed was never sent',
    options: { servers: 3 },
    play: crashBetweenVoteAndSync,
  },
];
