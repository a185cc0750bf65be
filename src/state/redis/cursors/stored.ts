/**
 * The positions of the cursors that scripts have issued or were given. Every replica runs a script, so these are replicated. They
 * are kept in memory, and written through to rows of the Redis state:
 *
 *     cursor/                       the last sequence number
 *     cursor/<cursor> 0x20 <user>   <sequence number> 0x20 <pool> 0x20 <position> 0x20 <database, or nothing>
 */
import { copyText } from '../../../api/redis/encoding.ts';
import { databasePrefix } from '../../../api/redis/request.ts';
import { bytesOf, encodeUtf8, textOf } from '../../../base/byte-strings.ts';
import type { StateStorage } from '../../../storage/store/store.ts';
import type { Permissions } from '../../access/permissions.ts';
import { namespaces, prefixRange } from '../../format/namespaces.ts';
import type { StateHash } from '../../format/state-hash.ts';
import { keyAtPosition } from './format.ts';
import { CursorPool } from './pool.ts';

const ROWS = `${namespaces.redis}cursor/`;

/** The sizes decide which cursors are lost, so changing one needs a new release. */
const POOL_BYTES_MAX = 2 * 1_024 * 1_024;
const CURSOR_OVERHEAD_BYTES = 256;
/** What one request adds to a pool. No quota covers these writes. */
const ADDED_MAX = 1_024;
const ADDED_POSITION_BYTES_MAX = 256 * 1_024;

/** Where a scan continues. */
export interface ScanPoint {
  readonly position: string;
  /** The database in which the key was found. Null for the cursor of a Redis port, which only its own user can look up. */
  readonly database: number | null;
}

export const bytesOfPoint = ({ position }: ScanPoint): number => CURSOR_OVERHEAD_BYTES + position.length;

export type Cursors = readonly (readonly [cursor: string, point: ScanPoint])[];

/** The last of the cursors, as many as one request can add to a pool. */
export function storable(cursors: Cursors): Cursors {
  const last = cursors.slice(-ADDED_MAX);
  let bytes = 0;
  return last.slice(
    1 + last.findLastIndex(([, { position }]) => (bytes += position.length) > ADDED_POSITION_BYTES_MAX),
  );
}

/** A cursor is `passed` once its scan has continued. Those are kept apart, so that a fast scan does not evict the cursor of a slow one. */
export type PoolName = 'latest' | 'passed';

/** The name of a server's own request. `findCommand` refuses a name with `|`, so no client or script can send it. */
export const KEEP_CURSORS = 'scan|keep';

/** The fields that `StoredCursors.keep` takes. */
export const cursorFields = (user: string, pool: PoolName, cursors: Cursors): string[] =>
  cursors.flatMap(([cursor, { position, database }]) => [
    nameOf(user, cursor),
    pool,
    position,
    String(database ?? ''),
  ]);

const nameOf = (user: string, cursor: string): string => `${cursor} ${encodeUtf8(user)}`;

const cursorOf = (name: string): string => name.slice(0, name.indexOf(' '));

interface Entry extends ScanPoint {
  readonly bytes: number;
}

/** What the service uses. Only log entries change the state. */
export interface StoredCursorsView {
  /** `StoredCursors.find` with the user's current permissions. */
  positionOf(user: string, cursor: string): string | undefined;
}

export class StoredCursors {
  readonly #storage: StateStorage;
  readonly #hash: StateHash;
  readonly #pools: Readonly<Record<PoolName, CursorPool<Entry>>>;
  /** The names in both pools, by cursor. */
  readonly #names = new Map<string, Set<string>>();
  #sequence = 0;

  constructor(storage: StateStorage, hash: StateHash) {
    this.#storage = storage;
    this.#hash = hash;
    const pool = (): CursorPool<Entry> => new CursorPool(POOL_BYTES_MAX, (name) => this.#remove(name));
    this.#pools = { latest: pool(), passed: pool() };
  }

  /**
   * Looks up a cursor. That of another user is found only with permission to read the key at its position: a cursor is a hash of that
   * key, so anyone could otherwise test whether a key with a guessed name exists.
   */
  find(user: string, permissions: Permissions | null, cursor: string): ScanPoint | undefined {
    const isReadable = (point: ScanPoint | undefined): boolean =>
      point !== undefined &&
      point.database !== null &&
      permissions?.mayUse('read', databasePrefix(point.database) + keyAtPosition(point.position)) !== false;
    // The order of the set differs after a restart.
    return (
      this.#get(nameOf(user, cursor)) ??
      [...(this.#names.get(cursor) ?? [])]
        .sort()
        .map((name) => this.#get(name))
        .find(isReadable)
    );
  }

  /** Stores the `cursorFields` of any number of cursors as the newest of their pools. */
  keep(fields: readonly string[]): void {
    if (fields.length === 0) return;
    for (let at = 0; at < fields.length; at += 4) {
      const [name = '', pool = '', position = '', database = ''] = fields.slice(at, at + 4);
      for (const each of Object.values(this.#pools)) each.take(name);
      this.#write(name, `${++this.#sequence} ${pool} ${position} ${database}`);
      this.#remember(name, pool, position, database);
    }
    this.#write('', String(this.#sequence));
  }

  load(): void {
    for (const pool of Object.values(this.#pools)) pool.clear();
    this.#names.clear();
    this.#sequence = 0;
    const rows: { sequence: number; name: string; pool: string; position: string; database: string }[] = [];
    for (const [key, bytes] of this.#storage.range(prefixRange(ROWS))) {
      const [sequence, pool = '', position = '', database = ''] = textOf(bytes).split(' ');
      if (key === ROWS) this.#sequence = Number(sequence);
      else rows.push({ sequence: Number(sequence), name: key.slice(ROWS.length), pool, position, database });
    }
    rows.sort((a, b) => a.sequence - b.sequence);
    for (const { name, pool, position, database } of rows) this.#remember(name, pool, position, database);
  }

  #get(name: string): Entry | undefined {
    return this.#pools.latest.get(name) ?? this.#pools.passed.get(name);
  }

  #remember(name: string, pool: string, position: string, database: string): void {
    const point = { position: copyText(position), database: database === '' ? null : Number(database) };
    const copy = copyText(name);
    this.#names.set(cursorOf(copy), (this.#names.get(cursorOf(copy)) ?? new Set<string>()).add(copy));
    this.#pools[pool === 'passed' ? pool : 'latest'].add(name, { ...point, bytes: bytesOfPoint(point) });
  }

  #remove(name: string): void {
    const names = this.#names.get(cursorOf(name));
    if (names?.delete(name) === true && names.size === 0) this.#names.delete(cursorOf(name));
    this.#write(name, null);
  }

  #write(name: string, text: string | null): void {
    this.#hash.replaceEntry(this.#storage, ROWS + name, text === null ? undefined : bytesOf(text));
  }
}
