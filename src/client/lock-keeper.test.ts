import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from '../base/clock.ts';
import type { KvraftError } from '../common/errors.ts';
import type { ClientCore } from './core.ts';
import { FakeCluster } from '#test/support/client/fake-cluster.js';
import { LockKeeper } from './lock-keeper.ts';
import type { CallOutcome } from './pending-call.ts';
import { Script } from '#test/support/client/script.js';
import { sleepyClock } from '#test/support/client/sleepy-clock.js';

const LOCK = 'lock';

/** A client that competes for the lock, with its results. */
class Contender {
  readonly keeper: LockKeeper;
  outcome: CallOutcome<number> | null = null;
  lost: KvraftError | null = null;
  isReleased = false;
  readonly #cluster: FakeCluster;

  constructor(
    cluster: FakeCluster,
    ttlMs = 60_000,
    clock: Clock = cluster.process.clock,
    core: ClientCore = cluster.connected({ clock }),
    failsIfHeld = false,
  ) {
    this.#cluster = cluster;
    this.keeper = new LockKeeper({
      core,
      clock,
      key: LOCK,
      value: Buffer.of(),
      ttlMs,
      deadlineMs: Infinity,
      failsIfHeld,
      onLost: (error) => (this.lost = error),
    });
    this.keeper.acquire((outcome) => (this.outcome = outcome));
  }

  acquire(): void {
    this.#run(() => this.outcome !== null);
    assert.equal(this.outcome?.ok, true);
  }

  release(): void {
    this.keeper.release(this.#cluster.process.clock.monotonicMs() + 5_000, () => (this.isReleased = true));
    this.#run(() => this.isReleased);
  }

  #run(done: () => boolean): void {
    const { scheduler } = this.#cluster;
    assert(scheduler.runUntil(done, scheduler.nowMs + 60_000), 'the call completed');
  }
}

test(`a waiter for a long-held lock does not poll with writes, and gets the lock when it is released`, () => {
  const cluster = new FakeCluster(1, 3, { changeLogBytesMax: 1_000 });
  const holder = new Contender(cluster);
  holder.acquire();
  const script = new Script(cluster, cluster.connected());
  for (let i = 0; i < 20; i++) script.append(`other-${i}`, 'x'.repeat(100));
  script.settle();
  const before = cluster.applied;
  const next = new Contender(cluster, 60_000);
  cluster.scheduler.runFor(5_000);
  assert(cluster.applied - before < 10, `${cluster.applied - before} commands in 5 s`);
  assert.equal(next.outcome, null);
  holder.release();
  next.acquire();
});

test('releasing a lock wakes only one waiter', () => {
  const cluster = new FakeCluster(6, 1);
  const holder = new Contender(cluster);
  holder.acquire();
  const waiting = Array.from({ length: 50 }, () => new Contender(cluster));
  cluster.scheduler.runFor(1_000);
  const before = cluster.applied;
  holder.release();
  cluster.scheduler.runFor(1_000);
  assert.equal(waiting.filter(({ outcome }) => outcome !== null).length, 1);
  assert(cluster.applied - before < 10, `${cluster.applied - before} commands`);
});

test('a waiter whose lease expires in an outage keeps waiting with a new lease', () => {
  const cluster = new FakeCluster(2);
  const holder = new Contender(cluster);
  holder.acquire();
  const next = new Contender(cluster, 1_000);
  cluster.scheduler.runFor(500);
  for (const server of cluster.servers) server.crash();
  cluster.scheduler.runFor(5_000);
  for (const server of cluster.servers) server.isUp = true;
  assert.equal(next.outcome, null);
  holder.release();
  next.acquire();
});

test('a holder that was paused beyond its TTL gets LOCK_LOST by the time it releases the lock', () => {
  for (const [pauseMs, code] of [
    [500, undefined],
    [2_000, 'LOCK_LOST'],
  ] as const) {
    const cluster = new FakeCluster(3);
    const holder = new Contender(cluster, 1_000);
    holder.acquire();
    cluster.process.pause(pauseMs);
    // Stop just before the pause ends, so that no timer has fired.
    cluster.scheduler.runFor(pauseMs - 1);
    holder.release();
    assert.equal(holder.lost?.code, code);
  }
});

test('a lock is no longer held when its machine resumes from a long suspension', () => {
  const cluster = new FakeCluster(4);
  const { clock, sleep } = sleepyClock(cluster);
  const holder = new Contender(cluster, 10_000, clock);
  holder.acquire();
  sleep(60_000);
  cluster.scheduler.runFor(59_999);
  assert.equal(holder.keeper.isHeld, false);
  cluster.scheduler.runFor(5_000);
  assert.equal(holder.lost?.code, 'LOCK_LOST');
});

test('a client acquires the lock even if the reply arrives when its lease may have expired', () => {
  const cluster = new FakeCluster(5);
  const { scheduler } = cluster;
  const { clock, sleep } = sleepyClock(cluster);
  const ttlMs = 1_000;
  const next = new Contender(cluster, ttlMs, clock);
  // Run until the session is open and the lease is granted.
  scheduler.runUntil(() => cluster.applied === 2, ttlMs);
  cluster.leaderId = null;
  scheduler.runFor(0.5 * ttlMs);
  // The machine resumes just after the key was created and the lease renewed, so both replies are read before
  // any timer fires.
  sleep(0.5 * ttlMs);
  scheduler.runFor(0.4 * ttlMs);
  cluster.leaderId = 0;
  next.acquire();
  assert.equal(next.keeper.isHeld, true);
});

test('an attempt that does not wait is not refused because of its own key from a lost lease', () => {
  const cluster = new FakeCluster(7);
  const core = cluster.connected();
  const write = core.write.bind(core);
  let sets = 0;
  // Drop the reply to the first write of the key, and all keep-alives until then. The client gives up the lease
  // while the cluster still has it.
  core.write = (request, done) => {
    const op = request.ops.at(-1)?.op;
    const isDropped = op === 'set' ? ++sets === 1 : op === 'lease-keep-alive' && sets === 1;
    return write(request, isDropped ? () => undefined : done);
  };
  new Contender(cluster, 1_000, cluster.process.clock, core, true).acquire();
  assert.equal(sets, 2);
});

test('a holder whose lease another client revoked gets LOCK_LOST by the time it releases the lock', () => {
  const cluster = new FakeCluster(8);
  const holder = new Contender(cluster);
  holder.acquire();
  const ops = [{ op: 'lease-revoke', lease: cluster.machine.listings.lastIds.lease }] as const;
  cluster.connected().write({ ops, atomic: false, fence: null, deadlineMs: Infinity }, () => undefined);
  new Contender(cluster).acquire();
  holder.release();
  assert.equal(holder.lost?.code, 'LOCK_LOST');
});

test('a lock whose lease expires only while the release is delayed was not lost', () => {
  const cluster = new FakeCluster(9);
  const holder = new Contender(cluster, 1_000);
  holder.acquire();
  cluster.leaderId = null;
  cluster.scheduler.schedule(2_000, () => (cluster.leaderId = 0));
  holder.release();
  assert.equal(holder.lost, null);
});
