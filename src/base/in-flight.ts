/** Counts asynchronous operations, so that their owner can wait for them before it releases what they use. */
export class InFlight {
  #count = 0;
  readonly #waiting: (() => void)[] = [];

  start(): void {
    this.#count++;
  }

  /** Call this after starting the operation that follows, if there is one. */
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
