import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RingQueue } from '../../base/ring-queue.ts';
import { TestServers } from '#test/support/replication/primary-backup/servers.js';

/** Primary 1, backup 2 in sync, spare 3, in view 1. */
function pair(): TestServers {
  const cluster = new TestServers(1, 2, 3);
  cluster.makeView(1, 2);
  assert.equal(cluster.at(1).core.sync, 'in-sync');
  return cluster;
}

const isTo =
  (server: number): ((message: { to: number }) => boolean) =>
  ({ to }) =>
    to === server;

test('a primary without a backup commits an operation only once it is durable locally', () => {
  const cluster = new TestServers(1);
  cluster.makeView(1, null);
  const server = cluster.at(1);
  server.diskIsSlow = true;
  cluster.propose(1, 'a');
  assert.equal(server.applied, '');
  cluster.sync(1);
  assert.equal(server.applied, 'a');
});

test('nothing is committed until it is durable on the in-sync backup', () => {
  const cluster = pair();
  cluster.at(2).diskIsSlow = true;
  cluster.propose(1, 'a');
  assert.equal(cluster.at(1).applied, '');
  cluster.sync(2);
  assert.equal(cluster.at(1).applied, 'a');
});

test('nothing is committed until it is durable on the primary', () => {
  const cluster = pair();
  cluster.at(1).diskIsSlow = true;
  cluster.propose(1, 'a');
  assert.equal(cluster.at(1).applied, '');
  cluster.sync(1);
  assert.equal(cluster.at(1).applied, 'a');
});

test('a spare neither counts toward a commit nor delays it', () => {
  const cluster = pair();
  cluster.at(3).isUp = false;
  cluster.propose(1, 'a');
  assert.equal(cluster.at(1).applied, 'a');
  cluster.at(3).isUp = true;
  cluster.at(2).isUp = false;
  cluster.propose(1, 'b');
  assert.equal(cluster.at(1).applied, 'a');
});

test('a backup does not delay commits until it has caught up with all committed operations', () => {
  const cluster = new TestServers(1, 2);
  cluster.drops = isTo(2);
  cluster.makeView(1, 2);
  cluster.propose(1, 'a');
  assert.equal(cluster.at(1).applied, 'a');
  assert.equal(cluster.at(1).core.ping().inSync, false);
  cluster.drops = () => false;
  cluster.tick(2);
  assert.equal(cluster.at(1).core.ping().inSync, true);
  cluster.at(2).isUp = false;
  cluster.propose(1, 'b');
  assert.equal(cluster.at(1).applied, 'a', 'from then on nothing is committed without it');
});

test('a primary reports an unreachable backup', () => {
  const cluster = pair();
  cluster.tick(5);
  assert.equal(cluster.at(1).core.ping().unreachable, false);
  cluster.at(2).isUp = false;
  cluster.tick(12);
  assert.equal(cluster.at(1).core.ping().unreachable, true);
});

test('a view is acknowledged once it is durable', () => {
  const cluster = new TestServers(1);
  cluster.at(1).diskIsSlow = true;
  cluster.makeView(1, null);
  assert.equal(cluster.at(1).core.ping().acknowledged, 0);
  cluster.sync(1);
  assert.equal(cluster.at(1).core.ping().acknowledged, 1);
});

test('a view that is older than the known one changes nothing', () => {
  const cluster = pair();
  const old = cluster.view;
  cluster.makeView(2, 3);
  cluster.at(1).core.onView(old);
  assert.equal(cluster.at(1).core.viewRole, 'spare');
});

test('an idle primary does not grow its queues', (context) => {
  const cluster = pair();
  const { mock } = context.mock.method(RingQueue.prototype, 'push');
  cluster.tick(100);
  assert.equal(mock.callCount(), 0);
});

test('a promoted backup commits everything that it has accepted', () => {
  const cluster = pair();
  cluster.drops = isTo(1);
  cluster.propose(1, 'a');
  assert.equal(cluster.at(1).applied, '', 'the primary did not receive the acknowledgement');
  cluster.makeView(2, 3, [1]);
  assert.equal(cluster.at(2).applied, 'a');
});

