import { KvraftError } from '../../common/errors.ts';
import type { StateKey, StateStorage } from '../../storage/store/store.ts';
import { namespaces } from '../format/namespaces.ts';
import { HistoryCache } from './cache.ts';
import { CheckedFile } from './checked-file.ts';
import type { Moment } from './moment.ts';
import type { Share } from '../format/history-shares.ts';
import { bytesOf, type SegmentParts } from './segment.ts';

const SAVED_KEYS: Readonly<Record<Share, StateKey>> = {
  main: `${namespaces.machine}history`,
  redis: `${namespaces.machine}redisHistory`,
};
const REDIS_FILE_PREFIX = 'redis-';

/** The history's metadata, which is saved as JSON alongside the segment files. */
export interface SavedHistory {
  /** The number of the first file. The others are numbered consecutively. */
  readonly number: number;
  /** The layouts of all segments except the last. */
  readonly parts: readonly SegmentParts[];
  /** The last segment's first moment, the size of its entries, and their checksums. */
  readonly last: Moment & { readonly bytes: number; readonly sums: string };
}

/** The name of a segment's file. */
export const nameOf = (share: Share, number: number): string =>
  (share === 'redis' ? REDIS_FILE_PREFIX : '') + number.toString(16).padStart(10, '0');

export const shareOfFile = (name: string): Share => (name.startsWith(REDIS_FILE_PREFIX) ? 'redis' : 'main');

export const putSaved = (storage: StateStorage, share: Share, saved: SavedHistory): void =>
  storage.put(SAVED_KEYS[share], Buffer.from(JSON.stringify(saved), 'latin1'));

export function getSaved(storage: StateStorage, share: Share): SavedHistory | null {
  const stored = storage.get(SAVED_KEYS[share]);
  return stored === undefined ? null : (JSON.parse(Buffer.from(stored).toString('latin1')) as SavedHistory);
}

/** Verifies all files of a saved history. Throws `STORE_DAMAGED`, naming the file and the byte range. */
export function checkHistory(storage: StateStorage): void {
  checkLog(storage, 'main');
  checkLog(storage, 'redis');
}

function checkLog(storage: StateStorage, share: Share): void {
  const saved = getSaved(storage, share);
  if (saved === null) return;
  const { number, parts, last } = saved;
  const segments = [...parts.map((part) => ({ bytes: bytesOf(part), sums: part.sums })), last];
  const names = new Set(storage.files.names());
  const cache = new HistoryCache();
  let isBegun = false;
  for (const [at, { bytes, sums }] of segments.entries()) {
    const name = nameOf(share, number + at);
    // The server may have dropped the first files after it saved the metadata.
    if (bytes === 0 || (!isBegun && !names.has(name))) continue;
    isBegun = true;
    const file = CheckedFile.open(storage.files, cache, name, bytes, sums);
    if (file === null) {
      const what = names.has(name) ? `is shorter than ${bytes} bytes` : 'is missing';
      throw new KvraftError(
        'STORE_DAMAGED',
        `history file ${name} ${what}: rebuild this server from the others`,
      );
    }
    file.check();
  }
}
