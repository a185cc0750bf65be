/** How a start reads Redis's own files. The simulator has a simpler format for them. */
import { statSync } from 'node:fs';
import { fileToLoad, fingerprintsOf, rdbVersionOf, stampsOf } from './redis-files.ts';
import { digestOf, laterChanges, positionOf } from './replicas/position.ts';
import { withTemporaryFiles } from './temporary-files.ts';

export const redisReader = {
  ...{ fileToLoad, fingerprintsOf, rdbVersionOf, stampsOf },
  ...{ digestOf, laterChanges, positionOf, withTemporaryFiles },
  changedAtMs: (path: string): number => statSync(path).ctimeMs,
};

export type RedisReader = typeof redisReader;