test('a primary that is unaware of its replacement commits nothing more', () => {
  const cluster = pair();
  cluster.makeView(2, 3, [1]);
  assert.equal(typeof cluster.at(1).core.propose(Buffer.from('x'), 0), 'number');
  cluster.settle();
  assert.equal(cluster.at(1).applied, '');
  assert.equal(cluster.at(2).applied, '');
  assert.equal(cluster.at(1).core.role, 'follower', 'the primary learned of the later view');
  assert.equal(cluster.propose(1, 'y'), 'not-leader');
});

test('operations that only a former primary had are truncated when it becomes the backup', () => {
  const cluster = pair();
  cluster.drops = ({ from, to }) => from === 1 || to === 1;
  cluster.propose(1, 'lost');
  cluster.makeView(2, null, [1]);
  cluster.propose(2, 'kept');
  cluster.drops = () => false;
  cluster.makeView(2, 1);
  cluster.tick(3);
  assert.equal(cluster.at(2).core.sync, 'in-sync');
  assert.equal(cluster.at(1).applied, 'kept');
});

test('a delayed Prepare of an older view is refused', () => {
  const cluster = pair();
  cluster.drops = ({ type, to }) => type === 'Prepare' && to === 2;
  cluster.propose(1, 'late');
  const late = cluster.sent.findLast(({ type, to }) => type === 'Prepare' && to === 2);
  assert.ok(late !== undefined);
  cluster.drops = () => false;
  cluster.makeView(2, null, [1]);
  cluster.deliver(late);
  cluster.settle();
  assert.ok(!cluster.at(2).applied.includes('late'));
});

test('a duplicated or reordered Prepare changes nothing', () => {
  const cluster = pair();
  cluster.propose(1, 'a');
  const first = cluster.sent.findLast(({ type, to }) => type === 'Prepare' && to === 2);
  cluster.propose(1, 'b');
  assert.ok(first !== undefined);
  cluster.deliver(first);
  cluster.settle();
  cluster.tick();
  assert.equal(cluster.at(2).applied, 'a b');
  assert.equal(cluster.at(1).core.sync, 'in-sync');
});

test('acknowledgements from a restarted backup do not count in the view of its previous incarnation', () => {
  const cluster = pair();
  cluster.at(2).restart();
  cluster.announceView(2);
  cluster.propose(1, 'a');
  cluster.tick(3);
  assert.equal(cluster.at(1).applied, '');
});

test('a restarted primary is no longer the primary of its view', () => {
  const cluster = pair();
  cluster.at(1).restart();
  cluster.announceView(1);
  assert.equal(cluster.at(1).core.viewRole, 'spare');
  assert.equal(cluster.propose(1, 'a'), 'not-leader');
});

test('after both servers restart, either can resume with all committed operations', () => {
  for (const resumes of [1, 2]) {
    const cluster = pair();
    cluster.propose(1, 'a');
    cluster.at(1).restart();
    cluster.at(2).restart();
    cluster.makeView(resumes, 3 - resumes);
    cluster.tick(3);
    cluster.propose(resumes, 'b');
    assert.equal(cluster.at(resumes).applied, 'a b');
  }
});

test('a read is confirmed at once without a backup, and otherwise only after the in-sync backup replies', () => {
  const alone = new TestServers(1);
  alone.makeView(1, null);
  alone.read(1, 7);
  assert.ok(alone.at(1).reads.has(7));
  const cluster = pair();
  cluster.at(2).isUp = false;
  cluster.read(1, 8);
  assert.ok(!cluster.at(1).reads.has(8));
  cluster.at(2).isUp = true;
  cluster.tick();
  assert.ok(cluster.at(1).reads.has(8));
});

test('a replaced primary confirms no read', () => {
  const cluster = pair();
  cluster.makeView(2, 3, [1]);
  cluster.read(1, 7);
  cluster.tick(3);
  assert.equal(cluster.at(1).reads.size, 0);
});

test('an answer to an earlier round does not confirm a later read', () => {
  const cluster = pair();
  cluster.drops = ({ type }) => type === 'CommitOk';
  cluster.read(1, 7);
  const early = cluster.sent.findLast(({ type, from }) => type === 'CommitOk' && from === 2);
  cluster.read(1, 8);
  assert.ok(early !== undefined);
  cluster.deliver(early);
  cluster.settle();
  assert.deepEqual([...cluster.at(1).reads.keys()], [7]);
});

