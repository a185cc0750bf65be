import assert from 'node:assert/strict';
import type { Sabotage } from './sabotages.ts';
import { simulate, type Focus } from './simulation.ts';

const FAILURES_MAX = 10;
const TRANSCRIPT_LINES = 200;
const SEARCHED_SEEDS_MAX = 200;

export const seedsFrom = (first: number, count: number): number[] =>
  Array.from({ length: count }, (_, at) => first + at);

/** Asserts that all seeds pass, and returns the events that have happened in them. */
export async function checkSeeds(seeds: readonly number[], focus?: Focus): Promise<Set<string>> {
  const events = new Set<string>();
  const failures: string[] = [];
  let details = '';
  for (const seed of seeds) {
    const { failure, transcript, counts } = await simulate(seed, focus);
    for (const event of counts.keys()) events.add(event);
    if (failure === null) continue;
    details ||= `The end of seed ${seed}:\n${transcript.slice(-TRANSCRIPT_LINES).join('\n')}`;
    if (failures.push(`seed ${seed}: ${failure}`) === FAILURES_MAX) break;
  }
  assert.ok(failures.length === 0, [...failures, details].join('\n'));
  return events;
}

/** Returns the first seed that finds a bug, or null. */
export async function findBug({ apply, failure, focus }: Sabotage): Promise<number | null> {
  const undo = apply();
  try {
    for (let seed = 1; seed <= SEARCHED_SEEDS_MAX; seed++)
      if (failure.test((await simulate(seed, focus)).failure ?? '')) return seed;
    return null;
  } finally {
    undo();
  }
}
