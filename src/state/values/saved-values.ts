import { readChunks } from '../../common/state-files.ts';
import type { SavedState, StateKey, StateStorage } from '../../storage/store/store.ts';
import { namespaces } from '../format/namespaces.ts';
import { decodeReference, fileName, isReference, LOCATION_BYTES, verified } from '../format/reference.ts';
import { StandIn, type ValueReader } from '../format/stand-in.ts';
import type { SavedQueue } from './retained-values.ts';
import type { SavedFile } from './value-file.ts';

const SAVED_KEY: StateKey = `${namespaces.machine}values`;

/** The metadata of the value files, which is saved as JSON. A state that never had a value file lacks it. */
export interface SavedValues {
  /** The letters of the namespaces that can contain references. */
  readonly namespaces: string;
  /** The number of the next new file. */
  readonly nextFile: number;
  readonly files: readonly SavedFile[];
  readonly retained: SavedQueue;
  /** For the history of Redis keys. Absent until it has retained a value. */
  readonly redisRetained?: SavedQueue;
}

export const NO_VALUES: SavedValues = {
  namespaces: '',
  nextFile: 1,
  files: [],
  retained: { first: 0, next: 0 },
};

export const putSaved = (storage: StateStorage, saved: SavedValues): void =>
  storage.put(SAVED_KEY, Buffer.from(JSON.stringify(saved), 'latin1'));

export function getSaved(state: Pick<SavedState, 'get'>): SavedValues {
  const stored = state.get(SAVED_KEY);
  return stored === undefined
    ? NO_VALUES
    : (JSON.parse(Buffer.from(stored).toString('latin1')) as SavedValues);
}

/** Returns a view of a saved state that has the values in place of their references. Reads throw `STORE_DAMAGED`. */
export const withValues = (state: SavedState): SavedState =>
  resolving(state, (stored, read) => read(decodeReference(stored)));

/** Like `withValues`, but reads a value from its file only when more than its head is needed. */
export const withStandIns = (state: SavedState): SavedState =>
  resolving(state, (stored, read) => new StandIn(decodeReference(stored), stored, LOCATION_BYTES, read));

function resolving(
  state: SavedState,
  resolve: (stored: Uint8Array, read: ValueReader) => Uint8Array,
): SavedState {
  const saved = getSaved(state);
  const read: ValueReader = (reference, part) => {
    const range = [fileName(reference.file), reference.offset, reference.bytes] as const;
    const value = verified(reference, state.readFile?.(...range) ?? readChunks(state, ...range));
    return part === undefined ? value : value.subarray(...part);
  };
  const valueOf = (key: StateKey, stored: Uint8Array): Uint8Array =>
    isReference(stored) && saved.namespaces.includes(key.charAt(0)) ? resolve(stored, read) : stored;
  return {
    get(key) {
      const stored = state.get(key);
      return stored === undefined ? undefined : valueOf(key, stored);
    },
    *range(options): Generator<[StateKey, Uint8Array], undefined> {
      for (const [key, stored] of state.range(options)) yield [key, valueOf(key, stored)];
      return undefined;
    },
  };
}
