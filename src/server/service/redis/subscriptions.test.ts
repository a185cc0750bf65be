import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from '../../../base/clock.ts';
import { unguarded } from '../../../base/guard.ts';
import { CHANNEL } from '../../../state/redis/pubsub.ts';
import type { Principal } from '../access/principal.ts';
import type { WatchHub } from '../watch/hub.ts';
import { Subscriptions, type Subscriber } from './subscriptions.ts';

test('a snapshot closes a subscriber whose confirmation is still queued, after the earlier messages', () => {
  const deferred: (() => void)[] = [];
  const clock = {
    monotonicMs: () => 0,
    defer: (callback: () => void) => void deferred.push(callback),
    setTimer: () => ({ cancel: () => undefined }),
  } as unknown as Clock;
  const pubsub = { onLoad: (): void => undefined };
  const hub = { machine: { pubsub }, reserve: () => null } as unknown as WatchHub;
  const subscriptions = new Subscriptions(hub, clock, (_isComplete, _counts, done) => done(true));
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
