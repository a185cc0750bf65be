import { databasePrefix, DEFAULT_DATABASES } from '../../api/redis/request.ts';

/** All further databases share one map, so that a high number allocates no long array. */
const mapOf = (database: number): number => Math.min(database, DEFAULT_DATABASES);
const nameOf = (database: number, key: string): string =>
  database < DEFAULT_DATABASES ? key : databasePrefix(database) + key;

/**
 * The slots (`database.ts`) by their database and key. Consecutive requests of a batch share them.
 *
 * Most reads use one key, so the first is kept outside the maps. Node.js 26 interns a string that is looked up in a `Map`, which takes
 * about as long as finding the key in the store.
 */
export class KnownSlots<Slot> {
  #firstDatabase = -1;
  #firstKey = '';
  #first: Slot | undefined = undefined;
  /** Indexed by `mapOf`. */
  readonly #others: (Map<string, Slot> | undefined)[] = [];

  get(database: number, key: string): Slot | undefined {
    return this.#isFirst(database, key)
      ? this.#first
      : this.#others[mapOf(database)]?.get(nameOf(database, key));
  }

  set(database: number, key: string, slot: Slot): void {
    if (this.#firstDatabase < 0) {
      this.#firstDatabase = database;
      this.#firstKey = key;
    }
    if (this.#isFirst(database, key)) this.#first = slot;
    else (this.#others[mapOf(database)] ??= new Map()).set(nameOf(database, key), slot);
  }

  delete(database: number, key: string): void {
    if (this.#isFirst(database, key)) this.#first = undefined;
    else this.#others[mapOf(database)]?.delete(nameOf(database, key));
  }

  #isFirst(database: number, key: string): boolean {
    return database === this.#firstDatabase && key === this.#firstKey;
  }
}
