import { soak } from '../../support/full.ts';
import { useProductionTimeouts } from '../../support/processes.ts';
import { newestRelease, whyNotBuildable } from '../../support/released.ts';
import { testLongUpgrades, testShortUpgrade } from './scenarios.ts';

useProductionTimeouts();

const skip = whyNotBuildable(newestRelease.commit);
testShortUpgrade(newestRelease, 'primary-backup', skip);
testLongUpgrades(newestRelease, 'primary-backup', soak ? skip : 'only in the soak');
