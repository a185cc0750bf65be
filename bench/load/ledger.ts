/** A value that a key cannot legally hold. */
export interface Violation {
  readonly key: number;
  readonly found: number | null;
  readonly lastAcked: number;
  readonly lastSent: number;
}

/**
 * Records the sent and acknowledged writes of every key, so that final values can be verified. Each value
 * contains its write's sequence number. A key has one write in flight at a time, so its writes apply in
 * order; only a write with an unknown outcome can apply later.
 */
export class Ledger {
  readonly #lastSent: Float64Array;
  readonly #lastAcked: Float64Array;
  readonly #unknown = new Map<number, Set<number>>();
  #number = 0;

  constructor(keys: number) {
    this.#lastSent = new Float64Array(keys);
    this.#lastAcked = new Float64Array(keys);
  }

  /** Records a new write to `key` and returns its sequence number. */
  sent(key: number): number {
    this.#lastSent[key] = ++this.#number;
    return this.#number;
  }

  acked(key: number, number: number): void {
    if (number > (this.#lastAcked[key] ?? 0)) this.#lastAcked[key] = number;
  }

  /** Records a write whose outcome is unknown: it may have applied, may apply later, or may never apply. */
  unknown(key: number, number: number): void {
    const numbers = this.#unknown.get(key) ?? new Set();
    numbers.add(number);
    this.#unknown.set(key, numbers);
  }

  /** Checks the write number that a read of `key` found (null for no value) while no writes were in flight. */
  check(key: number, found: number | null): Violation | null {
    const lastSent = this.#lastSent[key] ?? 0;
    const lastAcked = this.#lastAcked[key] ?? 0;
    const possible =
      found === null
        ? lastAcked === 0
        : (found >= Math.max(1, lastAcked) && found <= lastSent) ||
          this.#unknown.get(key)?.has(found) === true;
    return possible ? null : { key, found, lastAcked, lastSent };
  }
}
