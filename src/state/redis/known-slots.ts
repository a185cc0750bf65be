import { Collection } from './collection.ts';
import type { Slot } from './slot.ts';

/**
 * The slots by their database and key. Consecutive requests of a batch share them.
 *
 * Node.js 26 interns a string that is looked up in a `Map`, which takes about as long as finding the key in the store. Most requests
 * use one key, so the newest slot stays outside the maps, and enters them only if it is still needed or is costly to decode again.
 */
export class KnownSlots {
  #newestDatabase = -1;
  #newestKey = '';
  #newest: Slot | undefined = undefined;
  #others: Map<number, Map<string, Slot>> | null = null;

  get(database: number, key: string): Slot | undefined {
    return key === this.#newestKey && database === this.#newestDatabase
      ? this.#newest
      : this.#others?.get(database)?.get(key);
  }

  /** `user` is the `Slot.usedBy` of the current request. */
  set(database: number, key: string, slot: Slot, user: object): void {
    const newest = this.#newest;
    if (newest !== undefined && (newest.usedBy === user || hasPages(newest)))
      (this.#others ??= new Map())
        .getOrInsertComputed(this.#newestDatabase, newMap)
        .set(this.#newestKey, newest);
    this.#newestDatabase = database;
    this.#newestKey = key;
    this.#newest = slot;
  }
}

const newMap = (): Map<string, Slot> => new Map();

const hasPages = ({ value }: Slot): boolean => value instanceof Collection && value.id !== 0;
