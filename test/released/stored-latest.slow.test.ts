import { recordedReleases, testStoredData } from './stored/releases.ts';

testStoredData(recordedReleases.at(-1)!);
