import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sample } from '#test/support/full.js';
import { checkSeeds, firstSeeds } from '#test/support/verification/joiner/checks.js';
import { simulate } from '#test/support/verification/joiner/simulation.js';

test('whatever an operator does, no server gives up an acknowledged write, and the advice ends in one cluster', async () => {
  await checkSeeds(firstSeeds(sample(12)));
});

test('a seed determines the run', async () => {
  assert.deepEqual(await simulate(2), await simulate(2));
});
