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
  /** Indexed by the database. */
  readonly #others: (Map<string, Slot> | undefined)[] = [];

  get(database: number, key: string): Slot | undefined {
    return this.#isFirst(database, key) ? this.#first : this.#others[database]?.get(key);
  }

  set(database: number, key: string, slot: Slot): void {
    if (this.#firstDatabase < 0) {
      this.#firstDatabase = database;
      this.#firstKey = key;
    }
    if (this.#isFirst(database, key)) this.#first = slot;
    else (this.#others[database] ??= new Map()).set(key, slot);
  }

  delete(database: number, key: string): void {
    if (this.#isFirst(database, key)) this.#first = undefined;
    else this.#others[database]?.delete(key);
  }

  #isFirst(database: number, key: string): boolean {
    return database === this.#firstDatabase && key === this.#firstKey;
  }
}
