import assert from 'node:assert/strict';
import type { RunResult } from '#dist/verification/sim/world.js';

/** The checker may leave one history undecided per this many simulations. More than that could hide bugs. */
const WORLDS_PER_UNDECIDED = 100;

/** `npm run test:full` repeats the simulations from a random seed. */
const FIRST_SEED = Number(process.env['KVRAFT_FIRST_SEED'] ?? 1);

/** Runs the simulations for `seeds` consecutive seeds and asserts that all pass. */
export function runSeeds(seeds: number, run: (seed: number) => RunResult): void {
  let undecided = 0;
  for (let seed = FIRST_SEED; seed < FIRST_SEED + seeds; seed++) {
    const { failure, stack, transcript, operations } = run(seed);
    assert.equal(failure, null, `seed ${seed}: ${failure}\n${transcript.join('\n')}\n${stack}`);
    undecided += operations.undecided;
  }
  assert.ok(undecided <= seeds / WORLDS_PER_UNDECIDED, `${undecided} histories were not decided`);
}
