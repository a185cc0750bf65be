import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LedgerSimulation } from '#test/support/server/library/ledger-simulation.js';
import { byTier } from '#test/support/full.js';

const SEEDS = Number(process.env['KVRAFT_SEEDS'] ?? byTier(10, 30, 1_000));

test(`in ${SEEDS} simulations with faults, replicas agree and every command runs once, as reported to its client`, () => {
  const counts = new Map<string, number>();
  for (let seed = 1; seed <= SEEDS; seed++) {
    const world = new LedgerSimulation(seed);
    try {
      for (const [kind, count] of world.run()) counts.set(kind, (counts.get(kind) ?? 0) + count);
    } catch (error) {
      assert.fail(`seed ${seed}: ${String(error)}\n${world.transcript.tail().join('\n')}`);
    }
  }
  for (const kind of ['ok', 'threw', 'not-applied', 'unknown']) assert.ok((counts.get(kind) ?? 0) > 0, kind);
});

test('replicas can restart with full disks', () => {
  const world = new LedgerSimulation(1);
  world.run();
  for (const machine of world.machines) {
    machine.disk.capacityBytes = machine.disk.usedBytes;
    machine.crash();
    machine.start();
    assert.ok(machine.isUp);
  }
});
