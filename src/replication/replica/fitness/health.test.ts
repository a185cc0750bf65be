import assert from 'node:assert/strict';
import { test } from 'node:test';
import { memberId } from '../../raft/types.ts';
import { CommitWait } from './commit-wait.ts';
import { Health } from './health.ts';

class Bench {
  nowMs = 0;
  readonly peer = { member: memberId(1, 0), matchIndex: 5, recentActive: true };
  readonly node = { id: memberId(0, 0), term: 1, commitIndex: 5, lastIndex: 5, progress: () => [this.peer] };
  readonly clock = { monotonicMs: () => this.nowMs };
  readonly wal = { lastSyncMs: 1 };
  readonly options = { electionTimeoutMs: 300, diskStallMsMax: 2_000 };
  readonly vitals = { slowdown: null as string | null, pausedPercent: 0 };
  readonly commitWait = new CommitWait(this.node as never);
  readonly health = new Health(this as never, {
    vitals: this.vitals as never,
    commitWait: this.commitWait,
    lastHandover: { reason: 'throttled', atMs: 0 },
  });

  run(ms: number, step?: () => unknown): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; this.nowMs += 250) {
      step?.();
      this.commitWait.tick(this.nowMs, 250);
      this.health.tick(this.nowMs);
    }
  }
}

test('commits stall only if an entry waits for several timeouts and syncs without any progress', () => {
  const bench = new Bench();
  const { node, health, wal } = bench;
  bench.run(60_000);
  node.lastIndex += 100;
  bench.run(1_000);
  bench.nowMs += 60_000;
  bench.run(1_000);
  assert.equal(health.isCommitStalled, false, 'idle time and pauses do not count');
  bench.run(5_000);
  assert.equal(health.isCommitStalled, true);
  wal.lastSyncMs = 3_000;
  assert.equal(health.isCommitStalled, false);
  bench.run(10_000, () => node.commitIndex++);
  assert.deepEqual([health.isCommitStalled, health.status().uncommittedMs], [false, 17_050]);
  node.term++;
  bench.run(250);
  assert.equal(health.status().uncommittedMs, 0);
});

test('a server that stores entries but does not apply them lags too', () => {
  const bench = new Bench();
  const node = Object.assign(bench.node, { appliedIndex: 4 });
  bench.run(5_250);
  assert.equal(bench.health.status().applyLagMs, 0);
  bench.run(2_000);
  assert.equal(bench.health.status().applyLagMs, 7_000);
  node.appliedIndex++;
  assert.equal(bench.health.status().applyLagMs, 0);
});

test('a follower lags by the age of the first entry that it lacks', () => {
  const bench = new Bench();
  const { node, health, peer } = bench;
  bench.run(600_250, () => (node.commitIndex = ++node.lastIndex));
  assert.deepEqual(health.status().followers, [{ id: 1, lagMs: 600_000, condition: 'lagging' }]);
  peer.matchIndex = node.lastIndex - 5;
  assert.deepEqual(health.status().followers, [{ id: 1, lagMs: 1_000, condition: 'ok' }]);
  peer.recentActive = false;
  bench.run(7_000);
  assert.equal(health.status().followers[0]?.condition, 'silent');
});

test('a follower lags as soon as it needs a snapshot', () => {
  const { health, peer } = new Bench();
  Object.assign(peer, { state: 'snapshot', matchIndex: 0 });
  assert.deepEqual(health.status().followers, [
    { id: 1, lagMs: 0, condition: 'lagging', needsSnapshot: true },
  ]);
});

test('a handover is reported for an hour', () => {
  const bench = new Bench();
  assert.deepEqual(bench.health.status().handover, { reason: 'throttled', ageMs: 0 });
  bench.nowMs = 3_600_000;
  assert.equal(bench.health.status().handover, null);
});

test('throttling is reported only if it lasts', () => {
  const bench = new Bench();
  bench.run(60_000);
  Object.assign(bench.vitals, { slowdown: 'throttled', pausedPercent: 80 });
  bench.run(10_000);
  assert.equal(bench.health.status().slowdown, null);
  bench.run(10_000);
  assert.equal(bench.health.status().slowdown, 'throttled');
  Object.assign(bench.vitals, { slowdown: null, pausedPercent: 0 });
  bench.run(3_000);
  assert.equal(bench.health.status().slowdown, null);
});

test('short breaks do not hide throttling, and occasional pauses do not add up to it', () => {
  for (const [pausedSeconds, expected] of [
    [9, 'throttled'],
    [5, null],
  ] as const) {
    const bench = new Bench();
    const pause = (): number =>
      (bench.vitals.pausedPercent = bench.nowMs % 10_000 < 1_000 * pausedSeconds ? 80 : 0);
    bench.run(30_000, pause);
    bench.run(600_000, () => {
      assert.equal(bench.health.status().slowdown, expected);
      pause();
    });
  }
});
