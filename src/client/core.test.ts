import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../common/errors.ts';
import { rpcLimits } from '../api/rpc/rpc-limits.ts';
import { parseReply } from '../api/rpc/rpc-replies.ts';
import type { Op } from '../api/rpc/rpc-requests.ts';
import { CLUSTER_ID, FakeCluster } from '#test/support/client/fake-cluster.js';
import type { ClientCore } from './core.ts';
import type { FakePipe } from '#test/support/client/fake-pipe.js';
import { Script, ScriptedCall } from '#test/support/client/script.js';
import { sleepyClock } from '#test/support/client/sleepy-clock.js';
import { largeCase } from '#test/support/full.js';

/** Runs three appends and a read, and returns the final value. */
function converse(cluster: FakeCluster, core: ClientCore): string {
  const script = new Script(cluster, core);
  const first = script.append('k', 'a');
  script.settle();
  const [second, third] = [script.append('k', 'b'), script.append('k', 'c')];
  script.settle();
  const read = script.get('k');
  script.settle();
  for (const call of [first, second, third]) assert.equal(call.error, null);
  return read.value ?? '';
}

test(
  'cutting the connection at any byte in either direction neither loses nor duplicates a call',
  largeCase,
  () => {
    const sizes = new FakeCluster(1);
    const pipes: FakePipe[] = [];
    sizes.onPipe = (pipe) => pipes.push(pipe);
    const core = sizes.connected();
    assert.equal(converse(sizes, core), 'abc');
    const script = new Script(sizes, core);
    script.close();
    const toServer = Math.max(...pipes.map(({ toServerBytes }) => toServerBytes));
    const toClient = Math.max(...pipes.map(({ toClientBytes }) => toClientBytes));
    assert(toServer > 100 && toClient > 100, `${toServer} and ${toClient} bytes were sent`);
    for (const [direction, bytes] of [
      ['toServerBytesMax', toServer],
      ['toClientBytesMax', toClient],
    ] as const) {
      for (let cut = 0; cut < bytes; cut++) {
        const cluster = new FakeCluster(cut + 1);
        let pipes = 0;
        cluster.onPipe = (pipe) => {
          if (pipes++ === 0) pipe[direction] = cut;
        };
        assert.equal(converse(cluster, cluster.connected()), 'abc', `${direction} ${cut}`);
      }
    }
  },
);

test('calls from one event-loop iteration share a batch and keep their order', () => {
  const cluster = new FakeCluster(2);
  const core = cluster.connected();
  const script = new Script(cluster, core);
  script.append('k', '0');
  script.settle();
  const before = cluster.applied;
  for (let i = 1; i < 10; i++) script.append('k', String(i));
  script.settle();
  assert.equal(cluster.applied - before, 1);
  const read = script.get('k');
  script.settle();
  assert.equal(read.value, '0123456789');
});

/** Sets up a client and a 400-character key `k`, so that only two appends to it fit in one log entry. */
function withLargeValue(seed: number): { cluster: FakeCluster; core: ClientCore; script: Script } {
  const cluster = new FakeCluster(seed, 3, { longValueBytes: 100, rewrittenBytesMax: 1_000 });
  const core = cluster.connected();
  const script = new Script(cluster, core);
  script.append('k', 'x'.repeat(400));
  script.settle();
  return { cluster, core, script };
}

test('appends to a large value that do not fit in one log entry continue in order in the next entries', () => {
  const { script } = withLargeValue(2);
  for (let i = 0; i < 10; i++) script.append('k', String(i));
  script.settle();
  const read = script.get('k');
  script.settle();
  assert.equal(read.value?.slice(400), '0123456789');
});

