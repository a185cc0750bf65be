import { full } from '../../support/full.ts';
import { useProductionTimeouts } from '../../support/processes.ts';
import { newestRelease, whyNotBuildable } from '../../support/released.ts';
import { testLongUpgrades, testShortUpgrade } from './scenarios.ts';

useProductionTimeouts();

const skip = whyNotBuildable(newestRelease.commit);
testShortUpgrade(newestRelease, 'raft', skip);
testLongUpgrades(newestRelease, 'raft', full ? skip : 'only in the full tests');