test('a read pending during a view change is confirmed in the next view if the primary is the same', () => {
  const cluster = pair();
  cluster.at(2).isUp = false;
  cluster.read(1, 7);
  cluster.makeView(1, 3, [2]);
  cluster.tick(2);
  assert.ok(cluster.at(1).reads.has(7));
});

test('any server can get a read index from the primary', () => {
  const cluster = pair();
  cluster.propose(1, 'a');
  cluster.read(3, 7);
  assert.equal(cluster.at(3).reads.get(7), cluster.at(1).core.commitIndex);
});

test('a backup that needs compacted operations receives a snapshot while writes continue', () => {
  const cluster = new TestServers(1, 2);
  cluster.drops = isTo(2);
  cluster.makeView(1, 2);
  for (const text of ['a', 'b', 'c']) cluster.propose(1, text);
  cluster.at(1).compact();
  cluster.drops = () => false;
  cluster.tick(2);
  assert.equal(cluster.transfers.length, 1);
  cluster.propose(1, 'd');
  assert.equal(cluster.at(1).applied, 'a b c d', 'the primary commits alone during the transfer');
  cluster.transfer(true);
  cluster.tick(2);
  assert.equal(cluster.at(2).applied, 'a b c d');
  assert.equal(cluster.at(1).core.sync, 'in-sync');
});

test('a primary that misses the acknowledgement of a snapshot probes the backup instead of resending it', () => {
  const cluster = new TestServers(1, 2);
  cluster.drops = isTo(2);
  cluster.makeView(1, 2);
  cluster.propose(1, 'a');
  cluster.at(1).compact();
  cluster.drops = ({ type }) => type === 'PrepareOk';
  cluster.tick(2);
  cluster.transfer(true);
  assert.equal(cluster.at(2).applied, 'a');
  cluster.tick(2);
  assert.equal(cluster.at(1).core.sync, 'alone');
  cluster.drops = () => false;
  cluster.tick(2);
  assert.equal(cluster.at(1).core.sync, 'in-sync');
  assert.equal(cluster.transfers.length, 0, 'the snapshot is not resent');
});

test('a snapshot transfer starts over after either end restarts', () => {
  const cluster = new TestServers(1, 2, 3);
  cluster.drops = isTo(2);
  cluster.makeView(1, 2);
  for (const text of ['a', 'b', 'c']) cluster.propose(1, text);
  cluster.at(1).compact();
  cluster.drops = () => false;
  cluster.tick(2);
  cluster.at(2).restart();
  cluster.transfer(false);
  cluster.makeView(1, 2);
  cluster.tick(2);
  assert.equal(cluster.transfers.length, 1, 'the transfer is requested again after the backup restarts');
  cluster.at(1).restart();
  cluster.transfers.length = 0;
  cluster.makeView(1, 2);
  cluster.tick(2);
  cluster.transfer(true);
  cluster.tick(2);
  assert.equal(cluster.at(2).applied, 'a b c');
  assert.equal(cluster.at(1).core.sync, 'in-sync');
});

test('the primary discards the progress of a server that returns with an empty disk', () => {
  const cluster = new TestServers(1, 2);
  cluster.makeView(1, null);
  cluster.propose(1, 'a');
  cluster.tick(2);
  assert.equal(cluster.at(2).applied, 'a');
  const { disk } = cluster.at(2);
  Object.assign(disk, { view: 0, committed: 0, entries: [], applied: [], appliedIndex: 0 });
  cluster.at(2).restart();
  cluster.announceView(2);
  cluster.tick(4);
  assert.equal(cluster.at(2).applied, 'a', 'the server receives the log from the start');
});

test('proposals beyond the uncommitted limit are rejected, but the first one always fits', () => {
  const cluster = pair();
  cluster.at(2).isUp = false;
  assert.equal(typeof cluster.propose(1, 'x'.repeat(200)), 'number');
  assert.equal(cluster.propose(1, 'y'), 'overloaded');
});

test('timestamps never decrease, even if the clock of the next primary is behind', () => {
  const cluster = pair();
  cluster.at(1).core.propose(Buffer.from('a'), 5_000);
  cluster.settle();
  cluster.makeView(2, null, [1]);
  cluster.at(2).core.propose(Buffer.from('b'), 10);
  cluster.settle();
  assert.equal(cluster.at(2).core.lastStampMs, 5_000);
});