test('deferred appends to a large value are not overtaken when other calls complete', () => {
  for (let seed = 0; seed < 10; seed++) {
    const { cluster, script } = withLargeValue(seed);
    const letters = 'abcdefghijklmnopqrstuvwxyz'.split('');
    for (const letter of letters.slice(0, 10)) script.append('k', letter);
    cluster.scheduler.runFor(5);
    script.append('other', 'x');
    // Let the first replies arrive.
    cluster.scheduler.runFor(30);
    for (const letter of letters.slice(10)) {
      script.append('k', letter);
      cluster.scheduler.runFor(1);
    }
    script.settle();
    const read = script.get('k');
    script.settle();
    assert.equal(read.value?.slice(400), letters.join(''), `seed ${seed}`);
  }
});

test('a lease keep-alive overtakes deferred appends to large values', () => {
  const { cluster, core, script } = withLargeValue(2);
  const appends = Array.from({ length: 200 }, () => script.append('k', '.'));
  cluster.scheduler.runFor(50);
  let isAnswered = false;
  const ops = [{ op: 'lease-keep-alive', lease: 1 }] as const;
  const deadlineMs = cluster.process.clock.monotonicMs() + 60_000;
  core.write({ ops, atomic: false, fence: null, deadlineMs }, () => (isAnswered = true));
  cluster.scheduler.runFor(50);
  assert.ok(isAnswered);
  assert.equal(appends.at(-1)?.answers, 0);
  script.settle();
});

test('the offline write queue is bounded, and neither aborted calls nor lease operations are held against the limit', () => {
  const cluster = new FakeCluster(2);
  const core = cluster.connected();
  for (const server of cluster.servers) server.crash();
  cluster.scheduler.runFor(10);
  // Only one value of this size fits in the queue.
  const value = Buffer.alloc(256 * 1024 * 1024 - 150);
  const write = (op: Op): ScriptedCall =>
    new ScriptedCall().start((call) =>
      core.write({ ops: [op], atomic: false, fence: null, deadlineMs: Infinity }, (outcome) =>
        call.answered(outcome),
      ),
    );
  const append = (): ScriptedCall => write({ op: 'append', key: 'k', value, when: 'always' });
  write({ op: 'lease-grant', ttlMs: 1_000 });
  append().abort();
  const waiting = append();
  const refused = append();
  const keepAlive = write({ op: 'lease-keep-alive', lease: 1 });
  cluster.scheduler.runFor(10);
  assert.equal(refused.error?.code, 'OVERLOADED');
  assert.deepEqual([waiting.answers, keepAlive.answers], [0, 0]);
});

test('a watch beyond the per-client limit fails with OVERLOADED', () => {
  const cluster = new FakeCluster(2);
  const core = cluster.connected();
  const request = { type: 'watch', prefix: '', from: 1 } as const;
  const options = { request, parse: parseReply.watch, deadlineMs: Infinity, waits: true, only: null };
  const watch = (): ScriptedCall =>
    new ScriptedCall().start((call) => core.call(options, (outcome) => call.answered(outcome)));
  const watches = Array.from({ length: rpcLimits.watchesMax }, watch);
  const oneMore = watch();
  cluster.scheduler.runFor(1_000);
  assert.equal(oneMore.error?.code, 'OVERLOADED');
  assert(watches.every(({ answers }) => answers === 0));
});

test('the client leaves a frozen server, and its pending write is applied once', () => {
  const cluster = new FakeCluster(3);
  const core = cluster.connected();
  const script = new Script(cluster, core);
  script.append('k', 'a');
  script.settle();
  const first = cluster.servers.find(({ pipes }) => pipes.size > 0);
  assert(first !== undefined);
  first.isFrozen = true;
  const startMs = cluster.nowMs;
  const call = script.append('k', 'b');
  script.settle();
  assert.equal(call.error, null);
  assert(cluster.nowMs - startMs < 4_000, `detected after ${cluster.nowMs - startMs} ms`);
  const read = script.get('k');
  script.settle();
  assert.equal(read.value, 'ab');
});

