import { isRepetition, recordedReleases, testStoredData } from './stored/releases.ts';

for (const release of recordedReleases) testStoredData(release, isRepetition);
