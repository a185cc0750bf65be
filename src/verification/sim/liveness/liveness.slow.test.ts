import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lastingFaults } from './faults.ts';
import { enginesOf, runLastingFault } from './run.ts';
import { byTier } from '#test/support/full.js';

const SEEDS = byTier(1, 2, 5);

for (const fault of lastingFaults) {
  for (const engine of enginesOf(fault)) {
    test(`${engine} serves when ${fault.name}`, () => {
      for (let seed = 1; seed <= SEEDS; seed++) {
        const { failure, stack, transcript } = runLastingFault(fault, engine, seed);
        assert.equal(failure, null, `seed ${seed}: ${failure}\n${transcript.join('\n')}\n${stack}`);
      }
    });
  }
}
