import assert from 'node:assert/strict';
import type { RunResult } from '#dist/verification/sim/world.js';

/** The checker may leave one history undecided per this many simulations. More than that could hide bugs. */
const WORLDS_PER_UNDECIDED = 100;

/** So many failures probably have one cause, and a simulation that times out is slow. */
const FAILURES_MAX = 20;

/** `npm run test:full` repeats the simulations from a random seed. */
const FIRST_SEED = Number(process.env['KVRAFT_FIRST_SEED'] ?? 1);

/**
 * Runs the simulations for `seeds` consecutive seeds and asserts that all pass. The error lists every failing seed, and
 * has the transcript of the first.
 */
export function runSeeds(seeds: number, run: (seed: number) => RunResult): void {
  const failures: string[] = [];
  let details = '';
  let undecided = 0;
  for (let seed = FIRST_SEED; seed < FIRST_SEED + seeds; seed++) {
    const { failure, stack, transcript, operations } = run(seed);
    undecided += operations.undecided;
    if (failure === null) continue;
    failures.push(`seed ${seed}: ${failure}`);
    details ||= `The end of seed ${seed}:\n${transcript.join('\n')}\n${stack}`;
    if (failures.length === FAILURES_MAX) {
      failures.push('Later seeds were not run.');
      break;
    }
  }
  assert.ok(failures.length === 0, [...failures, details].join('\n'));
  assert.ok(undecided <= seeds / WORLDS_PER_UNDECIDED, `${undecided} histories were not decided`);
}
