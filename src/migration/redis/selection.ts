/** The databases of an import. All code of the import uses the numbers of Redis, and `translating` converts them for kvraft. */
import { databaseNumbers, DEFAULT_DATABASES, type Send } from '../../api/collections/commands.ts';
import type { RedisAccess } from '../../client/collections.ts';
import { invalid } from '../../common/errors.ts';
import { DatabaseMap } from '../database-map.ts';

export const LIBRARIES_NOT_COPIED =
  'Redis has functions, which are not copied: the import needs a kvraft user who can run FUNCTION';

export class Selection {
  /** Whether the function libraries of Redis are imported. The import sets this once it knows that its user can list those of kvraft. */
  includesLibraries = false;
  /** The databases of Redis that are imported. */
  readonly databases: readonly number[];
  readonly map: DatabaseMap;
  readonly #chosen: readonly number[] | null;
  readonly #count: number;

  /** `chosen` are the databases that the user has named, or null for all. `count` is the number of databases in kvraft. */
  constructor(chosen: readonly number[] | null, map = new DatabaseMap(), count = DEFAULT_DATABASES) {
    this.#count = count;
    this.#chosen = chosen;
    this.map = map;
    const wanted = chosen ?? [...new Set([...databaseNumbers(count), ...map.sources])];
    this.databases = wanted.filter((database) => this.obstacleTo(database) === null);
    for (const database of [...(chosen ?? []), ...map.sources].sort((a, b) => a - b)) {
      const obstacle = this.obstacleTo(database);
      if (this.wants(database) && obstacle !== null)
        throw invalid(`cannot import database ${database}, because ${obstacle}`);
      if (!this.wants(database) && map.targetOf(database) !== database)
        throw invalid(`--map-db names database ${database}, which is not imported`);
    }
  }

  /** Whether the import writes all databases of kvraft. */
  get includesAll(): boolean {
    return this.databases.length === this.#count;
  }

  /** The databases of kvraft that the import writes. */
  get targets(): number[] {
    return this.databases.map((database) => this.map.targetOf(database));
  }

  /** Whether the user expects the keys of this database in kvraft. */
  wants(database: number): boolean {
    return this.#chosen?.includes(database) ?? true;
  }

  /** Returns why kvraft has no database for this one, or null. */
  obstacleTo(database: number): string | null {
    if (this.map.targetOf(database) >= this.#count)
      return `kvraft has only the databases 0 to ${this.#count - 1} (the setting redisDatabases)`;
    const other = this.map.sourceOf(this.map.targetOf(database));
    return other === database ? null : `--map-db gives its number to database ${other}`;
  }

  translating({ send, write }: RedisAccess): RedisAccess {
    const { map } = this;
    if (map.isIdentity) return { send, write };
    const translate = (args: readonly string[]): readonly string[] => {
      const at = databaseArgument((args[0] ?? '').toLowerCase(), args);
      return at === null ? args : args.with(at, String(map.targetOf(Number(args[at]))));
    };
    const through =
      (next: Send): Send =>
      (database, commands, purpose) =>
        next(map.targetOf(database), commands.map(translate), purpose);
    return { send: through(send), write: through(write) };
  }
}

/** The index of the argument that names a database, or null. `name` is in lower case. */
export function databaseArgument(name: string, args: readonly string[]): number | null {
  if (name === 'select') return 1;
  if (name === 'move') return 2;
  const at = name === 'copy' ? args.findLastIndex((arg) => arg.toLowerCase() === 'db') : -1;
  return at >= 3 ? at + 1 : null;
}
