import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../../base/logger.ts';
import type { ConfState } from '../../raft/types.ts';
import { Joining, type JoiningOptions } from './joining.ts';

const REBUILT = 65_536 + 1;
const noMoves = { entryOf: () => undefined, isThere: () => false };
const conf = (voters: number[], votersOutgoing: number[] = []): ConfState => ({
  voters,
  votersOutgoing,
  learners: [],
  learnersNext: [],
});

test('the join of a rebuilt server is logged once, after its old incarnation has lost its vote', () => {
  const logged: string[] = [];
  // The configuration at each index. The log is always one entry ahead of the applied index.
  const history = [conf([0, 1, 2]), conf([0, 2, REBUILT], [0, 1, 2]), conf([0, 2, REBUILT])];
  const node = {
    id: 0,
    role: 'leader' as JoiningOptions['node']['role'],
    hearsLeader: true,
    lastIndex: 1,
    appliedIndex: 0,
    confState: () => history[Math.min(node.lastIndex, 2)] as ConfState,
    confStateAt: (index: number) => history[Math.min(index, 2)] as ConfState,
    progress: () => [],
    proposeConfChange: () => 'not-leader' as const,
  };
  const logger = { ...silentLogger, info: (_: object, message: string) => logged.push(message) };
  const clock = { monotonicMs: () => 0 };
  const joining = new Joining({
    node,
    transport: { send: () => true },
    clock,
    logger,
    logTimeMs: () => 0,
    ...noMoves,
  });
  const loggedAfterTick = (): number => {
    joining.tick();
    return logged.length;
  };

  assert.equal(loggedAfterTick(), 0);
  Object.assign(node, { lastIndex: 2, appliedIndex: 1 });
  assert.equal(loggedAfterTick(), 0, 'the cluster is still in the joint configuration');
  node.appliedIndex = 2;
  assert.equal(loggedAfterTick(), 1);
  node.appliedIndex = 3;
  assert.equal(loggedAfterTick(), 1);

  // This server sees the joint configuration as a follower, then becomes the leader, and the change completes
  // before its next tick.
  Object.assign(node, { role: 'follower', lastIndex: 1, appliedIndex: 0 });
  assert.equal(loggedAfterTick(), 1);
  Object.assign(node, { role: 'leader', lastIndex: 3, appliedIndex: 2 });
  assert.equal(loggedAfterTick(), 2);
});

test('a rebuilt server reports what it is waiting for until it is a voter, even without a leader', () => {
  const node = {
    id: REBUILT,
    role: 'follower',
    hearsLeader: false,
    lastIndex: 2,
    appliedIndex: 1,
    confState: () => conf([0, 2, REBUILT]),
    confStateAt: (index: number) => (index < 2 ? conf([0, 1, 2]) : conf([0, 2, REBUILT])),
    progress: () => [],
    proposeConfChange: () => 'not-leader' as const,
  } as const;
  const options = {
    transport: { send: () => true },
    clock: { monotonicMs: () => 0 },
    logger: silentLogger,
  };
  const waiting = (appliedIndex: number, changes: Partial<JoiningOptions['node']> = {}): string =>
    new Joining({ ...options, node: { ...node, appliedIndex, ...changes }, logTimeMs: () => 0, ...noMoves })
      .waiting;
  assert.match(
    waiting(1),
    /^to be made a member/,
    'the change can still be lost with the leader that started it',
  );
  assert.equal(waiting(2), '');
  const isBlank = { hearsLeader: true, confState: () => conf([]), confStateAt: () => conf([]) };
  assert.match(
    waiting(0, isBlank),
    /^for the leader to send it the cluster's state/,
    'the leader has made it a member',
  );
});

test('a server that was rebuilt twice replaces both of its earlier incarnations', () => {
  const [first, second] = [REBUILT, 2 * 65_536 + 1];
  const steps: unknown[] = [];
  const learner = {
    isLearner: true,
    state: 'replicate',
    matchIndex: 9,
    nextIndex: 10,
    recentActive: true,
  } as const;
  const state = { ...conf([0, 1, 2]), learners: [first, second] };
  const joining = new Joining({
    node: {
      id: 0,
      role: 'leader',
      hearsLeader: true,
      lastIndex: 9,
      appliedIndex: 9,
      confState: () => state,
      confStateAt: () => state,
      progress: () => [
        { ...learner, member: first, recentActive: false },
        { ...learner, member: second },
      ],
      proposeConfChange: (change) => {
        steps.push(...change.steps);
        return 10;
      },
    },
    transport: { send: () => true },
    clock: { monotonicMs: () => 0 },
    logger: silentLogger,
    logTimeMs: () => 0,
    ...noMoves,
  });
  joining.tick();
  assert.deepEqual(steps, [
    { type: 'add-voter', member: second },
    { type: 'remove', member: 1 },
    { type: 'remove', member: first },
  ]);
});
