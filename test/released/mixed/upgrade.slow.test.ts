/** One short rolling upgrade from every release, on both engines. `mixed-versions.test.ts` has the long scenarios. */
import { test } from 'node:test';
import { earlierReleases, whyNotBuildable } from '../../support/released.ts';
import { engines } from './mixed-cluster.ts';
import { rollingUpgrade, shortPlan } from './rolling-upgrade.ts';
import { useProductionTimeouts } from '../../support/processes.ts';

useProductionTimeouts();

/** Enough keys that the migration takes several log entries. */
const KEYS = 2_500;

for (const from of earlierReleases) {
  for (const engine of engines) {
    const name = `${engine}: a cluster of release ${from.release} upgrades under load without losing a write`;
    test(name, { skip: whyNotBuildable(from.commit) }, async (t) => {
      await rollingUpgrade({ engine, from, keys: KEYS, plan: shortPlan }, (line) => t.diagnostic(line));
    });
  }
}
