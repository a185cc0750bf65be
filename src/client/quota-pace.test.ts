import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AccessScript } from '#test/support/state/access/access-script.js';
import { FakeCluster } from '#test/support/client/fake-cluster.js';
import { Script } from '#test/support/client/script.js';

const KEY = 'a/key';

function pacedCluster(): FakeCluster {
  const cluster = new FakeCluster(1);
  new AccessScript(cluster.machine).change({ action: 'set-quota', prefix: 'a/', requests: 10 });
  return cluster;
}

test('a client over its request quota slows down and applies every write once', () => {
  const cluster = pacedCluster();
  const script = new Script(cluster, cluster.connected());
  const beganMs = cluster.nowMs;
  for (let i = 0; i < 40; i++) {
    script.append(KEY, `${i};`);
    script.settle();
  }
  const tookMs = cluster.nowMs - beganMs;
  assert.ok(tookMs > 2_500 && tookMs < 10_000, `${tookMs} ms`);
  const value = Buffer.from(cluster.machine.get(KEY)?.value ?? []).toString();
  assert.equal(value, Array.from({ length: 40 }, (_, i) => `${i};`).join(''));
});

test('rate-limited calls do not delay calls for other keys', () => {
  const cluster = pacedCluster();
  const core = cluster.connected();
  const flood = new Script(cluster, core);
  for (let round = 0; round < 3; round++) {
    const calls = Array.from({ length: 30 }, () => flood.append(KEY, 'x'));
    const beganMs = cluster.nowMs;
    const other = new Script(cluster, core);
    other.append('b', 'x');
    other.settle();
    assert.ok(cluster.nowMs - beganMs < 200, `${cluster.nowMs - beganMs} ms`);
    assert.ok(round === 0 || calls.some(({ answers }) => answers === 0));
  }
  flood.settle();
  assert.equal(cluster.machine.get(KEY)?.value.length, 90);
});

test('a rate-limited call that times out reports the quota', () => {
  const cluster = pacedCluster();
  const script = new Script(cluster, cluster.connected());
  const calls = Array.from({ length: 40 }, () => {
    const call = script.get(KEY, 50);
    script.settle();
    return call;
  });
  const refused = calls.filter(({ error }) => error !== null);
  assert.ok(refused.length > 0);
  for (const { error } of refused) assert.match(`${error?.code} ${error?.message}`, /quota/i);
});
