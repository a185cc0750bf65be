import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { RunResult } from '#dist/verification/sim/world.js';
import { runSeeds } from './run-seeds.ts';

/** Asks for three seeds from `first` on, of which `needed` reach the coverage. Returns the seeds that ran. */
function seedsRun(first: number, needed: number, failing?: number): number[] {
  process.env['KVRAFT_FIRST_SEED'] = String(first);
  const seeds: number[] = [];
  const run = (seed: number) => {
    seeds.push(seed);
    const failure = seed === failing ? 'a write was lost' : null;
    return { failure, transcript: [], operations: { undecided: 0 } } as unknown as RunResult;
  };
  runSeeds(3, run, () => assert.ok(seeds.length >= needed, `only ${seeds.length} events`));
  return seeds;
}

test('the fixed seeds must reach the coverage without further seeds', () => {
  assert.deepEqual(seedsRun(1, 1), [1, 2, 3]);
  assert.throws(() => seedsRun(1, 4), /only 3 events/);
});

test('a run from a random seed continues until it reaches the coverage, up to a limit', () => {
  assert.deepEqual(seedsRun(100, 1), [100, 101, 102]);
  assert.deepEqual(seedsRun(100, 5), [100, 101, 102, 103, 104]);
  assert.throws(() => seedsRun(100, 31), /only 30 events/);
});

test('a simulation that fails is never replaced by a further seed', () => {
  for (const failing of [100, 104])
    assert.throws(() => seedsRun(100, 5, failing), new RegExp(`seed ${failing}: a write was lost`));
});
