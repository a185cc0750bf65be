import assert from 'node:assert/strict';
import { test } from 'node:test';
import { playRestores } from './incarnations.ts';

/** The default sample is small. `npm run test:full` runs more seeds. */
const SEEDS = process.env['KVRAFT_TEST_FULL'] === '1' ? 20 : 3;

test('a backup taken and restored twice under faults is complete, and no version is reused', () => {
  for (let seed = 1; seed <= SEEDS; seed++) assert.equal(playRestores(seed), null, `seed ${seed}`);
});
