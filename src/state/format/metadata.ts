import type { StateKey, StateStorage } from '../../storage/store/store.ts';
import { namespaces } from './namespaces.ts';
import type { StateHash } from './state-hash.ts';

/** The names of all metadata entries. */
const names = [
  'alarms',
  'archived',
  'backup',
  'backupReport',
  'backupSchedule',
  'changeLimit',
  'clock',
  'diskLimit',
  'expiryMigration',
  'libraryChanges',
  'memberMemory',
  'nearlyFull',
  'redisCompaction',
  'redisFlushes',
  'redisImport',
  'reservedDatabases',
  'restore',
  'restoredFrom',
  'restoredVersion',
  'restoreHold',
  'tombstones',
  'settings',
] as const;
type Name = (typeof names)[number];

/** Yields the storage entries of all metadata in a state. */
export function* metadataEntries(state: Pick<StateStorage, 'get'>): IterableIterator<[StateKey, Uint8Array]> {
  for (const name of names) {
    const bytes = state.get(metadataKey(name));
    if (bytes !== undefined) yield [metadataKey(name), bytes];
  }
}

export const metadataKey = (name: Name): StateKey => namespaces.machine + name;

/** Returns the metadata entry with this name in a state, or null if there is none. */
// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the caller asserts the stored type
export function readMetadata<T>(state: Pick<StateStorage, 'get'>, name: Name): T | null {
  const bytes = state.get(metadataKey(name));
  return bytes === undefined ? null : (JSON.parse(Buffer.from(bytes).toString('utf8')) as T);
}

/**
 * A small value that the machine stores next to its header. It changes rarely, so it is stored as human-readable JSON.
 */
export class MetadataEntry<T> {
  readonly #storage: StateStorage;
  readonly #hash: StateHash;
  readonly #name: Name;
  #value: T | null = null;

  constructor(storage: StateStorage, hash: StateHash, name: Name) {
    this.#storage = storage;
    this.#hash = hash;
    this.#name = name;
  }

  get value(): T | null {
    return this.#value;
  }

  set value(value: T) {
    this.#hash.replaceEntry(
      this.#storage,
      metadataKey(this.#name),
      Buffer.from(JSON.stringify(value), 'utf8'),
    );
    this.#value = value;
  }

  load(): void {
    this.#value = readMetadata(this.#storage, this.#name);
  }
}
