/** `test/released/mixed/` has the other engine, and longer scenarios. */
import { test } from 'node:test';
import { rollingUpgrade, shortPlan } from '../released/mixed/rolling-upgrade.ts';
import { earlierReleases, whyNotBuildable } from '../support/released.ts';

const from = earlierReleases.at(-1)!;

test(
  `a cluster of release ${from.release} upgrades under load without losing a write`,
  { skip: whyNotBuildable(from.commit) },
  async (t) => {
    await rollingUpgrade({ engine: 'raft', from, keys: 500, plan: shortPlan }, (line) => t.diagnostic(line));
  },
);
