import { recordedReleases, testStoredData } from './stored/releases.ts';

for (const release of recordedReleases.slice(0, -1)) testStoredData(release);
