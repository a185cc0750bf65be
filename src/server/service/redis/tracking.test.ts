import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from '../../../base/clock.ts';
import { unguarded } from '../../../base/guard.ts';
import { StateBackup } from '../../../state/backup/backup.ts';
import { WatchHub } from '../watch/hub.ts';
import type { CacheOwner, Tracker, TrackingOptions } from './tracker.ts';
import { Tracking } from './tracking.ts';
import { heldAt } from '#test/support/state/backup/backup.js';
import { run } from '#test/support/state/kv.js';
import { Redis } from '#test/support/state/redis/redis.js';

/** A state machine, on which three keys are a large deletion, with one tracking client. */
function tracked(mode: TrackingOptions['mode']) {
  const redis = new Redis({ eagerKeysMax: 2 });
  const { machine } = redis.opened;
  const clock = { defer: () => undefined } as unknown as Clock;
  const tracking = new Tracking(new WatchHub(machine, clock), clock, () => 'tag');
  const received: unknown[] = [];
  const principal = { peer: {}, guard: unguarded, can: () => true };
  const owner = { principal, isBehind: false, invalidate: (names: unknown) => received.push(names) };
  const options = { mode, prefixes: mode === 'bcast' ? [''] : [], isNoLoop: true, redirect: null };
  const tracker = tracking.start(owner as unknown as CacheOwner, options, null) as Tracker;
  const call = (...args: string[]): void => {
    const request = tracking.submitting(tracker, true);
    redis.send({ commands: [args], tag: request.tag });
    tracking.answered(request);
  };
  const take = (): unknown[] => (tracker.deliver(), received.splice(0).flat());
  return { redis, machine, tracking, tracker, owner, call, take };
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
