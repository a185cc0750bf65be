import { KvraftError } from '../../base/errors.ts';
import type { StateKey, StateStorage } from '../../replication/store/store.ts';
import { namespaces } from '../namespaces.ts';
import { CheckedFile } from './checked-file.ts';
import type { Moment } from './moment.ts';
import { bytesOf, type SegmentParts } from './segment.ts';

const SAVED_KEY: StateKey = `${namespaces.machine}history`;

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
export const nameOf = (number: number): string => number.toString(16).padStart(10, '0');

export const putSaved = (storage: StateStorage, saved: SavedHistory): void =>
  storage.put(SAVED_KEY, Buffer.from(JSON.stringify(saved), 'latin1'));

export function getSaved(storage: StateStorage): SavedHistory | null {
  const stored = storage.get(SAVED_KEY);
  return stored === undefined ? null : (JSON.parse(Buffer.from(stored).toString('latin1')) as SavedHistory);
}

/** Verifies all files of a saved history. Throws `STORE_DAMAGED`, naming the file and the byte range. */
export function checkHistory(storage: StateStorage): void {
  const saved = getSaved(storage);
  if (saved === null) return;
  const { number, parts, last } = saved;
  const segments = [...parts.map((part) => ({ bytes: bytesOf(part), sums: part.sums })), last];
  const names = new Set(storage.files.names());
  let isBegun = false;
  for (const [at, { bytes, sums }] of segments.entries()) {
    const name = nameOf(number + at);
    // The server may have dropped the first files after it saved the metadata.
    if (bytes === 0 || (!isBegun && !names.has(name))) continue;
    isBegun = true;
    const file = storage.files.open(name, bytes);
    if (file === null) {
      const what = names.has(name) ? `is shorter than ${bytes} bytes` : 'is missing';
      throw new KvraftError(
        'STORE_DAMAGED',
        `history file ${name} ${what}: rebuild this server from the others`,
      );
    }
    new CheckedFile(name, file, sums).check();
  }
}
