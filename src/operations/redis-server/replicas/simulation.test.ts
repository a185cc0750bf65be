import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sample } from '#test/support/full.js';
import { checkSeeds, findBug } from '#test/support/verification/replicas/checks.js';
import { simulate } from '#test/support/verification/replicas/simulation.js';
import { stepFor } from './decisions.ts';

test('containers that come and go lose no write outside the window, and form one cluster', () =>
  checkSeeds(sample(60)));

test('the same seed gives the same run', () => assert.deepEqual(simulate(1), simulate(1)));

test('a planted bug is found: members do not claim an empty first server', () => {
  const withoutClaim: typeof stepFor = (own, other) =>
    stepFor(own, other) === 'claim' ? 'report' : stepFor(own, other);
  findBug({ stepFor: withoutClaim }, /although a member could reach/, 50);
});

test('a planted bug is found: an empty first server serves at once', () => {
  findBug({ claimDelayMs: 0 }, /during the delay/, 50);
});

test('a planted bug is found: min-replicas-to-write is ignored', () => {
  findBug({ honorsReplicasMin: false }, /despite min-replicas-to-write/, 100);
});