test('the client switches from an isolated server to one that has a leader', () => {
  const cluster = new FakeCluster(4);
  const core = cluster.connected();
  const script = new Script(cluster, core);
  script.append('k', 'a');
  script.settle();
  cluster.server(0).isIsolated = true;
  cluster.leaderId = 1;
  const startMs = cluster.nowMs;
  const [write, read] = [script.append('k', 'b'), script.get('other')];
  script.settle();
  assert.equal(write.error, null);
  assert.equal(read.error, null);
  assert(cluster.nowMs - startMs < 3_000, `left after ${cluster.nowMs - startMs} ms`);
});

test('the first calls move to the leader if the first server is far behind', () => {
  const cluster = new FakeCluster(4);
  cluster.server(1).isBehind = true;
  const script = new Script(cluster, cluster.connected({ servers: cluster.addresses.slice(1, 2) }));
  const startMs = cluster.nowMs;
  const [write, read] = [script.append('k', 'a'), script.get('other')];
  script.settle();
  assert.deepEqual([write.error, read.error], [null, null]);
  assert(cluster.nowMs - startMs < 2_000, `answered after ${cluster.nowMs - startMs} ms`);
  const stored = script.get('k');
  script.settle();
  assert.equal(stored.value, 'a');
});

test('the client finds the leader from the handshake and after a NOT_LEADER error', () => {
  const cluster = new FakeCluster(5);
  cluster.leaderId = 2;
  const core = cluster.connected();
  const script = new Script(cluster, core);
  cluster.scheduler.runFor(500);
  assert.deepEqual(
    cluster.servers.map(({ pipes }) => pipes.size),
    [0, 0, 1],
  );
  cluster.leaderId = 1;
  cluster.server(2).refusal = new KvraftError('NOT_LEADER', 'ask another', { retryable: true });
  const call = script.append('k', 'a');
  script.settle();
  assert.equal(call.error, null);
  cluster.scheduler.runFor(500);
  assert.deepEqual(
    cluster.servers.map(({ pipes }) => pipes.size),
    [0, 1, 0],
  );
});

test('the client discovers other servers unless learnServers is false', () => {
  for (const learnServers of [true, false]) {
    const cluster = new FakeCluster(6);
    const [address] = cluster.addresses;
    assert(address !== undefined);
    const core = cluster.connected({ servers: [address], learnServers });
    const script = new Script(cluster, core);
    cluster.server(0).crash();
    cluster.leaderId = 1;
    const call = script.append('k', 'a', 3_000);
    script.settle();
    assert.equal(call.error?.code ?? null, learnServers ? null : 'TIMEOUT');
    if (!learnServers) assert.equal(call.error?.outcome, 'not-applied');
  }
});

test('during a one-minute outage, the client dials each server less than once a second', () => {
  const cluster = new FakeCluster(7);
  const core = cluster.connected();
  const script = new Script(cluster, core);
  for (const server of cluster.servers) server.crash();
  const call = script.append('k', 'a', 120_000);
  cluster.dials.length = 0;
  cluster.scheduler.runFor(60_000);
  assert(cluster.dials.length > 60 && cluster.dials.length < 180, `${cluster.dials.length} attempts`);
  for (const server of cluster.servers) server.isUp = true;
  script.settle();
  assert.equal(call.error, null);
});

test('the client backs off from a full cluster and finally reports NO_SPACE', () => {
  const cluster = new FakeCluster(8);
  const core = cluster.connected();
  const script = new Script(cluster, core);
  script.append('k', 'a');
  script.settle();
  let asked = 0;
  for (const server of cluster.servers) {
    const error = new KvraftError('NO_SPACE', 'no space left', { retryable: true });
    Object.defineProperty(server, 'refusal', { get: () => (asked++, error) });
  }
  const call = script.append('k', 'b', 20_000);
  script.settle();
  assert.deepEqual([call.error?.code, call.error?.outcome], ['NO_SPACE', 'not-applied']);
  assert(asked > 5 && asked < 40, `asked ${asked} times`);
});

