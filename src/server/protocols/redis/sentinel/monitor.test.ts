import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import type { PortMode, RedisCluster } from '../cluster-view.ts';
import { SentinelMonitor } from './monitor.ts';

const IDS = [0, 1, 2];

/** The monitor of server 0, which follows server 1. */
function monitored(mode: PortMode) {
  const clock = new ManualClock();
  const state = { indexes: [0, 0, 0], delaysMs: [0, 0, 0], probes: 0, hasSubscribers: false };
  const cluster: Partial<RedisCluster> = {
    mode,
    own: () => ({ id: 0, host: 'kv', port: 0 }),
    servers: () => IDS.map((id) => ({ id, data: { host: 'kv', port: id }, sentinel: null })),
    leader: () => 1,
    progress: () => ({ term: 1, appliedIndex: state.indexes[0]! }),
    probe(id, done) {
      state.probes++;
      clock.setTimer(state.delaysMs[id]!, () => done({ hasLeader: true, appliedIndex: state.indexes[id]! }));
    },
  };
  const subscriptions = { hasSubscribers: () => state.hasSubscribers, publishLocally: () => undefined };
  const monitor = new SentinelMonitor(cluster as RedisCluster, clock, subscriptions as never);
  const pass = (seconds: number): void => {
    for (let second = 0; second < seconds; second++) {
      monitor.tick();
      clock.advance(1_000);
    }
  };
  return { clock, state, monitor, pass, down: () => IDS.filter((id) => monitor.healthOf(id).isDown) };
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
