/** Rolling upgrades from the newest release, and rollbacks to it. */
import { full } from '../../support/full.ts';
import { useProductionTimeouts } from '../../support/processes.ts';
import { newestRelease, whyNotBuildable } from '../../support/released.ts';
import { engines } from './mixed-cluster.ts';
import { testLongUpgrades, testShortUpgrade } from './scenarios.ts';

useProductionTimeouts();

const skip = whyNotBuildable(newestRelease.commit);
for (const engine of engines) {
  testShortUpgrade(newestRelease, engine, skip);
  testLongUpgrades(newestRelease, engine, full ? skip : 'only in the full tests');
}
