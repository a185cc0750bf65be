import { constants } from 'node:os';
import { open, type RootDatabase } from 'lmdb';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { mapBytesFor, mapRefused } from './lmdb-map-size.ts';
import { diskError, UNREAD } from './backend.ts';
import {
  checkDataFile,
  checkDescriptors,
  checkDiskSpace,
  dataFileBytes,
  reserveLockFile,
} from './lmdb-file.ts';
import { LAST_KEY, POSITION_KEY } from './keys.ts';
import { scanKeys, valueKeyOf } from './long-keys.ts';
import { decodePosition, type PositionRecord } from './position-record.ts';
import { openCopy, openValue } from './sealed-value.ts';
import type { RangeOptions, StateKey } from './store.ts';

export type Env = RootDatabase<Uint8Array, StateKey>;
export type ReadTransaction = ReturnType<Env['useReadTransaction']>;
type CursorOptions = NonNullable<Parameters<Env['getRange']>[0]>;

/** The maximum number of entries and bytes that a scan reads ahead before it releases its cursor. */
const READ_AHEAD_ENTRIES_MAX = 256;
const READ_AHEAD_BYTES_MAX = 256 * 1024;

/** After a value of this size, a scan reads only keys for a while, starting with `KEYS_ALONE_MIN` keys. */
const LARGE_VALUE_BYTES = 64 * 1024;
const KEYS_ALONE_MIN = 16;

/** `MDB_PAGE_NOTFOUND` and `MDB_CORRUPTED`. */
const CORRUPTION_CODES: ReadonlySet<unknown> = new Set([-30797, -30796]);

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
  noMemInit: true,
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

/**
 * Returns a handle of the environment whose values are valid only until the next read. For a decoder that promises to copy, the
 * library passes its own buffer with an adjusted `length`. Otherwise it allocates each value, which takes a third of a scan.
 */
const withBorrowedValues = (env: Env): Env =>
  Object.assign(Object.create(env) as Env, {
    decoder: { decode: (bytes: Uint8Array) => bytes },
    decoderCopies: true,
  });

/** The library's own buffer is marked. A value that is too large for it is a copy already. */
const isBorrowed = (value: Uint8Array): boolean => (value as { isGlobal?: boolean }).isGlobal === true;

type PageCounts = Record<'pageSize' | 'treeBranchPageCount' | 'treeLeafPageCount' | 'overflowPages', number>;

/** The size of the pages that hold the environment's latest state. The rest of its file is free for reuse. */
export function usedBytes(env: Env): number {
  const { pageSize, treeBranchPageCount, treeLeafPageCount, overflowPages } = env.getStats() as PageCounts;
  return pageSize * (treeBranchPageCount + treeLeafPageCount + overflowPages);
}

/**
 * Reads one environment, either at its latest state or through a given transaction. Every value is a copy. No
 * cursor stays open between calls, even if the caller abandons a scan. Keys and bounds can have any length.
 */
export class EnvReader {
  readonly #env: Env;
  readonly #borrowing: Env;
  readonly #onDamage: (error: Error) => void;
  readonly #options: { readonly transaction?: ReadTransaction };

  /** A failed read is reported to `onDamage` before it is thrown, because a connection's error handler may catch it. */
  constructor(env: Env, onDamage: (error: Error) => void, transaction?: ReadTransaction) {
    this.#env = env;
    this.#borrowing = withBorrowedValues(env);
    this.#onDamage = onDamage;
    this.#options = transaction === undefined ? {} : { transaction };
  }

  get(key: StateKey): Uint8Array | undefined {
    try {
      const stored = valueKeyOf(key);
      const sealed = this.#env.get(stored, this.#options);
      return sealed === undefined ? undefined : openValue(stored, sealed);
    } catch (error) {
      return this.#fail(error);
    }
  }

  positionRecord(where: string): PositionRecord {
    return decodePosition(this.#env.get(POSITION_KEY, this.#options), where);
  }

  /**
   * With `mayLeaveOut`, most large values are returned as `UNREAD`. A value's size is unknown until it is
   * read, so the scan samples one value after each run of keys.
   */
  range(options: RangeOptions, mayLeaveOut = false): Generator<[StateKey, Uint8Array], undefined> {
    return scanKeys((range) => this.#entries(range, mayLeaveOut), options);
  }

  *#entries(options: RangeOptions, mayLeaveOut: boolean): Generator<[StateKey, Uint8Array], undefined> {
    const { start, end, reverse = false } = options;
    let from: StateKey | null = null;
    let count = 2;
    let keysAlone = KEYS_ALONE_MIN;
    let isLarge = false;
    while (start < end) {
      const cursor = this.#cursorOptions(start, end, reverse, from, isLarge ? keysAlone : count);
      const entries: [StateKey, Uint8Array][] = this.#readNext(cursor, isLarge);
      yield* entries;
      const last: [StateKey, Uint8Array] | undefined = entries.at(-1);
      if (last === undefined) return undefined;
      from = last[0];
      if (isLarge) {
        isLarge = false;
        keysAlone = Math.min(keysAlone * 4, READ_AHEAD_ENTRIES_MAX);
        count = 1;
        continue;
      }
      isLarge = mayLeaveOut && last[1].length >= LARGE_VALUE_BYTES;
      if (!isLarge) keysAlone = KEYS_ALONE_MIN;
      count = Math.min(count * 4, READ_AHEAD_ENTRIES_MAX);
    }
    return undefined;
  }

  /**
   * Returns the cursor options for the next batch. `from` is the last key of the previous batch, or null at the start.
   */
  #cursorOptions(
    start: StateKey,
    end: StateKey,
    reverse: boolean,
    from: StateKey | null,
    limit: number,
  ): CursorOptions {
    const first = reverse ? (from ?? end) : (from ?? start);
    const last = reverse ? start : end;
    return {
      ...this.#options,
      ...bound('start', first),
      ...bound('end', last),
      // A reverse scan begins at `end`, which is exclusive, and stops at `start`, which is inclusive.
      exclusiveStart: reverse || from !== null,
      inclusiveEnd: reverse,
      reverse,
      limit,
    };
  }

  #read(cursor: CursorOptions): [StateKey, Uint8Array][] {
    const entries: [StateKey, Uint8Array][] = [];
    let bytes = 0;
    for (const { key, value } of this.#borrowing.getRange(cursor)) {
      const check = isBorrowed(value) ? openCopy : openValue;
      entries.push([key, key === POSITION_KEY ? UNREAD : check(key, value)]);
      bytes += key.length + value.length;
      if (bytes >= READ_AHEAD_BYTES_MAX) break;
    }
    return entries;
  }

  #readNext(cursor: CursorOptions, isKeysOnly: boolean): [StateKey, Uint8Array][] {
    try {
      return isKeysOnly ? this.#readKeys(cursor) : this.#read(cursor);
    } catch (error) {
      return this.#fail(error);
    }
  }

  #fail(cause: unknown): never {
    const { code } = Object(cause) as { code?: unknown };
    const error = CORRUPTION_CODES.has(code) ? diskError(cause, 'the state is damaged') : cause;
    this.#onDamage(error as Error);
    throw error;
  }

  #readKeys(cursor: CursorOptions): [StateKey, Uint8Array][] {
    return Array.from(this.#env.getKeys(cursor), (key) => [key, UNREAD]);
  }
}

/** The library rejects an empty key and cannot encode a key above all others. */
function bound(name: 'start' | 'end', key: StateKey): { start?: StateKey; end?: StateKey } {
  if (key >= LAST_KEY) return {};
  return { [name]: key === '' ? '\0' : key };
}
