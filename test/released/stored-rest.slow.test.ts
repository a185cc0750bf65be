import { isInGate, recordedReleases, testStoredData } from './stored/releases.ts';

for (const release of recordedReleases) testStoredData(release, (name) => !isInGate(release, name));
