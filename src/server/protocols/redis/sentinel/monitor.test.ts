import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import type { PortMode, RedisCluster } from '../cluster-view.ts';
import { CHANNEL, type Message } from '../../../../state/redis/pubsub.ts';
import { messageFor } from './events.ts';
import { SentinelMonitor } from './monitor.ts';

const IDS = [0, 1, 2];

/** The monitor of server 0, which follows server 1. */
function monitored(mode: PortMode) {
  const clock = new ManualClock();
  const state = {
    indexes: [0, 0, 0],
    delaysMs: [0, 0, 0],
    probes: 0,
    hasSubscribers: false,
    leader: 1,
    failed: -1,
  };
  const published: Message[] = [];
  const cluster: Partial<RedisCluster> = {
    mode,
    own: () => ({ id: 0, host: 'kv', port: 0 }),
    servers: () => IDS.map((id) => ({ id, data: { host: 'kv', port: id }, sentinel: null })),
    leader: () => state.leader,
    progress: () => ({ term: 1, appliedIndex: state.indexes[0]! }),
    probe(id, done) {
      state.probes++;
      clock.setTimer(state.delaysMs[id]!, () =>
        done(id === state.failed ? null : { hasLeader: true, appliedIndex: state.indexes[id]! }),
      );
    },
  };
  const subscriptions = {
    get hasFailoverSubscribers() {
      return state.hasSubscribers;
    },
    publishLocally: (message: Message) => published.push(message),
  };
  const monitor = new SentinelMonitor(cluster as RedisCluster, clock, subscriptions as never);
  const pass = (seconds: number): void => {
    for (let second = 0; second < seconds; second++) {
      monitor.tick();
      clock.advance(1_000);
    }
  };
  return {
    clock,
    state,
    published,
    monitor,
    pass,
    down: () => IDS.filter((id) => monitor.healthOf(id).isDown),
  };
}

test('a follower that stops applying is down until it catches up, also to its own Sentinel', () => {
  for (const follower of [0, 2]) {
    const { state, pass, down } = monitored('sentinel');
    for (let index = 1; index <= 9; index++) {
      state.indexes = IDS.map((id) => (id === follower ? index - 1 : index));
      pass(1);
      assert.deepEqual(down(), []);
    }
    pass(3);
    assert.deepEqual(down(), [follower]);
    state.indexes[follower] = 9;
    pass(1);
    assert.deepEqual(down(), []);
  }
});

test('the first request does not wait for a silent server, and does not offer it', () => {
  const { clock, state, monitor, pass, down } = monitored('combined');
  const replies: number[][] = [];
  state.delaysMs[2] = 700;
  monitor.whenProbed(() => replies.push(down()));
  for (const ms of [0, 50]) clock.advance(ms);
  assert.deepEqual(replies, [[2]]);
  pass(1);
  assert.deepEqual(down(), []);
});

test('without a Sentinel port, probing lasts only while there are requests or subscribers', () => {
  const { state, monitor, pass } = monitored('combined');
  const probesAfter = (seconds: number): number => {
    pass(seconds);
    state.probes = 0;
    pass(1);
    return state.probes;
  };
  for (const hasSubscribers of [false, true]) {
    state.hasSubscribers = hasSubscribers;
    monitor.whenProbed(() => undefined);
    assert.deepEqual([probesAfter(50), probesAfter(20)], [2, hasSubscribers ? 2 : 0]);
  }
});

/** Replaces the master, whose probes fail after `failsAfterMs`. Returns after how many tenths of a second each client is notified. */
function notifications(mode: PortMode, failsAfterMs: number): Record<string, number[]> {
  const { clock, state, published, monitor, pass } = monitored(mode);
  state.hasSubscribers = true;
  pass(2);
  const nowMs = clock.monotonicMs();
  const connection = {
    principal: { peer: {} },
    setup: { cluster: { mode } },
    topics: { [CHANNEL]: new Set(['+switch-master']) },
  };
  const clients = {
    other: { ...connection, libraryName: 'go-redis', sinceMs: nowMs },
    ioredis: { ...connection, libraryName: 'ioredis(bullmq)', sinceMs: nowMs },
    unnamed: { ...connection, libraryName: '', sinceMs: nowMs },
    pattern: { ...connection, libraryName: '', sinceMs: nowMs, topics: { [CHANNEL]: new Set<string>() } },
    reconnected: { ...connection, libraryName: 'ioredis', sinceMs: nowMs + 1_000 },
  };
  const tenths: Record<string, number[]> = Object.fromEntries(Object.keys(clients).map((name) => [name, []]));
  Object.assign(state, { leader: 2, failed: 1, delaysMs: [0, failsAfterMs, 0] });
  for (let tenth = 0; tenth < 50; tenth++) {
    monitor.tick();
    clock.advance(0);
    for (const message of published.splice(0))
      for (const [name, client] of Object.entries(clients))
        if (messageFor(client, message)?.channel === '+switch-master') tenths[name]!.push(tenth);
    clock.advance(100);
  }
  return tenths;
}

const notifiedAt = (others: number, ioredis: number): object => ({
  other: [others],
  pattern: [others],
  ioredis: [ioredis],
  unnamed: [ioredis],
  reconnected: [],
});

test('ioredis is not notified of a switch while it may be reconnecting, nor after it has reconnected', () => {
  for (const mode of ['combined', 'sentinel'] as const)
    assert.deepEqual(notifications(mode, 0), notifiedAt(0, 25));
});

test('ioredis is notified as soon as a probe of the former master times out', () => {
  assert.deepEqual(notifications('combined', 800), notifiedAt(8, 8));
  assert.deepEqual(notifications('sentinel', 800), notifiedAt(0, 8));
});
