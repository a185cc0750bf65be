/**
 * The replicated function libraries. Each is one row of the Redis state, `library/<name>`, which a backup contains unchanged:
 *
 *     the code; the number of functions; for each, its name, its flags as bits, and 0, or 1 and its description
 *
 * A row has no digest, so a backup cannot make two libraries share an entry of the cache of images.
 */
import { encodeNumber, encodeText, Malformed, Reader } from '../../api/redis/encoding.ts';
import { bytesOf, textOf } from '../../base/byte-strings.ts';
import { limits } from '../../common/limits.ts';
import type { SavedState, StateKey, StateStorage } from '../../storage/store/store.ts';
import { MetadataEntry, readMetadata } from '../format/metadata.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import type { StateHash } from '../format/state-hash.ts';

export const LIBRARY_ROWS = `${namespaces.redis}library/`;

/** The memory of a decoded library or function, besides its texts. */
const OVERHEAD_BYTES = 256;

export const isValidName = (name: string): boolean => /^\w+$/.test(name);

export const INVALID_NAME =
  'Library names can only contain letters, numbers, or underscores(_) and must be at least one character long';

export const TOO_LARGE = `the function libraries would exceed the limit of ${limits.redisLibrariesBytesMax} bytes`;

export interface FunctionInfo {
  readonly name: string;
  /** One bit for each of the `FLAGS` of scripts. */
  readonly flags: number;
  readonly description: string | null;
}

export interface Library {
  readonly name: string;
  /** Includes the shebang line. */
  readonly code: string;
  readonly functions: readonly FunctionInfo[];
}

export const sizeOfFunction = ({ name, description }: FunctionInfo): number =>
  OVERHEAD_BYTES + name.length + (description?.length ?? 0);

/** What a library counts toward `limits.redisLibrariesBytesMax`. */
const sizeOf = ({ code, functions }: Library): number =>
  functions.reduce((sum, info) => sum + sizeOfFunction(info), OVERHEAD_BYTES + code.length);

function encodeLibrary({ code, functions }: Library): Uint8Array {
  const encode = ({ name, flags, description }: FunctionInfo): string =>
    encodeText(name) +
    encodeNumber(flags) +
    (description === null ? encodeNumber(0) : encodeNumber(1) + encodeText(description));
  return bytesOf(encodeText(code) + encodeNumber(functions.length) + functions.map(encode).join(''));
}

/** Returns null unless the entry is the valid row of a library. */
export function decodeLibrary(key: StateKey, bytes: Uint8Array): Library | null {
  const name = key.slice(LIBRARY_ROWS.length);
  if (!key.startsWith(LIBRARY_ROWS) || !isValidName(name) || name.length > limits.redisLibraryNameBytesMax)
    return null;
  const reader = new Reader(textOf(bytes));
  try {
    const code = reader.text();
    const functions = reader.list(() => ({
      name: reader.text(),
      flags: reader.number(),
      description: reader.number() === 0 ? null : reader.text(),
    }));
    return reader.isAtEnd && code.length <= limits.redisScriptTextBytesMax ? { name, code, functions } : null;
  } catch (error) {
    if (error instanceof Malformed) return null;
    throw error;
  }
}

export const libraryEntries = (state: Pick<SavedState, 'range'>): Iterable<[StateKey, Uint8Array]> =>
  state.range(prefixRange(LIBRARY_ROWS));

export const savedLibraries = (state: Pick<SavedState, 'range'>): Library[] =>
  [...libraryEntries(state)].flatMap(([key, bytes]) => decodeLibrary(key, bytes) ?? []);

/** See `Libraries.changeCount`. */
export const savedLibraryChanges = (state: Pick<StateStorage, 'get'>): number =>
  readMetadata<number>(state, 'libraryChanges') ?? 0;

/** An immutable set of libraries. */
export class Catalog {
  /** Sorted by name. */
  readonly libraries: readonly Library[];
  readonly functionCount: number;
  readonly bytes: number;
  readonly #functions = new Map<string, readonly [Library, FunctionInfo]>();

  constructor(libraries: readonly Library[] = []) {
    this.libraries = libraries.toSorted((a, b) => (a.name < b.name ? -1 : 1));
    this.bytes = libraries.reduce((sum, library) => sum + sizeOf(library), 0);
    for (const library of this.libraries)
      for (const info of library.functions) this.#functions.set(info.name.toLowerCase(), [library, info]);
    this.functionCount = this.#functions.size;
  }

  get(name: string): Library | undefined {
    return this.libraries.find((library) => library.name === name);
  }

  /** Unlike the names of libraries, those of functions ignore case. */
  find(functionName: string): readonly [Library, FunctionInfo] | undefined {
    return this.#functions.get(functionName.toLowerCase());
  }

  /** The libraries that another catalog lacks, or has in another version. */
  notIn(other: Catalog): Library[] {
    const others = new Set(other.libraries);
    return this.libraries.filter((library) => !others.has(library));
  }
}

export class Libraries {
  catalog = new Catalog();
  readonly #storage: StateStorage;
  readonly #hash: StateHash;
  readonly #changes: MetadataEntry<number>;

  constructor(storage: StateStorage, hash: StateHash) {
    this.#storage = storage;
    this.#hash = hash;
    this.#changes = new MetadataEntry(storage, hash, 'libraryChanges');
  }

  /** Libraries take no versions, so a dump needs this count to know whether it is outdated. */
  get changeCount(): number {
    return this.#changes.value ?? 0;
  }

  load(): void {
    this.#changes.load();
    this.catalog = new Catalog(savedLibraries(this.#storage));
  }

  replace(next: Catalog): void {
    const [removed, added] = [this.catalog.notIn(next), next.notIn(this.catalog)];
    if (removed.length + added.length === 0) return;
    for (const { name } of removed) this.#hash.replaceEntry(this.#storage, LIBRARY_ROWS + name, undefined);
    for (const each of added)
      this.#hash.replaceEntry(this.#storage, LIBRARY_ROWS + each.name, encodeLibrary(each));
    this.#changes.value = this.changeCount + 1;
    this.catalog = next;
  }

  /** Adds libraries of a backup. They replace those that have one of their names or functions. */
  restore(libraries: readonly Library[]): void {
    const { catalog } = this;
    const added = new Map(libraries.map((library) => [library.name, library]));
    const rivals = new Set(
      libraries.flatMap(({ functions }) => functions.map(({ name }) => catalog.find(name)?.[0])),
    );
    const kept = catalog.libraries.filter((each) => !added.has(each.name) && !rivals.has(each));
    this.replace(new Catalog([...kept, ...added.values()]));
  }
}
