import { test } from 'node:test';
import { byTier } from '#test/support/full.js';
import { checkSeed, checkSeeds, findBug } from '#test/support/verification/replicas/checks.js';
import { RECOVERY_DELAY_MS } from './decisions.ts';

test('containers that come and go lose no write outside the window, and form one cluster', () =>
  checkSeeds(byTier(500, 3_000, 10_000)));

test('seeds that once failed pass', () => {
  for (const seed of [2_227, 9_366]) checkSeed(seed);
});

test('a planted bug is found: a claimed server deletes its data', () => {
  findBug({ archives: false }, /deleted the only copy/, 200);
});

test('a planted bug is found: a claimed server does not pass on the addresses of its claimants', () => {
  findBug({ relaysAddresses: false }, /do not converge/, 500);
});

test('a planted bug is found: any member without a leader recovers alone', () => {
  findBug(
    { recoversAlone: ({ hasLeader }, { forMs }) => !hasLeader && forMs >= RECOVERY_DELAY_MS },
    /has lost an acknowledged write/,
    500,
  );
});
