import { constants } from 'node:os';
import { open, type RootDatabase } from 'lmdb';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { mapBytesFor, mapRefused } from './lmdb-map-size.ts';
import { diskError } from './backend.ts';
import {
  checkDataFile,
  checkDescriptors,
  checkDiskSpace,
  dataFileBytes,
  reserveLockFile,
} from './lmdb-file.ts';
import type { StateKey } from './store.ts';

export type Env = RootDatabase<Uint8Array, StateKey>;

/** Encodes keys with one byte per character, so that LMDB's order matches string order. */
const keyEncoder = {
  writeKey(key: StateKey, target: Buffer, start: number): number {
    // The library retries with a larger buffer after a RangeError. `write` alone would truncate the key.
    if (start + key.length > target.length) throw new RangeError('the key does not fit in the buffer');
    return start + target.write(key, start, 'latin1');
  },
  readKey: (source: Buffer, start: number, end: number): StateKey => source.toString('latin1', start, end),
};

/**
 * These two options and the `commitError` property of errors are undocumented, so package.json pins the
 * library's exact version. The store and full-disk tests show whether another version still behaves the same.
 */
type EnvOptions = Parameters<typeof open>[0] & {
  readonly permissionsMode: number;
  readonly batchStartThreshold: number;
};

const ENV_OPTIONS = {
  noSubdir: false,
  keyEncoder,
  encoding: 'binary',
  compression: false,
  // The unused parts of pages would otherwise get whatever the process has freed, such as deleted values and keys of TLS.
  noMemInit: false,
  permissionsMode: PRIVATE_FILE,
  // Sync before a write becomes visible. With overlapping sync, a killed process could lose data that was already read.
  overlappingSync: false,
  // Start a batch only once it is complete. A started batch would wait for the rest from a thread that may exit.
  eventTurnBatching: false,
  batchStartThreshold: Number.MAX_SAFE_INTEGER,
} as const;

/** Opens the environment in a directory. All callers in one process share the environment. */
export function openEnv(directory: string, readOnly: boolean): Env {
  const isNew = !checkDataFile(directory);
  const mapSize = mapBytesFor(isNew ? 0 : dataFileBytes(directory));
  const options: EnvOptions = { ...ENV_OPTIONS, path: directory, readOnly, mapSize };
  try {
    if (!readOnly) {
      if (isNew) checkDiskSpace(directory);
      reserveLockFile(directory);
      checkDescriptors(directory);
    }
    return open<Uint8Array, StateKey>(options);
  } catch (error) {
    if ((error as { code?: unknown }).code === constants.errno.ENOMEM) throw mapRefused(mapSize);
    throw diskError(error, `cannot open the state in ${directory}`);
  }
}

/** The size of the pages that the environment has ever used. Its file is longer if it holds space for more. */
export function pagedBytes(env: Env): number {
  const { pageSize, lastPageNumber } = env.getStats() as Record<'pageSize' | 'lastPageNumber', number>;
  return pageSize * (lastPageNumber + 1);
}

type PageCounts = Record<'pageSize' | 'treeBranchPageCount' | 'treeLeafPageCount' | 'overflowPages', number>;

/** The size of the pages that hold the environment's latest state. The rest of its file is free for reuse. */
export function usedBytes(env: Env): number {
  const { pageSize, treeBranchPageCount, treeLeafPageCount, overflowPages } = env.getStats() as PageCounts;
  return pageSize * (treeBranchPageCount + treeLeafPageCount + overflowPages);
}