test('an abandoned write has the outcome unknown if it was sent, and not-applied otherwise', () => {
  const cluster = new FakeCluster(9);
  const core = cluster.connected();
  const script = new Script(cluster, core);
  script.append('k', 'a');
  script.settle();
  for (const server of cluster.servers) server.isIsolated = true;
  const sent = script.append('k', 'b', 2_000);
  script.settle();
  assert.deepEqual([sent.error?.code, sent.error?.outcome], ['TIMEOUT', 'unknown']);
  for (const server of cluster.servers) server.crash();
  cluster.scheduler.runFor(10);
  const unsent = script.append('k', 'c', 2_000);
  const aborted = script.append('k', 'd');
  aborted.abort();
  script.settle();
  assert.deepEqual([unsent.error?.code, unsent.error?.outcome], ['TIMEOUT', 'not-applied']);
  assert.deepEqual([aborted.error?.code, aborted.error?.outcome], ['ABORTED', 'not-applied']);
  assert.match(unsent.error?.cause instanceof Error ? unsent.error.cause.message : '', /connection refused/);
});

test('a late copy of an abandoned write is not applied', () => {
  const cluster = new FakeCluster(10);
  const core = cluster.connected();
  const script = new Script(cluster, core);
  script.append('k', 'a');
  script.settle();
  // An isolated server holds the first write. That call times out, and a later one succeeds.
  const holder = cluster.servers.find(({ pipes }) => pipes.size > 0);
  assert(holder !== undefined);
  holder.isIsolated = true;
  cluster.leaderId = (holder.id + 1) % 3;
  const late = script.append('k', 'late', 200);
  script.settle();
  assert.equal(late.error?.outcome, 'unknown');
  holder.crash();
  const next = script.append('k', 'b');
  script.settle();
  assert.equal(next.error, null);
  holder.isIsolated = false;
  cluster.scheduler.runFor(10_000);
  holder.isUp = true;
  const read = script.get('k');
  script.settle();
  assert.equal(read.value, 'ab');
});

test('a session that expired while idle is replaced transparently', () => {
  const cluster = new FakeCluster(11, 3, { sessionTtlMs: 10_000 });
  const core = cluster.connected();
  const script = new Script(cluster, core);
  script.append('k', 'a');
  script.settle();
  for (const server of cluster.servers) server.crash();
  cluster.scheduler.runFor(60_000);
  cluster.machine.apply(cluster.machine.deadlineCommand(), Math.floor(cluster.nowMs));
  for (const server of cluster.servers) server.isUp = true;
  const call = script.append('k', 'b', 30_000);
  script.settle();
  assert.equal(call.error, null);
  const read = script.get('k');
  script.settle();
  assert.equal(read.value, 'ab');
});

test('an idle client keeps its session alive', () => {
  const cluster = new FakeCluster(12, 3, { sessionTtlMs: 10_000 });
  const core = cluster.connected();
  const script = new Script(cluster, core);
  script.append('k', 'a');
  script.settle();
  for (let minute = 0; minute < 10; minute++) {
    cluster.scheduler.runFor(6_000);
    cluster.machine.apply(cluster.machine.deadlineCommand(), Math.floor(cluster.nowMs));
    assert.equal(cluster.machine.sessionCount, 1);
  }
  script.close();
  assert.equal(cluster.machine.sessionCount, 0, 'closing the client ends its session');
});

test('a write whose session expires before the reply has an unknown outcome and is not applied again', () => {
  const cluster = new FakeCluster(13, 3, { sessionTtlMs: 10_000 });
  const { clock, sleep } = sleepyClock(cluster);
  const core = cluster.connected({ clock });
  const script = new Script(cluster, core);
  script.append('k', 'a');
  script.settle();
  // The write is applied, but the client is cut off before the reply and until its session has expired.
  const before = cluster.applied;
  const call = script.append('k', 'b', 120_000);
  cluster.scheduler.runUntil(() => cluster.applied > before, cluster.nowMs + 1_000);
  for (const server of cluster.servers) server.crash();
  sleep(60_000);
  cluster.scheduler.runFor(60_000);
  cluster.machine.apply(cluster.machine.deadlineCommand(), Math.floor(cluster.nowMs));
  for (const server of cluster.servers) server.isUp = true;
  script.settle();
  assert.deepEqual([call.error?.code, call.error?.outcome], ['SESSION_EXPIRED', 'unknown']);
  const next = script.append('k', 'c');
  script.settle();
  assert.equal(next.error, null);
  const read = script.get('k');
  script.settle();
  assert.equal(read.value, 'abc');
});

