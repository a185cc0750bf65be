import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../../common/errors.ts';
import { unguarded } from '../../../common/guard.ts';
import { StateBackup } from '../../../state/backup/backup.ts';
import { WatchHub } from '../watch/hub.ts';
import type { ProbedReplica } from './lag-probe.ts';
import type { CacheOwner, Tracker, TrackingOptions } from './tracker.ts';
import { TrackingTable } from './tracking-table.ts';
import { Tracking } from './tracking.ts';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { heldAt } from '#test/support/state/backup/backup.js';
import { run } from '#test/support/state/kv.js';
import { Redis } from '#test/support/state/redis/redis.js';

/** A state machine, on which three keys are a large deletion, with one tracking client. */
function tracked(mode: TrackingOptions['mode']) {
  const redis = new Redis({ eagerKeysMax: 2 });
  const { machine } = redis.opened;
  const clock = new ManualClock();
  const barriers: Parameters<ProbedReplica['readBarrier']>[1][] = [];
  const replica: ProbedReplica = {
    leaderContact: { electionTimeoutMs: 500 },
    readBarrier: (_deadlineMs, done) => void barriers.push(done),
  };
  const tracking = new Tracking(new WatchHub(machine, clock), replica, clock, () => 'tag');
  const received: unknown[] = [];
  const principal = { peer: {}, guard: unguarded, can: () => true };
  const owner = {
    principal,
    isBehind: false,
    invalidate: (names: unknown) => received.push(names),
    kill: () => received.push('closed'),
  };
  const options = { mode, prefixes: mode === 'bcast' ? [''] : [], isNoLoop: true, redirect: null };
  const tracker = tracking.start(owner as unknown as CacheOwner, options, null) as Tracker;
  const call = (...args: string[]): void => {
    const request = tracking.submitting(tracker, true);
    redis.send({ commands: [args], tag: request.tag });
    tracking.answered(request);
  };
  const take = (): unknown[] => (tracker.deliver(), received.splice(0).flat());
  return { redis, machine, tracking, tracker, owner, call, take, clock, barriers };
}

test('a large deletion invalidates all keys once, unless it has no Redis keys', () => {
  const { redis, take } = tracked('bcast');
  const { client } = redis;
  for (const [prefix, wanted] of [
    ['redis/0/', [null]],
    ['other/', []],
  ] as const) {
    const { lease = 0 } = client.do(redis.nowMs, { op: 'lease-grant', ttlMs: 60_000 });
    for (const name of 'abc')
      client.do(redis.nowMs, {
        op: 'set',
        when: 'always',
        key: prefix + name,
        value: Buffer.from('1'),
        flags: 0,
        ttlMs: 0,
        lease,
      });
    take();
    client.do(redis.nowMs, { op: 'lease-revoke', lease });
    assert.deepEqual(take(), wanted);
    redis.settle();
    assert.deepEqual(take(), []);
  }
  client.do(redis.nowMs, { op: 'flush', delayMs: 0 });
  assert.deepEqual(take(), [null]);
});

test('FLUSHALL clears each cache once, and not once for each database', (t) => {
  const { redis, tracking, call, take } = tracked('default');
  redis.call('set', 'k', 'v');
  call('get', 'k');
  const { mock } = t.mock.method(tracking, 'clear');
  redis.call('flushall');
  assert.deepEqual([mock.callCount(), take(), tracking.totals.keys], [1, [null], 0]);
});

test('every expired key is invalidated, even if a client with NOLOOP removes it', () => {
  const { redis, call, take } = tracked('default');
  for (const key of 'abcd') redis.call('set', key, 1, 'px', 10);
  call('mget', 'a', 'b', 'c', 'd');
  redis.nowMs += 20;
  call('persist', 'a');
  redis.settle();
  assert.deepEqual(take(), ['a', 'b', 'c', 'd']);
});

test('a restore invalidates a key that was read as absent', () => {
  const { machine, call, take } = tracked('default');
  const source = new Redis();
  source.call('set', 'k', 1);
  call('get', 'k');
  const [backup, block] = ['ab'.repeat(16), new StateBackup(heldAt(source.opened, 1)).next(1_024)!];
  run(machine, { command: 'restore-begin', backup, attempt: 1, version: 100, logTimeMs: 1 }, 1);
  run(machine, { command: 'restore-block', backup, number: 0, block }, 1);
  assert.deepEqual(take(), ['k']);
});

test('a snapshot invalidates all keys, and again after each reply that it may contain', () => {
  const { machine, tracking, tracker, take } = tracked('default');
  const request = tracking.submitting(tracker, true);
  machine.save();
  machine.load();
  assert.deepEqual(take(), [null]);
  tracking.answered(request);
  assert.deepEqual(take(), [null]);
});

test('the backlog of a client that does not read becomes one invalidation', () => {
  const { tracking, owner, take } = tracked('bcast');
  owner.isBehind = true;
  for (let at = 0; at < 1_000; at++) tracking.changed(`redis/0/${'k'.repeat(8_000)}${at}`, false);
  assert.deepEqual(take(), []);
  owner.isBehind = false;
  assert.deepEqual(take(), [null]);
  tracking.changed('redis/0/k', false);
  assert.deepEqual(take(), ['k']);
});

test('a failed read barrier closes tracking connections, and there are no barriers without them', () => {
  const { tracking, tracker, take, clock, barriers } = tracked('bcast');
  const probe = (ok: boolean): unknown[] => {
    clock.advance(1_000);
    barriers.shift()?.(ok ? { ok, stampMs: 0 } : { ok, error: new KvraftError('TIMEOUT', 'behind') });
    return take();
  };
  assert.deepEqual([true, true, false].map(probe), [[], [], ['closed']]);
  clock.advance(1_000);
  tracking.stop(tracker);
  probe(true);
  clock.advance(1_000);
  assert.equal(barriers.length, 0);
});

test('the loss of the leader clears all caches without visiting their keys', (t) => {
  const { redis, tracking, tracker, call, take } = tracked('default');
  call('mget', 'a', 'b');
  const other = tracking.start(tracker.owner, tracker.options, null) as Tracker;
  redis.send({ commands: [['get', 'c']], tag: tracking.submitting(other, true).tag });
  const { mock } = t.mock.method(TrackingTable.prototype, 'take');
  tracking.leaderless(0);
  assert.deepEqual(
    [take(), tracking.totals.keys, tracking.totals.items, mock.callCount()],
    [[null], 0, 0, 0],
  );
});
