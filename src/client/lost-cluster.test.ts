import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseReply } from '../api/rpc/rpc-replies.ts';
import type { ClientCore } from './core.ts';
import { FakeCluster } from '#test/support/client/fake-cluster.js';
import { Script, ScriptedCall } from '#test/support/client/script.js';

const OTHER = 'f'.repeat(32);

const watch = (core: ClientCore): ScriptedCall => {
  const request = { type: 'watch', prefix: '', from: 2 } as const;
  const options = { request, parse: parseReply.watch, deadlineMs: Infinity, waits: true, only: null };
  return new ScriptedCall().start((call) => core.call(options, (outcome) => call.answered(outcome)));
};

test('pending and later calls fail with WRONG_CLUSTER after the cluster is replaced', () => {
  const cluster = new FakeCluster(1);
  const core = cluster.connected();
  const script = new Script(cluster, core);
  script.append('k', 'a');
  script.settle();
  const watching = watch(core);
  for (const server of cluster.servers) server.isIsolated = true;
  const sent = script.append('k', 'b');
  cluster.scheduler.runFor(100);
  for (const server of cluster.servers) server.restore(OTHER);
  const read = script.get('k');
  script.settle();
  const late = script.append('k', 'c');
  script.settle();
  for (const [call, outcome] of [
    [watching, 'not-applied'],
    [sent, 'unknown'],
    [read, 'not-applied'],
    [late, 'not-applied'],
  ] as const) {
    assert.deepEqual([call.error?.code, call.error?.outcome], ['WRONG_CLUSTER', outcome]);
    assert.equal(call.error?.retryable, false);
  }
  assert(cluster.nowMs < 2_000, `failed after ${cluster.nowMs} ms`);
});

test('a client recovers when its original cluster returns', () => {
  const cluster = new FakeCluster(2);
  const core = cluster.connected();
  const script = new Script(cluster, core);
  for (const server of cluster.servers) server.restore(OTHER);
  script.get('k');
  script.settle();
  for (const server of cluster.servers) server.restore(cluster.clusterId);
  cluster.scheduler.runFor(15_000);
  const call = script.append('k', 'a');
  script.settle();
  assert.equal(call.error, null);
});

test('a cluster counts as replaced once a majority belongs to another cluster and the rest is down', () => {
  for (const replaced of [1, 2]) {
    const cluster = new FakeCluster(3);
    const core = cluster.connected();
    const script = new Script(cluster, core);
    const watching = watch(core);
    for (const server of cluster.servers) {
      if (server.id < replaced) server.restore(OTHER);
      else server.crash();
    }
    cluster.scheduler.runFor(5_000);
    assert.equal(watching.error?.code, replaced === 1 ? undefined : 'WRONG_CLUSTER');
    if (replaced === 2) continue;
    // The majority returns, so this was only an outage.
    cluster.leaderId = 1;
    for (const server of cluster.servers.slice(1)) server.isUp = true;
    const call = script.append('k', 'a');
    script.settle();
    assert.equal(call.error, null);
  }
});

test('a client follows servers that move one after another, unless learnServers is false', () => {
  for (const learnServers of [true, false]) {
    const cluster = new FakeCluster(4);
    const core = cluster.connected({ learnServers });
    const script = new Script(cluster, core);
    for (const server of cluster.servers) {
      server.move();
      // Drop all connections, as if the other servers had restarted to load the new address.
      for (const { pipes } of cluster.servers) for (const pipe of pipes) pipe.break();
      cluster.scheduler.runFor(5_000);
    }
    const call = script.append('k', 'a', 5_000);
    script.settle();
    assert.equal(call.error?.code ?? null, learnServers ? null : 'TIMEOUT');
  }
});

test('a client that stays connected to one server learns the new addresses of the others', () => {
  const cluster = new FakeCluster(4);
  const core = cluster.connected();
  const script = new Script(cluster, core);
  const [leader, ...others] = cluster.servers.toSorted((a, b) => b.pipes.size - a.pipes.size);
  for (const server of others) {
    server.move();
    leader?.announceAddresses();
    cluster.scheduler.runFor(1_000);
  }
  assert.equal(leader?.pipes.size, 1, 'the client has not reconnected');
  leader.crash();
  cluster.leaderId = others[0]?.id ?? null;
  const call = script.append('k', 'a', 5_000);
  script.settle();
  assert.equal(call.error, null);
});
