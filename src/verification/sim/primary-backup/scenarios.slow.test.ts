import assert from 'node:assert/strict';
import { test } from 'node:test';
import { primaryBackupScenarios, runPrimaryBackupScenario } from './scenarios.ts';
import { byTier } from '#test/support/full.js';

const SEEDS = byTier(1, 3, 100);

for (const scenario of primaryBackupScenarios) {
  test(`${scenario.name}: ${scenario.about}`, () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { failure, stack, transcript } = runPrimaryBackupScenario(scenario, seed);
      assert.equal(failure, null, `seed ${seed}: ${failure}\n${transcript.join('\n')}\n${stack}`);
    }
  });
}
