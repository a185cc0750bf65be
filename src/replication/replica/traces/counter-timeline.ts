/** More events than the busiest server records between two ticks. At each tick, the traces copy what they need. */
const EVENTS = 1_024;

/** When the counter reached a value, and how long that step took. */
export interface Event {
  readonly atMs: number;
  readonly tookMs: number;
}

/**
 * A ring buffer that records when an increasing counter, such as the last log index, reached each value.
 * Recording is cheap and allocates nothing, so it is done for every message. Lookups happen later, only for
 * the few slow requests.
 */
export class CounterTimeline {
  readonly #values: Float64Array;
  readonly #atMs: Float64Array;
  readonly #tookMs: Float64Array;
  #count = 0;
  #last = -Infinity;

  /** `events` is the capacity of the ring buffer. */
  constructor(events = EVENTS) {
    this.#values = new Float64Array(events);
    this.#atMs = new Float64Array(events);
    this.#tookMs = new Float64Array(events);
  }

  /** Records an event, unless the counter has already reached `value`. */
  add(value: number, atMs: number, tookMs = 0): void {
    if (value <= this.#last) return;
    const at = this.#count++ % this.#values.length;
    this.#values[at] = value;
    this.#atMs[at] = atMs;
    this.#tookMs[at] = tookMs;
    this.#last = value;
  }

  /** When the counter reached `value`, or null if it has not yet or the event was overwritten. */
  reached(value: number): Event | null {
    return value > this.#last ? null : this.#first((at) => (this.#values[at] ?? 0) >= value);
  }

  /** The value of the first event at or after `ms`, or null if there is none or it may have been overwritten. */
  valueSince(ms: number): number | null {
    const event = this.#first((at) => (this.#atMs[at] ?? 0) >= ms);
    return event === null ? null : event.value;
  }

  clear(): void {
    this.#count = 0;
    this.#last = -Infinity;
  }

  /**
   * Binary search for the first event that satisfies the monotonic predicate `holds`. Returns null if that
   * event may have been overwritten.
   */
  #first(holds: (at: number) => boolean): (Event & { readonly value: number }) | null {
    const oldest = Math.max(0, this.#count - this.#values.length);
    let from = oldest;
    let to = this.#count;
    while (from < to) {
      const middle = Math.floor((from + to) / 2);
      if (holds(middle % this.#values.length)) to = middle;
      else from = middle + 1;
    }
    if (from === this.#count || (from === oldest && oldest > 0)) return null;
    const at = from % this.#values.length;
    return { value: this.#values[at] ?? 0, atMs: this.#atMs[at] ?? 0, tookMs: this.#tookMs[at] ?? 0 };
  }
}
