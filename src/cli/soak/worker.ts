/** A worker process that runs the seeds that its parent sends, one at a time. */
import { runScenario, scenarios } from '../../verification/sim/scenarios/index.ts';
import type { RunSummary } from '../../verification/sim/totals.ts';
import { runWorld } from '../../verification/sim/world.ts';
import { describeFailure, describeScenarioFailure } from '../verify/sim-failure.ts';

/** A worker's result for one seed. */
export interface SeedReport {
  readonly seed: number;
  readonly world: RunSummary;
  /** The name of the scenario that ran with this seed, or null if none did. */
  readonly scenario: string | null;
  /** A description of each failure, with instructions to reproduce it. */
  readonly failures: readonly string[];
}

/** Only every fifth seed runs a scenario, because scripted scenarios gain less from additional seeds. */
const SCENARIO_EVERY = 5;

/** Runs the random simulation for a seed. Some seeds also run a scenario, cycling through all scenarios. */
function runSeed(seed: number): SeedReport {
  const failures: string[] = [];
  const result = runWorld(seed);
  if (result.failure !== null) failures.push(describeFailure(result, false));
  const scenario =
    seed % SCENARIO_EVERY === 0 ? scenarios[(seed / SCENARIO_EVERY) % scenarios.length] : undefined;
  if (scenario !== undefined) {
    const played = runScenario(scenario, seed);
    if (played.failure !== null) failures.push(describeScenarioFailure(scenario.name, seed, played, false));
  }
  const { failure, virtualMs, events, operations, faults, details } = result;
  const world: RunSummary = { failure, virtualMs, events, operations, faults, details };
  return { seed, world, scenario: scenario?.name ?? null, failures };
}

process.on('message', (seed: number) => {
  process.send?.(runSeed(seed));
});
// Exit when the parent process does.
process.on('disconnect', () => process.exit());
// Ctrl-C reaches every process in the foreground group. Ignore it and finish the current seed; the parent
// sends no more.
process.on('SIGINT', () => undefined);
