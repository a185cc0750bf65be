import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  decideVotes,
  DOWN_AFTER_MS,
  REMOVE_AFTER_MS,
  type ObservedMember,
  type Witnessing,
} from './vote-policy.ts';

const TRAITS: Readonly<Record<string, Partial<ObservedMember>>> = {
  V: { isVoter: true },
  S: {},
  lagging: { isReady: false },
  silent: { isReady: false, silentMs: DOWN_AFTER_MS - 1 },
  down: { isReady: false, silentMs: DOWN_AFTER_MS },
  gone: { isReady: false, silentMs: REMOVE_AFTER_MS },
  copy: { isEligible: false },
  fixed: { isManaged: false },
  shared: { at: { host: 'shared', logPort: 6379, clients: ['redis:6379'] } },
};

/** Each word is a voter or a spare with its traits. The first one leads. */
function decide(
  cluster: string,
  replicasMin = 0,
  preferred: number | null = null,
  witnessing: Witnessing = 'none',
): string {
  const members = cluster.split(' ').map((word, member): ObservedMember => {
    const healthy = {
      isVoter: false,
      isManaged: true,
      isEligible: true,
      isReady: true,
      silentMs: 0,
      at: null,
    };
    return Object.assign({ member, ...healthy }, ...word.split(':').map((trait) => TRAITS[trait]));
  });
  const decision = decideVotes(members, 0, replicasMin, preferred, witnessing);
  if (decision === null) return '';
  if (decision.kind === 'hand-over') return `hand-over ${decision.successors.join()}`;
  return decision.steps.map(({ type, member }) => `${type} ${member}`).join(', ');
}

function check(
  ...rows: readonly (readonly [cluster: string, decision: string, replicasMin?: number])[]
): void {
  for (const [cluster, decision, replicasMin] of rows)
    assert.equal(decide(cluster, replicasMin), decision, `${cluster} with ${replicasMin ?? 0}`);
}

test('one voter becomes three in one change, once three eligible servers have caught up', () =>
  check(
    ['V S', ''],
    ['V S S:lagging', ''],
    ['V S S:copy', ''],
    ['V S S:fixed', ''],
    ['V S S', 'add-voter 1, add-voter 2'],
    ['V S:copy S S S S', 'add-voter 2, add-voter 3'],
    ['V V V S S', ''],
  ));

test('min-replicas-to-write gives a single replica a vote, and asks for an odd number beyond that', () =>
  check(
    ['V S', 'add-voter 1', 1],
    ['V V S', 'add-voter 2', 1],
    ['V V V S S', '', 1],
    ['V V V S', '', 2],
    ['V V V S S S S', 'add-voter 3, add-voter 4', 2],
    ['V V V V V', '', 0],
    ['V V', '', 1],
    ['V V', 'add-learner 1', 0],
    ['V V:lagging', '', 0],
  ));

test('a voter that is down or must not vote trades roles with a spare that has caught up', () =>
  check(
    ['V V V:silent S', ''],
    ['V V V:down', ''],
    ['V V V:gone S:lagging S:copy', ''],
    ['V V V:down:fixed S', ''],
    ['V V V:down S', 'add-voter 3, add-learner 2'],
    ['V V:copy V', ''],
    ['V V:copy V S', 'add-voter 3, add-learner 1'],
    ['V V:copy V:down S', 'add-voter 3, add-learner 2'],
  ));

test('a leader that must not vote hands over first, if another voter can lead', () =>
  check(
    ['V:copy V V:lagging S', 'hand-over 1'],
    ['V:copy V V', 'hand-over 1,2'],
    ['V:copy V:copy V:lagging', ''],
    ['V:copy:fixed V V', ''],
    ['V:copy S', 'add-voter 1, add-learner 0'],
  ));

test('witnesses give a single replica a vote, until one of the two stops or the witnesses are gone', () => {
  for (const [cluster, witnessing, decision, replicasMin] of [
    ['V S', 'present', 'add-voter 1'],
    ['V S:copy', 'present', ''],
    ['V V S', 'present', 'add-voter 2'],
    ['V V:lagging S', 'present', ''],
    ['V V:down S', 'present', ''],
    ['V V:copy', 'present', 'add-learner 1'],
    ['V:copy V', 'present', 'hand-over 1'],
    ['V:copy V:copy', 'present', ''],
    ['V V:copy', 'none', '', 1],
    ['V S', 'none', ''],
    ['V S', 'heard', ''],
    ['V V', 'heard', ''],
    ['V V', 'none', 'add-learner 1'],
    ['V V', 'none', '', 1],
    ['V V:fixed', 'none', ''],
  ] as const)
    assert.equal(decide(cluster, replicasMin, null, witnessing), decision, `${cluster} with ${witnessing}`);
});

test('no change leaves the voters without a quorum that has caught up', () =>
  check(
    ['V V:lagging V:lagging V:lagging V:down S', ''],
    ['V V:copy V:lagging V:lagging V:lagging S', ''],
    ['V V:lagging V:lagging V:lagging S', '', 2],
    ['V V:lagging V:lagging S:gone', ''],
  ));

test('a spare is removed after a long silence, or when another member has taken its address', () =>
  check(
    ['V S:down', ''],
    ['V S:gone', 'remove 1'],
    ['V S:gone:fixed', ''],
    ['V V V:gone', ''],
    ['V S:down:shared S:shared', 'remove 1'],
    ['V S:silent:shared S:shared', ''],
    ['V S:down:shared S:down:shared', ''],
  ));

test('the spare that is to lead takes the vote of a follower, or of a sole voter, once it has caught up', () => {
  for (const [cluster, preferred, decision] of [
    ['V V V S S', 4, 'add-voter 4, add-learner 2'],
    ['V V:lagging V S', 3, 'add-voter 3, add-learner 1'],
    ['V V V:down S S', 4, 'add-voter 4, add-learner 2'],
    ['V S', 1, 'add-voter 1, add-learner 0'],
    ['V V V S:lagging', 3, ''],
    ['V V V S:copy', 3, ''],
    ['V V:fixed V:fixed S', 3, ''],
    ['V V V S', 1, ''],
  ] as const)
    assert.equal(decide(cluster, 0, preferred), decision, cluster);
});
