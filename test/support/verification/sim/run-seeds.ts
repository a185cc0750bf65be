import assert from 'node:assert/strict';
import type { RunResult } from '#dist/verification/sim/world.js';

/** The checker may leave one history undecided per this many simulations. More than that could hide bugs. */
const WORLDS_PER_UNDECIDED = 100;

/** So many failures probably have one cause, and a simulation that times out is slow. */
const FAILURES_MAX = 20;

/** A run from a random seed may take this many times its number of seeds to reach its coverage. */
const SEEDS_FACTOR_MAX = 10;

function passes(check: () => void): boolean {
  try {
    check();
    return true;
  } catch {
    return false;
  }
}

/**
 * Runs the simulations for `seeds` consecutive seeds and asserts that all pass. The error lists every failing seed, and
 * has the transcript of the first.
 *
 * `assertCoverage` checks that the simulations have met the events that the test is about. The fixed seeds must satisfy it
 * as they are. `npm run soak` also starts at a random seed, and such a run continues until it has met enough events.
 */
export function runSeeds(
  seeds: number,
  run: (seed: number) => RunResult,
  assertCoverage: () => void = () => {},
): void {
  const first = Number(process.env['KVRAFT_FIRST_SEED'] ?? 1);
  const seedsMax = first === 1 ? seeds : SEEDS_FACTOR_MAX * seeds;
  const failures: string[] = [];
  let details = '';
  let undecided = 0;
  for (let count = 0; count < seedsMax && (count < seeds || !passes(assertCoverage)); count++) {
    const seed = first + count;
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
  assertCoverage();
}
