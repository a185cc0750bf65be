import { World, type RunOptions, type RunResult } from '../world.ts';
import { withSmallDisks } from '../world-options.ts';
import { PrimaryBackupCluster } from './cluster.ts';
import { drawPrimaryBackupWorld, type PrimaryBackupWorldOptions } from './world-options.ts';

export interface PrimaryBackupRunOptions extends Omit<RunOptions, 'world'> {
  /** Overrides the options that are drawn from the seed. */
  readonly world?: Partial<PrimaryBackupWorldOptions>;
}

/** Like `runWorld`, but with the primary-backup engine and a view service. */
export function runPrimaryBackupWorld(seed: number, options: PrimaryBackupRunOptions = {}): RunResult {
  const world = withSmallDisks({ ...drawPrimaryBackupWorld(seed), ...options.world });
  return new World(world, options, (scheduler, prng, transcript) => {
    return new PrimaryBackupCluster(world, scheduler, prng, transcript);
  }).run();
}
