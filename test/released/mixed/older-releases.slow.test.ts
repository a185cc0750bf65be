/** Rolling upgrades from every release before the newest, and rollbacks to it. */
import { soak } from '../../support/full.ts';
import { useProductionTimeouts } from '../../support/processes.ts';
import { finalReleases, whyNotBuildable } from '../../support/released.ts';
import { engines } from './mixed-cluster.ts';
import { testLongUpgrades, testShortUpgrade } from './scenarios.ts';

useProductionTimeouts();

for (const from of finalReleases.slice(0, -1)) {
  const skip = soak ? whyNotBuildable(from.commit) : 'only in the soak';
  for (const engine of engines) {
    testShortUpgrade(from, engine, skip);
    testLongUpgrades(from, engine, skip);
  }
}
