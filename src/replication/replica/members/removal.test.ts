import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PeerProgress } from '../../raft/raw-node.ts';
import { memberId, type ConfChange, type ConfState, type MemberId } from '../../raft/types.ts';
import type { ServerEntry } from '../log/envelope.ts';
import { beginChange, type ChangeAnswer, type ChangeOptions } from './changes.ts';

const ENDPOINTS = { host: 'old', logPort: 9_000, clients: ['kvraft:8000'] };

const conf = (voters: readonly MemberId[], learners: readonly MemberId[] = []): ConfState => ({
  voters,
  votersOutgoing: [],
  learners,
  learnersNext: [],
});

/** A mock leader whose followers can be unresponsive (`away`) or far behind (`behind`). */
function leaderOf(
  applied: ConfState,
  { active = applied, away = [], behind = [], role = 'leader', ...more }: Partial<LeaderOptions> = {},
) {
  const changes: ConfChange[] = [];
  const progress = (member: MemberId): PeerProgress => ({
    member,
    state: 'replicate',
    matchIndex: behind.includes(member) ? 10 : 5_000,
    nextIndex: 5_001,
    recentActive: !away.includes(member),
    isLearner: !applied.voters.includes(member),
  });
  const node = {
    role,
    appliedIndex: 5_000,
    lastIndex: 5_000,
    confState: () => active,
    confStateAt: () => applied,
    progress: () => [...applied.voters, ...applied.learners].map(progress),
    proposeConfChange: (change: ConfChange) => changes.push(change) + 5_000,
  };
  const { moving = -1, isInFlight = false } = more;
  const entryOf = (server: number): ServerEntry | undefined =>
    server === moving ? { at: ENDPOINTS, to: { ...ENDPOINTS, host: 'new' } } : undefined;
  // Removing a server must also work at cluster version 1.
  const options = { node, addressBook: { entryOf }, recorder: { isInFlight }, release: 1, logTimeMs: 0 };
  const remove = (server: number, known: readonly MemberId[] = []): ChangeAnswer =>
    beginChange({ kind: 'remove', server }, { ...options, known } as unknown as ChangeOptions);
  return { remove, steps: () => changes.flatMap(({ steps }) => steps) };
}

interface LeaderOptions {
  readonly active: ConfState;
  readonly away: readonly MemberId[];
  readonly behind: readonly MemberId[];
  readonly role: 'leader' | 'follower';
  /** The id of a server with a pending move. */
  readonly moving: number;
  /** Whether the last address record is still unapplied. */
  readonly isInFlight: boolean;
}

test('one change removes all incarnations of a server, and the leader can remove itself', () => {
  const again = memberId(2, 1);
  const leader = leaderOf(conf([0, 1, 2], [again]));
  assert.deepEqual(leader.remove(2), { state: 'begun' });
  assert.deepEqual(leader.steps(), [
    { type: 'remove', member: 2 },
    { type: 'remove', member: again },
  ]);
  assert.deepEqual(leaderOf(conf([0, 1, 2])).remove(0), { state: 'begun' });
});

test('a removal is reported once it is committed, also when it is repeated', () => {
  const before = conf([0, 1, 2]);
  const after = conf([0, 1]);
  const changing = leaderOf(before, { active: after });
  assert.deepEqual(changing.remove(2), { state: 'begun' });
  const changed = leaderOf(after);
  assert.deepEqual(changed.remove(2, [0, 1, 2]), { state: 'removed', voters: [0, 1] });
  assert.deepEqual([...changing.steps(), ...changed.steps()], []);
});

test('removing an unknown server or the last voter is refused', () => {
  const leader = leaderOf(conf([0], [memberId(1, 1)]));
  assert.deepEqual(leader.remove(7), {
    state: 'refused',
    reason: 'the cluster has no server 7; its servers are 0, 1',
  });
  const last = leader.remove(0);
  assert.equal(last.state, 'refused');
  assert.match(last.state === 'refused' ? last.reason : '', /server 0 is the only voter/);
  assert.deepEqual(leader.steps(), []);
});

test('a removal waits until the remaining voters have a quorum', () => {
  const three = conf([0, 1, 2]);
  const reasonOf = (options: Partial<LeaderOptions>, server: number): string => {
    const leader = leaderOf(three, options);
    const removal = leader.remove(server);
    assert.deepEqual(leader.steps(), []);
    return removal.state === 'not-yet' ? removal.reason : removal.state;
  };
  assert.match(reasonOf({ away: [2] }, 1), /a majority of the remaining voters must be running .*: 2$/);
  assert.match(reasonOf({ behind: [2] }, 1), /and caught up; .*: 2$/);
  assert.deepEqual(leaderOf(three, { away: [2] }).remove(2), { state: 'begun' });
  assert.deepEqual(leaderOf(conf([0, 1, 2, 3]), { away: [3] }).remove(2), { state: 'begun' });
});

test('a removal waits if it would leave a moving server as the only voter', () => {
  const two = leaderOf(conf([0, 1]), { moving: 1 });
  const removal = two.remove(0);
  assert.match(
    removal.state === 'not-yet' ? removal.reason : '',
    /server 1 has a pending move.*the only voter/,
  );
  assert.deepEqual(two.steps(), []);
  assert.deepEqual(two.remove(1), { state: 'begun' });
  assert.deepEqual(leaderOf(conf([0, 1, 2]), { moving: 1 }).remove(0), { state: 'begun' });
});

test('a removal does not start during another change or on a former leader', () => {
  const three = conf([0, 1, 2]);
  for (const options of [
    { active: conf([0, 1, 2, 3]) },
    { isInFlight: true },
    { role: 'follower' as const },
  ]) {
    const server = leaderOf(three, options);
    assert.equal(server.remove(1).state, 'not-yet');
    assert.deepEqual(server.steps(), []);
  }
});
