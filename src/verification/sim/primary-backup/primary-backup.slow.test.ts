import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runSeeds } from '#test/support/verification/sim/run-seeds.js';
import { runPrimaryBackupWorld } from './world.ts';

/** Set `KVRAFT_SEEDS` to run more simulations. */
const SEEDS = Number(process.env['KVRAFT_SEEDS'] ?? (process.env['KVRAFT_TEST_FULL'] === '1' ? 2_000 : 12));
const SEEDS_RUN_TWICE = 2;

test(`${SEEDS} primary-backup simulations with random faults pass all checks`, () => {
  runSeeds(SEEDS, (seed) => runPrimaryBackupWorld(seed));
});

test('the same seed gives the same run, event for event', () => {
  for (let seed = 1; seed <= SEEDS_RUN_TWICE; seed++) {
    const [first, second] = [runPrimaryBackupWorld(seed), runPrimaryBackupWorld(seed)];
    assert.equal(first.digest, second.digest);
    assert.deepEqual(first.operations, second.operations);
  }
});
