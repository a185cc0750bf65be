/**
 * The keys of the changes that nobody was told of yet. To read them from the history again would take a twentieth of a write, wherever
 * there is a single watch.
 */
export class FreshKeys {
  #keys: string[] = [];
  /** The version of the last one. */
  #last = 0;

  add(version: number, key: string): void {
    // A snapshot or a restore has come between.
    if (version !== this.#last + 1) this.clear();
    this.#keys.push(key);
    this.#last = version;
  }

  /** Those of the versions from `first` through `last`, which is the newest; null: they are not all here. */
  between(first: number, last: number): readonly string[] | null {
    const skipped = this.#keys.length - (last + 1 - first);
    return last === this.#last && skipped >= 0 ? this.#keys.slice(skipped) : null;
  }

  clear(): void {
    this.#keys = [];
  }
}
