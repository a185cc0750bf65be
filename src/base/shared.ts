import type { Clock } from './clock.ts';

/** Caches values by name for a fixed number of milliseconds. */
export class Shared<T> {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #forMs: number;
  /** Keyed by name, oldest first. */
  readonly #made = new Map<string, { readonly value: T; readonly atMs: number }>();

  constructor(clock: Pick<Clock, 'monotonicMs'>, forMs: number) {
    this.#clock = clock;
    this.#forMs = forMs;
  }

  /** Returns the cached value for `name`, or calls `make` and caches the result. */
  get(name: string, make: () => T): T {
    const nowMs = this.#clock.monotonicMs();
    for (const [old, { atMs }] of this.#made) {
      if (nowMs - atMs < this.#forMs) break;
      this.#made.delete(old);
    }
    const known = this.#made.get(name);
    if (known !== undefined) return known.value;
    const value = make();
    this.#made.set(name, { value, atMs: nowMs });
    return value;
  }
}
