import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lastingFaults } from '#test/support/verification/sim/liveness/faults.js';
import { cut } from '#test/support/verification/sim/liveness/injections.js';
import type { LastingFault } from '#test/support/verification/sim/liveness/lasting-fault.js';
import { runLastingFault } from '#test/support/verification/sim/liveness/run.js';
import { largeCase } from '#test/support/full.js';

for (const [engine, name] of [
  ['raft', 'all syncs take 300 ms, and the leader is killed'],
  ['raft', 'the leader is paused for 80% of every 100 ms'],
  ['raft', 'large packets from the leader are lost'],
  ['primary-backup', 'large packets from the leader are lost'],
] as const) {
  test(`${engine} serves when ${name}`, largeCase, () => {
    const fault = lastingFaults.find((each) => each.name === name);
    assert.ok(fault);
    assert.equal(runLastingFault(fault, engine, 1).failure, null);
  });
}

test('an outage is reported, and replays from its seed', () => {
  const fault: LastingFault = {
    name: 'all links are cut',
    inject: (scene) => cut(scene, scene.machines, scene.machines),
    recoveryMs: 1_000,
    latencyMs: 50,
  };
  const { failure, digest } = runLastingFault(fault, 'raft', 1);
  assert.equal(failure, 'expected that writes resume within 1000 ms');
  assert.equal(runLastingFault(fault, 'raft', 1).digest, digest);
});
