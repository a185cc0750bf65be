import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { EngineName } from '../../../replication/replica/members/identity.ts';
import { Verdicts } from '../../../replication/replica/integrity/verdicts.ts';
import { drawCombination } from '#test/support/verification/sim/liveness/combinations.js';
import { lastingFaults } from '#test/support/verification/sim/liveness/faults.js';
import type { LastingFault } from '#test/support/verification/sim/liveness/lasting-fault.js';
import { enginesOf, runLastingFault } from '#test/support/verification/sim/liveness/run.js';
import { byTier, full } from '#test/support/full.js';

const SEEDS = byTier(1, 1, 5);
const LONG_RECOVERY_MS = 20_000;
const COMBINATIONS = byTier(2, 4, 100);

function check(fault: LastingFault, engine: EngineName, seed: number): void {
  const { failure, stack, transcript } = runLastingFault(fault, engine, seed);
  assert.equal(
    failure,
    null,
    `${engine}, ${fault.name}, seed ${seed}: ${failure}\n${transcript.join('\n')}\n${stack}`,
  );
}

function checkCombination(seed: number): void {
  const fault = drawCombination(seed);
  for (const engine of enginesOf(fault)) check(fault, engine, seed);
}

for (const [row, fault] of lastingFaults.entries()) {
  // Below the full tier, the longest rows are left out, and the others alternate between the engines.
  if (!full && fault.recoveryMs >= LONG_RECOVERY_MS) continue;
  for (const engine of enginesOf(fault).filter((_, at, all) => full || at === row % all.length)) {
    test(`${engine} serves when ${fault.name}`, () => {
      for (let seed = 1; seed <= SEEDS; seed++) check(fault, engine, seed);
    });
  }
}

test('both engines serve under combined faults and restarts', () => {
  for (let seed = 1; seed <= COMBINATIONS; seed++) checkCombination(seed);
});

test('seeds that once failed pass', () => checkCombination(22));

for (const [name, failure] of [
  ['the follower is quarantined, and the servers restart', /the damaged server answers no read/],
  ['a clone restarts while its original is down', /the clone refuses clients/],
] as const) {
  test(`a verdict that is not durable is found when ${name}`, (t) => {
    // Each verdict is saved under a name that no start looks for.
    let paths = 0;
    t.mock.method(Verdicts.prototype, 'pathOf', () => `data/lost-${paths++}`);
    const fault = lastingFaults.find((each) => each.name === name);
    assert.ok(fault);
    for (const engine of enginesOf(fault))
      assert.match(runLastingFault(fault, engine, 1).failure ?? '', failure);
  });
}
