import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from '../../../base/clock.ts';
import { unguarded } from '../../../common/guard.ts';
import { MemoryAccount } from '../../../common/memory-account.ts';
import { countsCommand } from '../../../state/redis/commands/pubsub.ts';
import { CHANNEL, SUBSCRIPTIONS_TTL_MS } from '../../../state/redis/pubsub.ts';
import type { Principal } from '../access/principal.ts';
import type { WatchHub } from '../watch/hub.ts';
import { SubscriptionMemory } from './subscription-memory.ts';
import { Subscriptions, type Subscriber } from './subscriptions.ts';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { Redis } from '#test/support/state/redis/redis.js';

const memory = (): SubscriptionMemory =>
  new SubscriptionMemory(new MemoryAccount(), {
    requestBytesMax: () => Infinity,
    othersBytes: () => 0,
  });

test('a snapshot closes a subscriber whose confirmation is still queued, after the earlier messages', () => {
  const deferred: (() => void)[] = [];
  const clock = {
    monotonicMs: () => 0,
    defer: (callback: () => void) => void deferred.push(callback),
    setTimer: () => ({ cancel: () => undefined }),
  } as unknown as Clock;
  const pubsub = { onLoad: (): void => undefined, topicsOf: () => [] };
  const hub = { machine: { pubsub }, setHasSubscribers: () => undefined } as unknown as WatchHub;
  const subscriptions = new Subscriptions(
    hub,
    '0',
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
  const hub = {
    machine: { pubsub: { events, topicsOf: () => [] } },
    setHasSubscribers: () => undefined,
  } as unknown as WatchHub;
  const updates: ((result: boolean) => void)[] = [];
  const stalls = { timeoutClockMs: (nowMs: number) => Math.max(0, nowMs - 100) };
  const subscriptions = new Subscriptions(
    hub,
    '0',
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
        subscriptions.wouldOvertake({ database: 0, resp: 2, commands: [[name, 'a']] }),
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

const channels = (count: number): string[] => Array.from({ length: count }, (_, at) => `${CHANNEL}${at}`);

/** Server 0 of a state machine. Its proposals wait in `log` until `apply`. */
function serving(redis = new Redis()) {
  const hub = { machine: redis.opened.machine, setHasSubscribers: () => undefined } as unknown as WatchHub;
  const log: (() => void)[] = [];
  const clock = new ManualClock();
  const stalls = { timeoutClockMs: (nowMs: number) => nowMs };
  const subscriptions = new Subscriptions(hub, '0', memory(), clock, stalls, (isComplete, counts, done) => {
    log.push(() => done(redis.send({ commands: [countsCommand(0, isComplete, counts)] }).status === 'ok'));
  });
  const received: string[] = [];
  const subscriber: Subscriber = {
    principal: { guard: unguarded, isAuthenticated: true, can: () => true } as unknown as Principal,
    deliver: ({ payload }) => void received.push(payload),
    flush: () => undefined,
    kill: () => undefined,
  };
  const change = (action: 'add' | 'remove', topics: string[]): unknown =>
    subscriptions[action](subscriber, topics, () => undefined);
  /** Returns whether the write was held. */
  const publish = (channel: string, payload: string): boolean => {
    const command = ['publish', channel, payload];
    const submit = (): void => void log.push(() => redis.call(...command));
    const isHeld = subscriptions.wouldOvertake({ database: 0, resp: 2, commands: [command] });
    if (isHeld) subscriptions.holdWrite(Infinity, submit);
    else submit();
    return isHeld;
  };
  const apply = (afterEach = (): void => undefined): void => {
    for (let entry = log.shift(); entry !== undefined; entry = log.shift()) {
      entry();
      clock.advance(0);
      afterEach();
    }
  };
  return { redis, subscriptions, received, change, publish, apply };
}

test('PUBLISH waits for all parts of an update, but only if its channel is among them', () => {
  const { received, change, publish, apply } = serving();
  change('add', channels(10_000));
  assert.equal(publish('other', 'unrelated'), false);
  publish('0', 'first');
  change('add', channels(20_000).slice(10_000));
  publish('10000', 'second');
  apply();
  assert.deepEqual(received, ['first', 'second']);
});

test('a server that sends all counts again keeps the live ones, and removes the others in parts', () => {
  const before = serving();
  before.change('add', channels(20_000));
  before.apply();
  const { redis, change, apply } = serving(before.redis);
  const { pubsub } = redis.opened.machine.internals.redis;
  let left = pubsub.topicCount;
  change('add', channels(10_000));
  apply(() => {
    assert.equal(pubsub.subscribers(`${CHANNEL}9999`, redis.nowMs), 1);
    assert.ok(left - pubsub.topicCount < 5_000);
    left = pubsub.topicCount;
  });
  assert.equal(left, 10_000);
});

test('a server continues until the counts of a dead server are gone', () => {
  const { redis, change, apply } = serving();
  redis.send({
    commands: [
      countsCommand(
        1,
        true,
        channels(20_000).map((topic) => [topic, 1]),
      ),
    ],
  });
  redis.nowMs += SUBSCRIPTIONS_TTL_MS;
  change('add', channels(1));
  apply();
  assert.equal(redis.opened.machine.internals.redis.pubsub.topicCount, 1);
});

test('only channels and patterns of Sentinel events count as subscribers of failovers', () => {
  const { subscriptions, change } = serving();
  change('add', ['pjobs.*', 'c+switch-*', 's+sdown']);
  for (const topic of ['p+switch-*', 'c+sdown']) {
    assert.equal(subscriptions.hasFailoverSubscribers, false);
    change('add', [topic]);
    assert.equal(subscriptions.hasFailoverSubscribers, true);
    change('remove', [topic]);
  }
});