test('the first write after a long suspension succeeds although the session and the connection are gone', () => {
  const cluster = new FakeCluster(16, 3, { sessionTtlMs: 10_000 });
  const { clock, sleep } = sleepyClock(cluster);
  const script = new Script(cluster, cluster.connected({ clock }));
  script.append('k', 'a');
  script.settle();
  sleep(60_000);
  cluster.scheduler.runFor(59_999);
  cluster.machine.apply(cluster.machine.deadlineCommand(), Math.floor(cluster.nowMs));
  assert.equal(cluster.machine.sessionCount, 0);
  for (const server of cluster.servers) server.isFrozen = server.pipes.size > 0;
  cluster.scheduler.runFor(1);
  const call = script.append('k', 'b', 30_000);
  script.settle();
  assert.equal(call.error, null);
  const read = script.get('k');
  script.settle();
  assert.equal(read.value, 'ab');
});

test('sessions of vanished clients are evicted for new ones, and active clients keep working', () => {
  const cluster = new FakeCluster(15, 3, { sessionsMax: 4, sessionTtlMs: 1_000 });
  const living = new Script(cluster, cluster.connected());
  living.append('k', 'a');
  living.settle();
  for (let round = 0; round < 4; round++) {
    for (let i = 0; i < 4; i++) {
      const left = new Script(cluster, cluster.connected());
      const call = left.append('k', 'x');
      left.settle();
      assert.equal(call.error, null);
      for (const server of cluster.servers) for (const pipe of server.pipes) pipe.break();
    }
    const call = living.append('k', 'b');
    living.settle();
    assert.equal(call.error, null);
  }
  const read = living.get('k');
  living.settle();
  assert.equal(read.value, `a${'xxxxb'.repeat(4)}`);
});

test('closing the client fails each call in flight exactly once', () => {
  const cluster = new FakeCluster(14);
  const core = cluster.connected();
  const script = new Script(cluster, core);
  for (const server of cluster.servers) server.isIsolated = true;
  const [write, read] = [script.append('k', 'a'), script.get('k')];
  cluster.scheduler.runFor(100);
  script.close();
  assert.deepEqual([write.error?.code, read.error?.code], ['CLOSED', 'CLOSED']);
  assert.deepEqual([write.answers, read.answers], [1, 1]);
  cluster.scheduler.runFor(60_000);
  assert.deepEqual([write.answers, read.answers], [1, 1]);
  assert(cluster.servers.every(({ pipes }) => pipes.size === 0));
});

test('a connection failure reports its reason', () => {
  const failure = (change: (cluster: FakeCluster) => void, clusterId = ''): KvraftError | null => {
    const cluster = new FakeCluster(15);
    change(cluster);
    try {
      cluster.connected({ clusterId });
    } catch (error) {
      if (error instanceof KvraftError) return error;
      throw error;
    }
    return null;
  };
  const down = failure((cluster) => cluster.servers.forEach((server) => server.crash()));
  assert.equal(down?.code, 'UNREACHABLE');
  assert.match(down.message, /fake:8000 is unreachable: connection refused/);
  const unfounded = failure((cluster) => (cluster.clusterId = ''));
  assert.equal(unfounded?.code, 'UNREACHABLE');
  assert.match(unfounded.message, /has not been bootstrapped yet/);
  const frozen = failure((cluster) => cluster.servers.forEach((server) => (server.isFrozen = true)));
  assert.match(frozen?.message ?? '', /did not complete the handshake/);
  assert.equal(
    failure(() => undefined, CLUSTER_ID),
    null,
  );
  assert.equal(failure(() => undefined, 'f'.repeat(32))?.code, 'WRONG_CLUSTER');
});
