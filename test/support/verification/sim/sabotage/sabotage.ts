import { runScenario, type Scenario } from '#dist/verification/sim/scenarios/index.js';
import { runWorld } from '#dist/verification/sim/world.js';
import type { WorldOptions } from '#dist/verification/sim/world-options.js';
import type { Undo } from './patch.ts';

/** A bug that is deliberately injected into all servers, and the simulation that must detect it. */
export interface Sabotage {
  readonly name: string;
  /** Injects the bug. */
  readonly apply: () => Undo;
  /** The bug must be detected by one of the seeds from 1 to this number. */
  readonly seedsMax: number;
  /** The simulation options to use. Each seed injects different faults at different times. */
  readonly world?: Partial<WorldOptions>;
  /** A scenario to run instead, for bugs that random faults rarely trigger. */
  readonly scenario?: Scenario;
  /** A custom way to run a seed instead. Returns the failure, or null. */
  readonly play?: (seed: number) => string | null;
}

/** Runs one seed and returns the failure, or null. */
export function play({ world, scenario, play }: Sabotage, seed: number): string | null {
  if (play !== undefined) return play(seed);
  if (scenario !== undefined) return runScenario(scenario, seed).failure;
  return runWorld(seed, { world: { ...world, seed, diskBytes: undefined } }).failure;
}

/** Returns the first seed that detects the bug, with its failure, or null if none does. */
export function find(sabotage: Sabotage): { seed: number; failure: string } | null {
  const undo = sabotage.apply();
  try {
    for (let seed = 1; seed <= sabotage.seedsMax; seed++) {
      const failure = play(sabotage, seed);
      if (failure !== null) return { seed, failure };
    }
    return null;
  } finally {
    undo();
  }
}
