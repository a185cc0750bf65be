/** Counts asynchronous operations, so that their owner can wait for them before it releases what they use. */
export class InFlight {
  #count = 0;
  readonly #waiting: (() => void)[] = [];

  get isIdle(): boolean {
    return this.#count === 0;
  }

  start(): void {
    this.#count++;
  }

  /**
   * Ends an operation. Call this only after starting any follow-up operation, so that the count does not reach zero in
   * between.
   */
  readonly finish = (): void => {
    this.#count--;
    while (this.#count === 0 && this.#waiting.length > 0) this.#waiting.shift()?.();
  };

  /** Calls back inside this call if nothing is in flight. */
  whenIdle(callback: () => void): void {
    if (this.#count === 0) callback();
    else this.#waiting.push(callback);
  }
}
