import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from '../../../base/clock.ts';
import { unguarded } from '../../../common/guard.ts';
import { MemoryAccount } from '../../../common/memory-account.ts';
import { CHANNEL } from '../../../state/redis/pubsub.ts';
import type { Principal } from '../access/principal.ts';
import type { WatchHub } from '../watch/hub.ts';
import { SubscriptionMemory } from './subscription-memory.ts';
import { Subscriptions, type Subscriber } from './subscriptions.ts';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';

const memory = (): SubscriptionMemory =>
  new SubscriptionMemory(new MemoryAccount(), { requestBytesMax: () => Infinity, othersBytes: () => 0 });

test('a snapshot closes a subscriber whose confirmation is still queued, after the earlier messages', () => {
  const deferred: (() => void)[] = [];
  const clock = {
    monotonicMs: () => 0,
    defer: (callback: () => void) => void deferred.push(callback),
    setTimer: () => ({ cancel: () => undefined }),
  } as unknown as Clock;
  const pubsub = { onLoad: (): void => undefined };
  const hub = { machine: { pubsub }, setHasSubscribers: () => undefined } as unknown as WatchHub;
  const subscriptions = new Subscriptions(
    hub,
    memory(),
    clock,
    { timeoutClockMs: (nowMs) => nowMs },
    (_isComplete, _counts, done) => done(true),
  );
  const events: string[] = [];
  const subscriber: Subscriber = {
    principal: { guard: unguarded, isAuthenticated: true, can: () => true } as unknown as Principal,
    deliver: ({ payload }) => void events.push(payload),
    flush: () => undefined,
    kill: () => void events.push('closed'),
  };

  subscriptions.add(subscriber, [`${CHANNEL}news`], () => events.push('subscribed'));
  subscriptions.publishLocally({ kind: CHANNEL, channel: 'news', payload: 'before', key: null });
  pubsub.onLoad();
  for (const callback of deferred) callback();
  assert.deepEqual(events, ['subscribed', 'before', 'closed']);
});

/** One update is in flight until `commit`, on a server that has stalled for 100 ms. */
function updating(events: string) {
  const clock = new ManualClock();
  const hub = { machine: { pubsub: { events } }, setHasSubscribers: () => undefined } as unknown as WatchHub;
  const updates: ((result: boolean) => void)[] = [];
  const stalls = { timeoutClockMs: (nowMs: number) => Math.max(0, nowMs - 100) };
  const subscriptions = new Subscriptions(
    hub,
    memory(),
    clock,
    stalls,
    (_isComplete, _counts, done) => void updates.push(done),
  );
  const subscriber = {} as Subscriber;
  const change = (action: 'add' | 'remove', name: string): unknown =>
    subscriptions[action](subscriber, [CHANNEL + name], () => undefined);
  change('add', 'a');
  return { clock, subscriptions, change, commit: () => updates.shift()?.(true) };
}

test('only PUBLISH waits for a subscriber that leaves', () => {
  for (const events of ['', 'E$']) {
    const { subscriptions, change } = updating(events);
    const held = (): boolean[] =>
      ['publish', 'evalsha', 'set'].map((name) =>
        subscriptions.wouldOvertake({ database: 0, resp: 2, commands: [[name]] }),
      );
    change('remove', 'a');
    assert.deepEqual(held(), [true, false, false]);
    change('add', 'b');
    assert.deepEqual(held(), [true, true, events !== '']);
  }
});

test('a held write fails at its deadline, which a stall postpones, and is then never submitted', () => {
  const { clock, subscriptions, change, commit } = updating('');
  const outcomes: string[] = [];
  change('add', 'b');
  for (const deadlineMs of [1_000, 2_000])
    subscriptions.holdWrite(deadlineMs, (error) => outcomes.push(error?.outcome ?? 'submitted'));
  clock.advance(1_000);
  assert.equal(outcomes.length, 0);
  clock.advance(100);
  commit();
  assert.deepEqual(outcomes, ['not-applied', 'submitted']);
});
