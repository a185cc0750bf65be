/**
 * The positions of the cursors that scripts have issued or were given. Every replica runs a script, so these are replicated. They
 * are kept in memory, and written through to rows of the Redis state:
 *
 *     cursor/                       the last sequence number
 *     cursor/<cursor> 0x20 <user>   <sequence number> 0x20 <pool> 0x20 <position>
 */
import { copyText } from '../../../api/redis/encoding.ts';
import { bytesOf, encodeUtf8, textOf } from '../../../base/byte-strings.ts';
import type { StateStorage } from '../../../replication/store/store.ts';
import { namespaces, prefixRange } from '../../namespaces.ts';
import type { StateHash } from '../../state-hash.ts';
import { CursorPool } from './pool.ts';

const ROWS = `${namespaces.redis}cursor/`;

/** The sizes decide which cursors are lost, so changing one needs a new release. */
const POOL_BYTES_MAX = 2 * 1_024 * 1_024;
export const CURSOR_OVERHEAD_BYTES = 256;

/** A cursor is `passed` once its scan has continued. Those are kept apart, so that a fast scan does not evict the cursor of a slow one. */
export type PoolName = 'latest' | 'passed';

/** The name of a server's own request. `findCommand` refuses a name with `|`, so no client or script can send it. */
export const KEEP_CURSORS = 'scan|keep';

/** The fields that `StoredCursors.keep` takes for one cursor. */
export const cursorFields = (user: string, cursor: string, pool: PoolName, position: string): string[] => [
  nameOf(user, cursor),
  pool,
  position,
];

const nameOf = (user: string, cursor: string): string => `${cursor} ${encodeUtf8(user)}`;

interface Entry {
  readonly position: string;
  readonly bytes: number;
}

/** What the service uses. Only log entries change the state. */
export type StoredCursorsView = Pick<StoredCursors, 'positionOf'>;

export class StoredCursors {
  readonly #storage: StateStorage;
  readonly #hash: StateHash;
  readonly #pools: Readonly<Record<PoolName, CursorPool<Entry>>>;
  #sequence = 0;

  constructor(storage: StateStorage, hash: StateHash) {
    this.#storage = storage;
    this.#hash = hash;
    const pool = (): CursorPool<Entry> => new CursorPool(POOL_BYTES_MAX, (name) => this.#write(name, null));
    this.#pools = { latest: pool(), passed: pool() };
  }

  positionOf(user: string, cursor: string): string | undefined {
    const name = nameOf(user, cursor);
    return (this.#pools.latest.get(name) ?? this.#pools.passed.get(name))?.position;
  }

  /** Stores the `cursorFields` of any number of cursors as the newest of their pools. */
  keep(fields: readonly string[]): void {
    if (fields.length === 0) return;
    for (let at = 0; at < fields.length; at += 3) {
      const [name = '', pool = '', position = ''] = fields.slice(at, at + 3);
      for (const each of Object.values(this.#pools)) each.take(name);
      this.#write(name, `${++this.#sequence} ${pool} ${position}`);
      this.#remember(name, pool, position);
    }
    this.#write('', String(this.#sequence));
  }

  load(): void {
    for (const pool of Object.values(this.#pools)) pool.clear();
    this.#sequence = 0;
    const rows: { sequence: number; name: string; pool: string; position: string }[] = [];
    for (const [key, bytes] of this.#storage.range(prefixRange(ROWS))) {
      const [sequence, pool = '', position = ''] = textOf(bytes).split(' ');
      if (key === ROWS) this.#sequence = Number(sequence);
      else rows.push({ sequence: Number(sequence), name: key.slice(ROWS.length), pool, position });
    }
    rows.sort((a, b) => a.sequence - b.sequence);
    for (const { name, pool, position } of rows) this.#remember(name, pool, position);
  }

  #remember(name: string, pool: string, position: string): void {
    const entry = { position: copyText(position), bytes: CURSOR_OVERHEAD_BYTES + position.length };
    this.#pools[pool === 'passed' ? pool : 'latest'].add(name, entry);
  }

  #write(name: string, text: string | null): void {
    this.#hash.replaceEntry(this.#storage, ROWS + name, text === null ? undefined : bytesOf(text));
  }
}
