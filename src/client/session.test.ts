import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { Op } from '../api/rpc/rpc-requests.ts';
import type { KvraftError } from '../common/errors.ts';
import { RELEASE } from '../common/releases.ts';
import { FakeCluster } from '#test/support/client/fake-cluster.js';
import type { ClientCore } from './core.ts';
import { Link } from './link.ts';

const VALUE_BYTES = 300_000;
const SPARED_MS = 2_000;

/** A cluster that has space for two replies with a value of `VALUE_BYTES`. */
function smallCluster(): FakeCluster {
  const cluster = new FakeCluster(1, 3, { replyPoolBytes: [1e6, 1e6, 600_000], replySparedMs: SPARED_MS });
  cluster.machine.upgrade(RELEASE, 0);
  return cluster;
}

const valueOf = (text: string): Buffer => Buffer.alloc(VALUE_BYTES, text);

interface Swap {
  /** The first character of the old value, or the error. */
  outcome?: string | KvraftError;
}

function swap(core: ClientCore, text: string): Swap {
  const call: Swap = {};
  const ops: Op[] = [{ op: 'getset', key: 'k', value: valueOf(text) }];
  core.write({ ops, atomic: false, fence: null, deadlineMs: Infinity }, (outcome) => {
    call.outcome = outcome.ok
      ? Buffer.from(outcome.value[0]?.value ?? []).toString('latin1', 0, 1)
      : outcome.error;
  });
  return call;
}

function settle(cluster: FakeCluster, ...calls: Swap[]): Swap['outcome'][] {
  const isSettled = (): boolean => calls.every(({ outcome }) => outcome !== undefined);
  assert.ok(cluster.scheduler.runUntil(isSettled, cluster.nowMs + 60_000), 'the calls complete');
  return calls.map(({ outcome }) => outcome);
}

/** Makes clients acknowledge a reply only with their next write, which the protocol allows. */
function withoutAcknowledgments(context: TestContext): void {
  // oxlint-disable-next-line typescript/unbound-method
  const { send } = Link.prototype;
  context.mock.method(
    Link.prototype,
    'send',
    function (this: Link, ...[request, ...rest]: Parameters<Link['send']>) {
      return send.call(
        this,
        request.type === 'keep-alive' ? { type: 'keep-alive', session: request.session } : request,
        ...rest,
      );
    },
  );
}

/** Lets a client for each letter swap it in at the same time, and checks that each gets the value of another. */
function swapAll(cluster: FakeCluster, letters: string): void {
  settle(cluster, swap(cluster.connected(), '-'));
  const cores = Array.from(letters, () => cluster.connected());
  const olds = settle(cluster, ...cores.map((core, at) => swap(core, letters.charAt(at))));
  const last = String.fromCharCode(cluster.machine.get('k')!.value[0]!);
  assert.deepEqual(new Set([...olds, last]), new Set(`-${letters}`));
}

test('an idle client acknowledges a large reply, so that other clients need not wait for an eviction', () => {
  const cluster = smallCluster();
  swapAll(cluster, 'abcdefgh');
  assert.ok(cluster.nowMs < SPARED_MS, `${cluster.nowMs} ms`);
  assert.ok(cluster.scheduler.runUntil(() => cluster.machine.recordedReplyBytes < 1_000, SPARED_MS));
});

test('a small reply costs no acknowledgment of its own', () => {
  const cluster = smallCluster();
  settle(cluster, swap(cluster.connected(), 'a'));
  const { applied } = cluster;
  cluster.scheduler.runFor(10_000);
  assert.equal(cluster.applied, applied);
});

test('clients that never acknowledge only delay the others, which wait outside the log', (context) => {
  withoutAcknowledgments(context);
  const cluster = smallCluster();
  swapAll(cluster, 'abcdef');
  assert.ok(cluster.nowMs > 2 * SPARED_MS && cluster.nowMs < 3 * SPARED_MS, `${cluster.nowMs} ms`);
  assert.ok(cluster.applied < 35, `${cluster.applied} commands`);
});

test('a client that pipelines large replies waits only for itself', (context) => {
  withoutAcknowledgments(context);
  const cluster = smallCluster();
  const core = cluster.connected();
  const olds = settle(cluster, ...Array.from('abcdefgh', (letter) => swap(core, letter)));
  assert.equal(new Set(olds).size, 8);
  assert.ok(cluster.nowMs < SPARED_MS, `${cluster.nowMs} ms`);
});

for (const [awayMs, expected] of [
  [SPARED_MS / 2, 'gets its original result'],
  [2 * SPARED_MS, 'learns that its write may have been executed'],
] as const)
  test(`a client that misses its reply and returns after ${awayMs} ms ${expected}`, (context) => {
    withoutAcknowledgments(context);
    const cluster = smallCluster();
    const [own, other] = [0, 1].map((id) => ({ servers: [cluster.addresses[id]!], learnServers: false }));
    const core = cluster.connected(own);
    settle(cluster, swap(core, 'a'));
    const { version } = cluster.machine;
    const missed = swap(core, 'b');
    cluster.scheduler.runUntil(() => cluster.machine.version > version, Infinity);
    cluster.server(0).crash();
    const others = Array.from('cd', (letter) => swap(cluster.connected(other), letter));
    cluster.scheduler.runFor(awayMs);
    cluster.server(0).isUp = true;
    const [outcome] = settle(cluster, missed, ...others);
    if (awayMs < SPARED_MS) assert.equal(outcome, 'a');
    else
      assert.deepEqual(typeof outcome === 'object' && [outcome.code, outcome.outcome], [
        'SESSION_EXPIRED',
        'unknown',
      ]);
    assert.equal(cluster.machine.version, version + 3);
  });
