/** The assertions that the quick and the long tests of the simulation share. */
import assert from 'node:assert/strict';
import type { Rules } from './container.ts';
import { simulate, type Outcome } from './simulation.ts';

export function checkSeed(seed: number): Outcome {
  const outcome = simulate(seed);
  assert.equal(outcome.failure, null, [`seed ${seed}: ${outcome.failure}`, ...outcome.trace].join('\n'));
  return outcome;
}

/** Also fails if so many runs are exempt from the guarantees, or have so few writes, that they show little. */
export function checkSeeds(count: number): void {
  let [covered, writes, windows] = [0, 0, 0];
  for (let seed = 1; seed <= count; seed++) {
    const { exemption, acknowledgedCount, windowCount } = checkSeed(seed);
    if (exemption === null) covered++;
    writes += acknowledgedCount;
    windows += windowCount;
  }
  assert.ok(covered >= 0.75 * count, `the guarantees cover only ${covered} of ${count} runs`);
  assert.ok(
    writes >= 50 * count && windows >= Math.floor(count / 100),
    `only ${writes} writes, and ${windows} in the window`,
  );
}

/** Returns the first seed that shows the bug as `failure`, after checking that it passes without the bug. */
export function findBug(bug: Partial<Rules>, failure: RegExp, seedsMax: number): number {
  for (let seed = 1; seed <= seedsMax; seed++) {
    if (!failure.test(simulate(seed, bug).failure ?? '')) continue;
    checkSeed(seed);
    return seed;
  }
  return assert.fail(`${seedsMax} seeds do not show the bug`);
}
