import assert from 'node:assert/strict';
import { test } from 'node:test';
import { playOn } from './scenarios/scenario.ts';
import { SMALL_LOG, Stage } from './scenarios/stage.ts';
import type { SimServer } from './sim-server.ts';

/** Leaves one server with a backlog that only the leader's disk holds. Returns whether it then needs a snapshot. */
function needsSnapshot(prepare: (leader: SimServer) => void): boolean {
  const replica = { ...SMALL_LOG, logBytesMax: 256_000 };
  const stage = new Stage(1, { servers: 3, mixesReleases: false, segmentBytes: 2 ** 20, replica }, null);
  let hasSent = false;
  const { failure } = playOn(stage, () => {
    const leader = stage.leader();
    const [behind, third] = stage.others(leader) as [SimServer, SimServer];
    stage.clients.mustCall('c', behind, { kind: 'put', key: 'k', value: '' });
    behind.crash();
    for (let i = 0; i < 50; i++)
      stage.clients.mustCall('c', leader, { kind: 'put', key: 'k', value: `value ${i};`.padEnd(700) });
    assert.ok(leader.open!.replica.node.logBytes <= 34_000);
    prepare(leader);
    stage.network.onDeparture = (_from, _to, { type }) => void (hasSent ||= type === 'SnapshotChunk');
    third.crash();
    behind.start();
    stage.until(
      'the server has caught up',
      () => behind.open!.store.position.index >= stage.cluster.commitIndex,
    );
    assert.equal(leader.open!.replica.damage.error?.code, hasSent ? 'LOG_DAMAGED' : undefined);
  });
  assert.equal(failure, null);
  return hasSent;
}

test('a follower catches up from entries that have left the memory', () => {
  assert.ok(!needsSnapshot(() => undefined));
});

test('a restarted leader loads no applied entries, but still serves them', () => {
  const restart = (leader: SimServer): void => {
    leader.crash();
    leader.start();
    assert.ok(leader.open!.replica.node.logBytes <= 34_000);
  };
  assert.ok(!needsSnapshot(restart));
});

test('a leader reports a damaged entry, and sends a snapshot instead', () => {
  const damage = ({ disk }: SimServer): void => {
    const [path, bytes] = [...disk.image()].find(([name]) => name.endsWith('01.wal'))!;
    disk.damage(path, Buffer.from(bytes).indexOf('value 3;'), (byte) => byte ^ 1);
  };
  assert.ok(needsSnapshot(damage));
});

test('a snapshot transfer continues while the heartbeats are late', () => {
  const stage = new Stage(1, { servers: 3, mixesReleases: false, replica: SMALL_LOG }, null);
  const { failure } = playOn(stage, () => {
    const leader = stage.leader();
    const behind = stage.others(leader)[0]!;
    stage.clients.mustCall('c', behind, { kind: 'put', key: 'k', value: '' });
    behind.crash();
    while (leader.open!.replica.node.firstIndex < 30)
      stage.clients.mustCall('c', leader, { kind: 'put', key: 'k', value: 'v' });
    const transfers = new Set<number>();
    const release = stage.hold((message, _from, to) => {
      if (message.type !== 'SnapshotChunk') return to === behind.id && transfers.size > 0;
      transfers.add(message.transfer);
      return message.last && behind.open!.replica.node.role === 'follower';
    });
    behind.start();
    stage.until('the snapshot is installed', () => behind.open!.store.position.index >= 29);
    assert.equal(transfers.size, 1);
    release('deliver');
  });
  assert.equal(failure, null);
});
