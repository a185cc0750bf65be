import { open, type RootDatabase } from 'lmdb';
import { PRIVATE_FILE } from '../base/private-files.ts';
import { diskError, UNREAD } from './backend.ts';
import { checkDataFile, checkRoom, reserveLockFile } from './lmdb-file.ts';
import { KEY_BYTES_MAX, LAST_KEY, POSITION_KEY, storableBound } from './keys.ts';
import { decodePosition, type PositionRecord } from './position-record.ts';
import { openValue } from './sealed-value.ts';
import type { RangeOptions, StateKey } from './store.ts';

export type Env = RootDatabase<Uint8Array, StateKey>;
export type ReadTransaction = ReturnType<Env['useReadTransaction']>;
type Walk = NonNullable<Parameters<Env['getRange']>[0]>;

/**
 * Address space for one environment, not disk or memory. Far above any state, so that the map never moves while
 * somebody reads; small enough that two fit into 39 bits, which is all that some ARM kernels give.
 */
const MAP_BYTES = 2 ** 37;

/** Entries and bytes that a walk reads ahead before it lets go of its cursor. */
const READ_AHEAD_ENTRIES_MAX = 256;
const READ_AHEAD_BYTES_MAX = 256 * 1024;

/** Behind a value of this length a walk reads keys alone for a while, so many at first. */
const LONG_VALUE_BYTES = 64 * 1024;
const KEYS_ALONE_MIN = 16;

/** Keys as bytes, one a character, so that LMDB's order is that of the strings. */
const keyEncoder = {
  writeKey(key: StateKey, target: Buffer, start: number): number {
    // The library asks again with a larger buffer after a RangeError; `write` alone would cut the key off.
    if (start + key.length > target.length) throw new RangeError('no room for the key');
    return start + target.write(key, start, 'latin1');
  },
  readKey: (source: Buffer, start: number, end: number): StateKey => source.toString('latin1', start, end),
};

/**
 * Two of them, and the `commitError` of its errors, the library does not document: package.json names its exact version. The tests of
 * the store and of full disks show whether they still do the same in another one.
 */
type EnvOptions = Parameters<typeof open>[0] & {
  readonly permissionsMode: number;
  readonly batchStartThreshold: number;
};

const ENV_OPTIONS = {
  noSubdir: false,
  mapSize: MAP_BYTES,
  keyEncoder,
  encoding: 'binary',
  compression: false,
  noMemInit: true,
  permissionsMode: PRIVATE_FILE,
  // Synced before it is visible: with overlapping sync a killed process may come back without what was read.
  overlappingSync: false,
  // A batch is not begun before it is whole: once begun, it would wait for the rest from a thread that may end.
  eventTurnBatching: false,
  batchStartThreshold: Number.MAX_SAFE_INTEGER,
} as const;

/** Opens the environment in a folder. All openers of one process share it. */
export function openEnv(folder: string, readOnly: boolean): Env {
  const options: EnvOptions = { ...ENV_OPTIONS, path: folder, readOnly };
  const isNew = !checkDataFile(folder);
  try {
    if (!readOnly) {
      if (isNew) checkRoom(folder);
      reserveLockFile(folder);
    }
    return open<Uint8Array, StateKey>(options);
  } catch (error) {
    throw diskError(error, `cannot open the state in ${folder}`);
  }
}

/**
 * Reads of one environment: of its newest state, or of the one that a transaction holds. Every value is a copy in
 * memory of its own, and no cursor stays open between two calls, whoever abandons a walk half-way. What is asked for may be
 * longer than any key: clients choose it, and the library throws.
 */
export class EnvReader {
  readonly #env: Env;
  readonly #onDamage: (error: Error) => void;
  readonly #options: { readonly transaction?: ReadTransaction };

  /** A failed read is reported before it is thrown, because the guard of a connection may catch it. */
  constructor(env: Env, onDamage: (error: Error) => void, transaction?: ReadTransaction) {
    this.#env = env;
    this.#onDamage = onDamage;
    this.#options = transaction === undefined ? {} : { transaction };
  }

  get(key: StateKey): Uint8Array | undefined {
    try {
      const sealed = key.length > KEY_BYTES_MAX ? undefined : this.#env.get(key, this.#options);
      return sealed === undefined ? undefined : openValue(key, sealed);
    } catch (error) {
      return this.#fail(error);
    }
  }

  positionRecord(where: string): PositionRecord {
    return decodePosition(this.#env.get(POSITION_KEY, this.#options), where);
  }

  /**
   * With `mayLeaveOut`, most long values are `UNREAD`. Whether the next one is long cannot be known without reading it: one is read
   * after each stretch of keys.
   */
  *range(options: RangeOptions, mayLeaveOut = false): Generator<[StateKey, Uint8Array], undefined> {
    const { reverse = false } = options;
    const start = storableBound(options.start);
    const end = storableBound(options.end);
    let from: StateKey | null = null;
    let count = 2;
    let keysAlone = KEYS_ALONE_MIN;
    let isLong = false;
    while (start < end) {
      const walk = this.#walk(start, end, reverse, from, isLong ? keysAlone : count);
      const entries: [StateKey, Uint8Array][] = this.#readNext(walk, isLong);
      for (const entry of entries) {
        if (entry[0] !== POSITION_KEY) yield entry;
      }
      const last: [StateKey, Uint8Array] | undefined = entries.at(-1);
      if (last === undefined) return undefined;
      from = last[0];
      if (isLong) {
        isLong = false;
        keysAlone = Math.min(keysAlone * 4, READ_AHEAD_ENTRIES_MAX);
        count = 1;
        continue;
      }
      isLong = mayLeaveOut && last[1].length >= LONG_VALUE_BYTES;
      if (!isLong) keysAlone = KEYS_ALONE_MIN;
      count = Math.min(count * 4, READ_AHEAD_ENTRIES_MAX);
    }
    return undefined;
  }

  /** To the next entries; `from` is the last one before, null at the beginning. */
  #walk(start: StateKey, end: StateKey, reverse: boolean, from: StateKey | null, limit: number): Walk {
    const first = reverse ? (from ?? end) : (from ?? start);
    const last = reverse ? start : end;
    return {
      ...this.#options,
      ...bound('start', first),
      ...bound('end', last),
      // Downwards, the given end is where the walk begins and does not count, and the given start does.
      exclusiveStart: reverse || from !== null,
      inclusiveEnd: reverse,
      reverse,
      limit,
    };
  }

  #read(walk: Walk): [StateKey, Uint8Array][] {
    const entries: [StateKey, Uint8Array][] = [];
    let bytes = 0;
    for (const { key, value } of this.#env.getRange(walk)) {
      entries.push([key, key === POSITION_KEY ? value : openValue(key, value)]);
      bytes += key.length + value.length;
      if (bytes >= READ_AHEAD_BYTES_MAX) break;
    }
    return entries;
  }

  #readNext(walk: Walk, isKeysOnly: boolean): [StateKey, Uint8Array][] {
    try {
      return isKeysOnly ? this.#readKeys(walk) : this.#read(walk);
    } catch (error) {
      return this.#fail(error);
    }
  }

  #fail(error: unknown): never {
    this.#onDamage(error as Error);
    throw error;
  }

  #readKeys(walk: Walk): [StateKey, Uint8Array][] {
    return Array.from(this.#env.getKeys(walk), (key) => [key, UNREAD]);
  }
}

/** The library takes no empty key, and has no bytes for a key above all others. */
function bound(name: 'start' | 'end', key: StateKey): { start?: StateKey; end?: StateKey } {
  if (key >= LAST_KEY) return {};
  return { [name]: key === '' ? '\0' : key };
}
