/** The size of each of the two generations. A machine that runs a server has at least this much page cache. */
const GENERATION_BYTES = 32 * 1024 * 1024;

/** The ids of the fetches whose data is probably still in the page cache. The least recently used ones are dropped. */
export class RecentFetches {
  #new = new Set<number>();
  #old = new Set<number>();
  #bytes = 0;

  /** Returns true if the fetch is recent, and then keeps it for longer. */
  use(id: number, bytes: number): boolean {
    if (this.#new.has(id)) return true;
    if (!this.#old.has(id)) return false;
    this.add(id, bytes);
    return true;
  }

  add(id: number, bytes: number): void {
    if (this.#bytes >= GENERATION_BYTES) {
      this.#old = this.#new;
      this.#new = new Set();
      this.#bytes = 0;
    }
    this.#new.add(id);
    this.#bytes += bytes;
  }
}
