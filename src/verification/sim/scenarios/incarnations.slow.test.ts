import assert from 'node:assert/strict';
import { test } from 'node:test';
import { playLives } from './incarnations.ts';

/** The fixed sample is small: `npm run test:full` plays more. */
const SEEDS = process.env['KVRAFT_TEST_FULL'] === '1' ? 20 : 3;

test('a backup that is made under faults, and restored twice under faults, has all, and no version comes twice', () => {
  for (let seed = 1; seed <= SEEDS; seed++) assert.equal(playLives(seed), null, `seed ${seed}`);
});
