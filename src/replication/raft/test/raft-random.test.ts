import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runChaos } from '#test/support/replication/raft/chaos-actions.js';
import { messageOf } from '../../../common/errors.ts';
import { sample } from '#test/support/full.js';

/**
 * Runs clusters under random faults and checks all invariants after every step. KVRAFT_SEEDS sets the number
 * of seeds, and KVRAFT_SEED the first one.
 */
const seeds = Number(process.env['KVRAFT_SEEDS'] ?? sample(150));
const firstSeed = Number(process.env['KVRAFT_SEED'] ?? 1);

/** Runs a seed, and adds the seed to any error. */
function run(seed: number): ReturnType<typeof runChaos> {
  try {
    return runChaos(seed);
  } catch (error) {
    throw new Error(`seed ${seed}: ${messageOf(error)}`, { cause: error });
  }
}

test(`${seeds} clusters keep Raft's safety properties under random faults, and recover`, () => {
  const counts = new Map<string, number>();
  let committed = 0;
  for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
    const report = run(seed);
    committed += report.committed;
    for (const [what, count] of report.counts) counts.set(what, (counts.get(what) ?? 0) + count);
  }
  assert.ok(committed > 20 * seeds, `only ${committed} entries were committed`);
  // Require every kind of event, because the runs prove nothing about events that never occurred.
  for (const what of [
    'became leader',
    'crashes',
    'joint changes',
    'partitions',
    'proposals',
    'reads asked',
    'simple changes',
    'snapshots installed',
    'snapshots sent',
    'tails replaced',
    'transfers',
  ]) {
    assert.ok((counts.get(what) ?? 0) > seeds / 10, `${what}: ${counts.get(what) ?? 0}`);
  }
});

test('a seed gives the same history, message for message', () => {
  for (const seed of [3, 4]) {
    const [first, second] = [run(seed), run(seed)];
    assert.equal(first.traceHash, second.traceHash);
    assert.deepEqual(first.counts, second.counts);
  }
  assert.notEqual(run(3).traceHash, run(4).traceHash);
});
