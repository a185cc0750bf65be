import assert from 'node:assert/strict';
import { test } from 'node:test';
import { playRestores } from './incarnations.ts';
import { full } from '../../../full.ts';

const SEEDS = full ? 20 : 3;

test('a backup taken and restored twice under faults is complete, and no version is reused', () => {
  for (let seed = 1; seed <= SEEDS; seed++) assert.equal(playRestores(seed), null, `seed ${seed}`);
});
