import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Client, set } from '#test/support/state/kv.js';
import { FakeCluster } from '#test/support/client/fake-cluster.js';
import { RELEASE } from '../common/releases.ts';
import { RangeReader } from './range-reader.ts';
import { untraced } from './spans.ts';

/** Advances the cluster's virtual time until `read` has finished. */
async function whileRunning(cluster: FakeCluster, read: () => Promise<void>): Promise<void> {
  let isOver = false;
  const reading = read().finally(() => (isOver = true));
  while (!isOver) {
    cluster.scheduler.runFor(10);
    await setImmediate();
  }
  await reading;
}

test('a range continues past empty pages', async () => {
  const cluster = new FakeCluster(1);
  const core = cluster.connected();
  const writer = new Client(cluster.machine, cluster.nowMs + 1);
  const stampMs = cluster.nowMs + 1;
  const value = 'x'.repeat(1024 * 1024);
  for (let i = 0; i < 9; i++) writer.do(stampMs, set(`k${i}`, value));
  writer.batch(stampMs, [{ op: 'flush' }, set('y', ''), set('z', '')]);
  for (const reverse of [false, true]) {
    const query = {
      start: 'k',
      end: reverse ? 'z' : null,
      reverse,
      limit: 2,
      stale: false,
      keysOnly: false,
    } as const;
    const parts = { core, clock: cluster.process.clock, traced: untraced };
    const range = new RangeReader(parts, { ...query, timeoutMs: 1_000, signal: undefined }, (entry) => entry);
    const keys: string[] = [];
    await whileRunning(cluster, async () => {
      for await (const { key } of range) keys.push(key);
    });
    assert.deepEqual(keys, reverse ? ['y'] : ['y', 'z']);
  }
});

test('a range at a past version resumes on another server when its server crashes', async () => {
  const cluster = new FakeCluster(2);
  const core = cluster.connected();
  const writer = new Client(cluster.machine, cluster.nowMs + 1);
  const stampMs = cluster.nowMs + 1;
  const value = 'x'.repeat(600 * 1024);
  const keys = Array.from({ length: 8 }, (_, i) => `k${i}`);
  for (const key of keys) writer.do(stampMs, set(key, value));
  const { version } = cluster.machine;
  for (const key of keys) writer.do(stampMs, set(key, 'new'));
  for (const reverse of [false, true]) {
    const query = { start: 'k', end: null, reverse, limit: Infinity, stale: false, keysOnly: false };
    const parts = { core, clock: cluster.process.clock, traced: untraced };
    const options = { ...query, past: { version }, timeoutMs: 60_000, signal: undefined };
    const range = new RangeReader(parts, options, (entry) => entry);
    const read: string[] = [];
    await whileRunning(cluster, async () => {
      for await (const entry of range) {
        assert.equal(entry.value.length, value.length);
        read.push(entry.key);
        if (read.length === 3) cluster.servers.find(({ pipes }) => pipes.size > 0)?.crash();
      }
    });
    assert.deepEqual(read, reverse ? keys.toReversed() : keys);
    for (const server of cluster.servers) server.isUp = true;
  }
});

test('the TTLs of a range at a past version count from its first page, however often it resumes', async () => {
  const cluster = new FakeCluster(2);
  cluster.machine.upgrade(RELEASE, 0);
  const core = cluster.connected();
  const writer = new Client(cluster.machine, cluster.nowMs + 1);
  const stampMs = cluster.nowMs + 1;
  const value = 'x'.repeat(600 * 1024);
  for (let i = 10; i < 30; i++) writer.do(stampMs, { ...set(`k${i}`, value), ttlMs: 1_000_000 });
  writer.do(stampMs, { ...set('passed', ''), ttlMs: 2_000 });
  writer.do(stampMs, set('permanent', ''));
  const { version } = cluster.machine;
  const query = { start: 'k', end: null, reverse: false, limit: Infinity, stale: false, keysOnly: false };
  const parts = { core, clock: cluster.process.clock, traced: untraced };
  const options = { ...query, past: { version }, timeoutMs: 60_000, signal: undefined };
  const ttls: number[] = [];
  await whileRunning(cluster, async () => {
    for await (const { ttlMs } of new RangeReader(parts, options, (entry) => entry)) {
      if (ttls.push(ttlMs) % 8 !== 2) continue;
      cluster.scheduler.runFor(5_000);
      for (const server of cluster.servers) server.isUp = true;
      cluster.servers.find(({ pipes }) => pipes.size > 0)?.crash();
    }
  });
  assert.deepEqual(ttls.splice(20), [1, 0]);
  // The reader gets a page up to one step of the scheduler after it has arrived.
  for (const ttlMs of ttls) assert.ok(Math.abs(ttlMs - ttls[0]!) <= 10, ttls.join());
});
