import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runSeeds } from '#test/support/verification/sim/run-seeds.js';
import { runPrimaryBackupWorld } from './world.ts';
import { byTier } from '#test/support/full.js';

/** Set `KVRAFT_SEEDS` to run more simulations. */
const SEEDS = Number(process.env['KVRAFT_SEEDS'] ?? byTier(12, 25, 2_000));
const SEEDS_RUN_TWICE = 2;

test(`${SEEDS} primary-backup simulations with random faults pass all checks`, () => {
  runSeeds(SEEDS, (seed) => runPrimaryBackupWorld(seed));
});

test('seeds that once failed pass', () => {
  for (const seed of [142]) assert.equal(runPrimaryBackupWorld(seed).failure, null, `seed ${seed}`);
});

test('the same seed gives the same run, event for event', () => {
  for (let seed = 1; seed <= SEEDS_RUN_TWICE; seed++) {
    const [first, second] = [runPrimaryBackupWorld(seed), runPrimaryBackupWorld(seed)];
    assert.equal(first.digest, second.digest);
    assert.deepEqual(first.operations, second.operations);
  }
});
