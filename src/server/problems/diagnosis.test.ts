/** How the rules combine: which problems a cluster does not have, and which come first. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeCurrentTolerance } from '../status/resilience.ts';
import { findProblems } from './problems.ts';
import {
  DAY,
  HOUR,
  MINUTE,
  NOW,
  certificate,
  cluster,
  codesOf,
  configured,
  empty,
  failing,
  full,
  health,
  hung,
  integrity,
  leaderless,
  primaryBackup,
  restoring,
  schedule,
  seesFollower,
  textOf,
  verified,
  type Change,
} from '#test/support/server/problems/observations.js';

test('a healthy cluster has no problems', () => {
  for (const observation of [
    cluster({}),
    cluster({ keys: 0 }),
    cluster({ keys: 1, backupLagMs: 0 }),
    cluster({ keys: 1, voters: [0], learners: [1] }, {}),
    cluster({}, { lastApplied: 40_000, clockSkewMs: 1_000 }, { clockSkewMs: null }),
    cluster(seesFollower('ok'), { lastApplied: 0 }),
    cluster({ voters: [0], learners: [1] }, {}),
    cluster({ lastBackupAt: null, backupLagMs: null, backupSchedule: null, diskSpace: 'ample' }),
    cluster({ backupLagMs: 2 * MINUTE }),
    cluster(verified(2 * DAY, '')),
    cluster({ lastBackupAt: NOW - 26 * HOUR }),
    cluster(schedule(7 * DAY + HOUR, 7 * DAY)),
    cluster(schedule(MINUTE, 1_000)),
    cluster(certificate(31 * DAY, 3_650 * DAY)),
    cluster(certificate(8 * HOUR, DAY)),
    cluster(integrity({ lastRepair: { at: NOW - DAY, damage: '' } })),
    // Only the leader knows the current state.
    cluster(configured({}), configured({ historyMsMax: 1_000 }), configured({ historyMsMax: 2_000 })),
    cluster({}, { ...restoring, refusesNewData: true, backupLagMs: DAY, importedDatabases: [0] }),
    primaryBackup([{}], { inSync: false }),
    primaryBackup([{ voters: [0, 1] }, {}, { lastApplied: 0 }], {}),
  ])
    assert.deepEqual(findProblems(observation), []);
});

test('servers that are about to bootstrap a cluster have not lost their data', () => {
  const founder = { ...empty, waiting: 'for server 2 to connect, to bootstrap a new cluster' };
  assert.deepEqual(codesOf(cluster(founder, founder, 'down')), [
    'no-leader',
    'server-down',
    'server-waiting',
    'server-waiting',
  ]);
});

test('a server that has yet to receive the users is not reported as closed', () => {
  const rebuilding = { closed: 'no users', waiting: "for the leader to send it the cluster's state" };
  assert.deepEqual(codesOf(cluster({}, {}, rebuilding)), ['server-waiting']);
  assert.deepEqual(
    codesOf(primaryBackup([{ voters: [0, 1] }, {}, { closed: 'no users', lastApplied: 0 }], {})),
    [],
  );
});

test('without a leader, the most up-to-date server speaks for the cluster', () => {
  const behind = { ...leaderless, commitIndex: 5, voters: [0, 1, 2, 3] };
  const observation = cluster(behind, { ...leaderless, backupLagMs: DAY }, leaderless);
  assert.deepEqual(codesOf(observation), ['no-leader', 'backup-lagging']);
});

test('a stalled disk comes before the outage that it causes', () => {
  assert.deepEqual(codesOf(cluster(health({ isCommitStalled: true }), hung)), [
    'disk-stalled',
    'commit-stalled',
  ]);
  assert.deepEqual(codesOf(cluster({ ...hung, ...leaderless })), ['disk-stalled', 'no-leader']);
});

test('only servers that could take over count towards the fault tolerance', () => {
  for (const { servers, engine } of [
    cluster({}, hung, {}),
    cluster({}, integrity({ isQuarantined: true }), {}),
    cluster({}, health({ applyLagMs: 8_000 }), {}),
    cluster(seesFollower('silent'), {}, {}),
    primaryBackup([{}, hung]),
  ])
    assert.match(describeCurrentTolerance(servers, engine), /^1 of .* tolerates no failure$/);
  const { servers } = cluster({}, health({ slowdown: 'disk-slow' }), {});
  assert.match(describeCurrentTolerance(servers, 'raft'), /tolerates 1 failure$/);
});

test('a leader that only the caller cannot reach is not reported as missing', () => {
  assert.deepEqual(codesOf(cluster('refused', {}, {})), ['connection-refused']);
  assert.deepEqual(codesOf(primaryBackup(['refused', {}])), ['connection-refused']);
  assert.deepEqual(codesOf(cluster('refused', leaderless, leaderless)), ['no-leader', 'connection-refused']);
  const observation = cluster({}, {}, {});
  const servers = observation.servers.with(0, { id: 0, up: false, reason: 'timed out' });
  assert.match(
    findProblems({ ...observation, servers })
      .map(textOf)
      .join(),
    /^warning .* still follow it/,
  );
});

test('the most severe problems come first', () => {
  const observation = cluster({ lastBackupAt: 0, refusesNewData: true, clockSkewMs: 5_000 }, {}, 'down');
  assert.deepEqual(codesOf(observation), ['cluster-full', 'server-down', 'clock-skew', 'backup-old']);
});

test('a failing task is not reported if another problem explains it', () => {
  const codesOf = (...changes: Change[]): string[] =>
    findProblems(cluster(...changes)).map(({ code }) => code);
  assert.deepEqual(codesOf({}, 'down', failing('peer-connection')), ['server-down']);
  assert.deepEqual(codesOf({}, { uptimeMs: 500 }, failing('peer-connection')), []);
  assert.deepEqual(codesOf({}, { leaderId: null }, failing('peer-connection')), ['server-isolated']);
  assert.deepEqual(codesOf(failing('snapshot-send'), 'down', {}), ['server-down']);
  assert.deepEqual(codesOf(failing('peer-handshake'), { clusterId: '' }, {}), ['server-without-data']);
  assert.deepEqual(codesOf(failing('peer-handshake'), { clusterId: 'd' }, {}), ['different-clusters']);
});

test('deleting keys is not advised while the cluster cannot commit a removal', () => {
  const deletable = { ...full, spaceRemedy: 'delete' } as const;
  const stuck = { ...full, spaceRemedy: 'add-space' } as const;
  const advises = (...changes: Change[]): boolean =>
    findProblems(cluster(...changes)).some((problem) => textOf(problem).includes('if you can do neither'));
  assert.equal(advises(deletable, deletable, stuck), true);
  assert.equal(advises(stuck, deletable, deletable), false);
  assert.equal(advises(deletable, stuck, integrity({ lacksSpaceToCatchUp: true })), false);
});
