import assert from 'node:assert/strict';
import type { RunResult } from './world.ts';

/** The checker may give up on one history in so many worlds; on more it could hide what they are run for. */
const WORLDS_PER_UNDECIDED = 100;

/** Runs the worlds of the seeds from 1 on, in which every promise must be kept. */
export function runSeeds(seeds: number, run: (seed: number) => RunResult): void {
  let undecided = 0;
  for (let seed = 1; seed <= seeds; seed++) {
    const { failure, stack, transcript, operations } = run(seed);
    assert.equal(failure, null, `seed ${seed}: ${failure}\n${transcript.join('\n')}\n${stack}`);
    undecided += operations.undecided;
  }
  assert.ok(undecided <= seeds / WORLDS_PER_UNDECIDED, `${undecided} histories were not decided`);
}
