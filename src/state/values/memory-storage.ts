import { assert } from '../../base/assert.ts';
import { SortedKeys } from '../../base/sorted-keys.ts';
import { EntryFiles } from '../../common/state-files.ts';
import type { RangeOptions, StateKey, StateStorage } from '../../storage/store/store.ts';

/** A `StateStorage` on the heap. */
export class MemoryStorage implements StateStorage {
  readonly #values = new Map<StateKey, Uint8Array>();
  readonly #keys = new SortedKeys();
  readonly files = new EntryFiles(this);

  get size(): number {
    return this.#values.size;
  }

  get(key: StateKey): Uint8Array | undefined {
    return this.#values.get(key);
  }

  put(key: StateKey, value: Uint8Array): void {
    const { size } = this.#values;
    this.#values.set(key, Buffer.from(value));
    if (this.#values.size > size) this.#keys.add(key);
  }

  delete(key: StateKey): void {
    if (this.#values.delete(key)) this.#keys.remove(key);
  }

  *range({
    start,
    end,
    reverse = false,
    limit = Infinity,
  }: RangeOptions): IterableIterator<[StateKey, Uint8Array]> {
    let left = limit;
    for (const key of this.#keys.scan(start, end, reverse)) {
      if (left-- <= 0) return;
      const value = this.#values.get(key);
      assert(value !== undefined, 'every sorted key has a value');
      yield [key, value];
    }
  }

  /** An independent storage with the same keys and copies of the values. */
  copy(): MemoryStorage {
    const copy = new MemoryStorage();
    for (const [key, value] of this.#values) copy.put(key, value);
    return copy;
  }
}
