import { invalid, KvraftError } from '../../common/errors.ts';
import { mergeLayers, withoutDeleted } from '../../base/merge-layers.ts';
import { Generation } from './generation.ts';
import { readJournal } from './lmdb-journal.ts';
import { openEnv } from './lmdb-env.ts';
import { EnvReader } from './lmdb-reader.ts';
import { EnvStates } from './lmdb-states.ts';
import { LmdbDirectory } from './lmdb-directory.ts';
import { readOnlyFiles } from './vfs-files.ts';
import type { Position, RangeOptions, StateKey, StateStorage } from './store.ts';

export interface ReadOnlyState {
  readonly position: Position;
  /** Throws on any write. */
  readonly storage: StateStorage;
  close(): void;
}

/** Opens the state of a stopped server for inspection. Throws `STORE_DAMAGED`. */
export function openReadOnly(directory: string): ReadOnlyState {
  const states = new LmdbDirectory(directory);
  const name = states.current();
  if (name === null) throw new KvraftError('STORE_DAMAGED', `no kvraft state found in ${directory}`);
  const env = new EnvStates(states.path(name), openEnv(states.path(name), true));
  const reader = new EnvReader(env.current);
  const { position, hasJournal } = reader.positionRecord(states.path(name));
  const unwritten = hasJournal ? readJournal(states.path(name)) : new Generation();
  const range = ({ start, end, reverse = false }: RangeOptions): Iterable<[StateKey, Uint8Array]> =>
    withoutDeleted(
      mergeLayers([unwritten.range(start, end, reverse), reader.range({ start, end, reverse })], reverse),
    );
  const refuse = (): never => {
    throw invalid(`the state in ${directory} is open read-only`);
  };
  const files = readOnlyFiles(states.path(name), refuse);
  return {
    position,
    storage: {
      get(key) {
        const value = unwritten.get(key);
        return value === undefined ? reader.get(key) : (value ?? undefined);
      },
      range: (options) => take(range(options), options.limit ?? Infinity),
      put: refuse,
      delete: refuse,
      files,
    },
    close() {
      files.close();
      void env.close();
    },
  };
}

function* take<T>(items: Iterable<T>, limit: number): Generator<T, undefined> {
  let count = 0;
  if (limit <= 0) return undefined;
  for (const item of items) {
    yield item;
    if (++count >= limit) return undefined;
  }
  return undefined;
}
