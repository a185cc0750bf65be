/**
 * A doubly linked list of the numbers 1 to `length`. Elements can be removed and restored in constant time,
 * provided that they are restored in reverse order (Knuth's dancing links). Element 0 is the sentinel.
 */
export class LinkedList {
  readonly #next: Int32Array;
  readonly #previous: Int32Array;

  constructor(length: number) {
    this.#next = new Int32Array(length + 1);
    this.#previous = new Int32Array(length + 1);
    for (let i = 0; i <= length; i++) {
      this.#next[i] = i === length ? 0 : i + 1;
      this.#previous[i] = i === 0 ? length : i - 1;
    }
  }

  /** The first element, or 0. */
  first(): number {
    return this.#next[0] as number;
  }

  /** Returns the successor of `element`, or 0. For a removed element, returns its successor at the time of removal. */
  next(element: number): number {
    return this.#next[element] as number;
  }

  /** Removes an element. */
  lift(element: number): void {
    const next = this.#next[element] as number;
    const previous = this.#previous[element] as number;
    this.#next[previous] = next;
    this.#previous[next] = previous;
  }

  /** Restores the most recently removed element. */
  restore(element: number): void {
    this.#next[this.#previous[element] as number] = element;
    this.#previous[this.#next[element] as number] = element;
  }
}

/** The interval within which an operation takes effect atomically. */
export interface Interval {
  readonly callMs: number;
  /** Infinity if the operation may never take effect. */
  readonly returnMs: number;
}

/**
 * The calls and returns of operations in time order. At equal times, calls sort before returns, so that the
 * operations count as concurrent: the clock cannot order them.
 */
export class EventList {
  readonly #list: LinkedList;
  /** The event at each element: `i + 1` for the call of operation `i`, `-(i + 1)` for its return. */
  readonly #events: Int32Array;
  readonly #callOf: Int32Array;
  readonly #returnOf: Int32Array;

  constructor(intervals: readonly Interval[]) {
    const timeOf = (event: number): number => {
      const interval = intervals[Math.abs(event) - 1] as Interval;
      return event > 0 ? interval.callMs : interval.returnMs;
    };
    const events = intervals.flatMap((_, i) => [i + 1, -(i + 1)]);
    events.sort((a, b) => timeOf(a) - timeOf(b) || Math.sign(b) - Math.sign(a) || Math.abs(a) - Math.abs(b));
    this.#events = Int32Array.from([0, ...events]);
    this.#list = new LinkedList(events.length);
    this.#callOf = new Int32Array(intervals.length);
    this.#returnOf = new Int32Array(intervals.length);
    for (const [position, event] of events.entries()) {
      const index = Math.abs(event) - 1;
      (event > 0 ? this.#callOf : this.#returnOf)[index] = position + 1;
    }
  }

  first(): number {
    return this.#list.first();
  }

  next(element: number): number {
    return this.#list.next(element);
  }

  isCall(element: number): boolean {
    return (this.#events[element] as number) > 0;
  }

  /** The operation whose call or return `element` is. */
  operationOf(element: number): number {
    return Math.abs(this.#events[element] as number) - 1;
  }

  callOf(operation: number): number {
    return this.#callOf[operation] as number;
  }

  /** Removes an operation's call and return. */
  lift(operation: number): void {
    this.#list.lift(this.#callOf[operation] as number);
    this.#list.lift(this.#returnOf[operation] as number);
  }

  /** Restores the most recently removed operation. */
  restore(operation: number): void {
    this.#list.restore(this.#returnOf[operation] as number);
    this.#list.restore(this.#callOf[operation] as number);
  }
}
