import { copyText } from '../../../api/redis/encoding.ts';

interface Owned<T> {
  readonly user: string;
  readonly entries: Map<string, T>;
  bytes: number;
}

const userOf = (name: string): string => name.slice(name.indexOf(' ') + 1);

/** Entries by the names of their chains, within a size. The oldest of the user with the most bytes are evicted. */
export class CursorPool<T extends { readonly bytes: number }> {
  readonly #byUser = new Map<string, Owned<T>>();
  readonly #bytesMax: number;
  readonly #onRemoved: (name: string, entry: T) => void;
  #bytes = 0;

  /** `onRemoved` is called for each entry that is taken or evicted. */
  constructor(bytesMax: number, onRemoved: (name: string, entry: T) => void) {
    this.#bytesMax = bytesMax;
    this.#onRemoved = onRemoved;
  }

  get(name: string): T | undefined {
    return this.#byUser.get(userOf(name))?.entries.get(name);
  }

  take(name: string): T | undefined {
    const owned = this.#byUser.get(userOf(name));
    const entry = owned?.entries.get(name);
    if (owned === undefined || entry === undefined) return undefined;
    owned.entries.delete(name);
    owned.bytes -= entry.bytes;
    this.#bytes -= entry.bytes;
    if (owned.entries.size === 0) this.#byUser.delete(owned.user);
    this.#onRemoved(name, entry);
    return entry;
  }

  /** The pool must not have the name yet. */
  add(name: string, entry: T): void {
    const copy = copyText(name);
    const user = userOf(copy);
    const owned = this.#byUser.get(user) ?? { user, entries: new Map<string, T>(), bytes: 0 };
    this.#byUser.set(user, owned);
    owned.entries.set(copy, entry);
    owned.bytes += entry.bytes;
    this.#bytes += entry.bytes;
    while (this.#bytes > this.#bytesMax) {
      // The order of the map differs after a restart, so the name decides a tie.
      const largest = [...this.#byUser.values()].reduce((a, b) =>
        b.bytes > a.bytes || (b.bytes === a.bytes && b.user < a.user) ? b : a,
      );
      this.take(largest.entries.keys().next().value as string);
    }
  }

  /** Drops all entries without calling `onRemoved`. */
  clear(): void {
    this.#byUser.clear();
    this.#bytes = 0;
  }
}
