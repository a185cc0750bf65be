import { createPrng } from '../../../base/prng.ts';
import { drawWorld, faultKinds, type FaultKind, type WorldOptions } from '../world-options.ts';

/** The parameters of one primary-backup simulation. */
export interface PrimaryBackupWorldOptions extends WorldOptions {
  readonly viewServers: number;
  readonly pingIntervalMs: number;
  readonly deadPings: number;
}

/** Faults that are specific to Raft membership, or that could destroy the only copy of acknowledged data. */
const NOT_HERE: readonly FaultKind[] = ['transfer', 'reconfigure', 'damage', 'wipe', 'move'];

/** Draws the same options as for Raft, but with fewer servers and with monitors. */
export function drawPrimaryBackupWorld(seed: number): PrimaryBackupWorldOptions {
  const world = drawWorld(seed);
  const prng = createPrng(seed + 31_337);
  const rates: Partial<Record<FaultKind, number>> = {};
  for (const kind of faultKinds) {
    const rate = world.rates[kind];
    if (rate !== undefined && !NOT_HERE.includes(kind)) rates[kind] = rate;
  }
  return {
    ...world,
    rates,
    servers: [1, 2, 2, 3, 3, 3, 4][prng.below(7)] ?? 3,
    hasSecondMachines: false,
    viewServers: [1, 3, 3][prng.below(3)] ?? 3,
    pingIntervalMs: [10, 20, 50][prng.below(3)] ?? 20,
    deadPings: [3, 5, 10][prng.below(3)] ?? 5,
    healsMajorityOnly: false,
  };
}
