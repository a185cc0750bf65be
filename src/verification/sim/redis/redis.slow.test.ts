import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runPrimaryBackupWorld } from '../primary-backup/world.ts';
import { runSeeds } from '#test/support/verification/sim/run-seeds.js';
import { runWorld } from '../world.ts';
import { redisWorld } from '#test/support/verification/sim/redis/world.js';
import { soak } from '#test/support/full.js';

const SEEDS = soak ? 60 : 2;

for (const [engine, run] of [
  ['Raft', runWorld],
  ['primary-backup', runPrimaryBackupWorld],
] as const) {
  for (const redisWorkload of ['modelled', 'generated'] as const) {
    test(`${redisWorkload} Redis requests pass all checks with the ${engine} engine`, () => {
      let ok = 0;
      const runAndCount = (seed: number) => {
        const result = run(seed, { world: { ...redisWorld, redisWorkload } });
        ok += result.operations.ok;
        return result;
      };
      runSeeds(SEEDS, runAndCount, () => assert.ok(ok > 200 * SEEDS, `only ${ok} requests have succeeded`));
    });
  }
}
