/** A connection that can take a turn. */
export interface IntakeReader {
  /** The memory of its incomplete requests, as far as they have arrived. */
  readonly startedBytes: number;
  /** True if those requests, once complete, are larger than `Intake.smallBytesMax`. */
  readonly hasLargeRequest: boolean;
  /** Called when the connection gets the turn. It keeps the turn until it calls `leave`. */
  takeTurn(): void;
}

/** The size of a small request, as a fraction of the limit: 256 KiB by default, and 12 KiB on the smallest server. */
const SMALL_PART = 1 / 1_024;
/**
 * Pressure, an overflow and the other limits of `Admission` end only when this fraction of the limit is free. The hysteresis keeps
 * sockets from being paused and resumed constantly. The next turn also waits while complete requests take more than this.
 */
export const FREED_PART = 1 / 4;
/** The connections without the turn can exceed the limit by this fraction. */
const MARGIN_PART = 1 / 2;
/** Steps of the golden ratio spread evenly over a list of any length. */
const ROTATION = (Math.sqrt(5) - 1) / 2;

/**
 * Decides which connections read (docs/adr/0070-memory-accounts.md). Up to the limit, all do. Beyond it, the server is under pressure,
 * and input waits in the sockets, except for values that were announced, and so counted, before.
 *
 * Usually the pressure ends as the server answers the requests that it has. It is _stuck_ if that would not free enough, because the
 * memory holds incomplete requests. Their connections then take turns to finish them. A turn can be slow, so small requests are read
 * meanwhile. An _overflow_ of the margin stops everything but the turn, so the memory is bounded by the limit, the margin, the complete requests of earlier turns, and one more request.
 */
export class Intake {
  readonly smallBytesMax: number;
  readonly #bytesMax: number;
  readonly #onChange: (start: number) => void;
  #bytes = 0;
  /** The parts of `#bytes` that `count` describes. */
  #startedBytes = 0;
  #reservedBytes = 0;
  #workingBytes = 0;
  #underPressure = false;
  #overflows = false;
  /** The new requests that are read although the server is under pressure. */
  #admitted: 'none' | 'small' | 'all' = 'none';
  /** In order of arrival. */
  readonly #waiting = new Set<IntakeReader>();
  #turn: IntakeReader | null = null;
  #isSettling = false;
  #start = 0;

  /**
   * `onChange` must notify all connections, beginning at this fraction of their list. Those that resume first get the memory, so the
   * start varies.
   */
  constructor(bytesMax: number, onChange: (start: number) => void) {
    this.#bytesMax = bytesMax;
    this.smallBytesMax = SMALL_PART * bytesMax;
    this.#onChange = onChange;
  }

  get underPressure(): boolean {
    return this.#underPressure;
  }

  /** True if only the connection that has the turn can take more memory. */
  get overflows(): boolean {
    return this.#overflows;
  }

  /** The connection that has the turn. */
  get turn(): IntakeReader | null {
    return this.#turn;
  }

  /** True if a request of about this size can be started without a turn. */
  admits(bytes: number): boolean {
    if (!this.#underPressure) return true;
    if (this.#overflows || this.#admitted === 'none') return false;
    return this.#admitted === 'all' || bytes <= this.smallBytesMax;
  }

  /**
   * Records changes in what has arrived of incomplete requests, in what is reserved for the rest of their values, and in the complete
   * requests that the server will finish by itself. `settle` must follow.
   */
  count(startedBytes: number, reservedBytes: number, workingBytes: number): void {
    this.#startedBytes += startedBytes;
    this.#reservedBytes += reservedBytes;
    this.#workingBytes += workingBytes;
  }

  /** Draws the consequences of the connections' total memory. */
  settle(bytes = this.#bytes): void {
    this.#bytes = bytes;
    if (this.#isSettling || (!this.#underPressure && bytes <= this.#bytesMax)) return;
    // The connections that are notified call back.
    this.#isSettling = true;
    try {
      while (this.#updateLevels() || this.#giveTurn());
    } finally {
      this.#isSettling = false;
    }
  }

  /** Queues a connection that cannot read the rest of its request. */
  join(reader: IntakeReader): void {
    this.#waiting.add(reader);
    this.settle();
  }

  /** Removes a connection from the queue, or ends its turn. */
  leave(reader: IntakeReader): void {
    if (this.#turn === reader) this.#turn = null;
    else this.#waiting.delete(reader);
    this.settle();
  }

  /** Called regularly while pressure lasts. New requests would otherwise wait for the slowest client. */
  admitOthers(): void {
    if (!this.#underPressure || !this.#isStuck) return;
    const admitted = this.#turn === null && this.#nextReader() === null ? 'all' : 'small';
    if (admitted === this.#admitted) return;
    this.#admitted = admitted;
    this.#notify();
  }

  get #isStuck(): boolean {
    return this.#bytes - this.#workingBytes > (1 - FREED_PART) * this.#bytesMax;
  }

  /** Returns true if the connections were notified. */
  #updateLevels(): boolean {
    const max = this.#bytesMax;
    const underPressure = this.#bytes > (this.#underPressure ? 1 - FREED_PART : 1) * max;
    const sharedBytes = this.#bytes - this.#reservedBytes - (this.#turn?.startedBytes ?? 0);
    const overflows = sharedBytes > (1 + MARGIN_PART - (this.#overflows ? FREED_PART : 0)) * max;
    const admitted = !underPressure
      ? 'none'
      : this.#admitted === 'all' && this.#turn
        ? 'small'
        : this.#admitted;
    if (underPressure === this.#underPressure && overflows === this.#overflows && admitted === this.#admitted)
      return false;
    this.#underPressure = underPressure;
    this.#overflows = overflows;
    this.#admitted = admitted;
    this.#notify();
    return true;
  }

  #notify(): void {
    this.#start = (this.#start + ROTATION) % 1;
    this.#onChange(this.#start);
  }

  /** Returns true if a turn has begun. */
  #giveTurn(): boolean {
    const max = this.#bytesMax;
    if (this.#turn !== null || !this.#underPressure || !this.#isStuck) return false;
    // A complete request can keep its memory, for example by blocking. Further turns would then add to it without bound.
    const completeBytes = this.#bytes - this.#startedBytes - this.#reservedBytes;
    if (this.#workingBytes > FREED_PART * max || (this.#overflows && completeBytes > (1 - FREED_PART) * max))
      return false;
    const next = this.#nextReader();
    if (next === null) return false;
    this.#waiting.delete(next);
    this.#turn = next;
    next.takeTurn();
    return true;
  }

  /** A small request needs a turn only during an overflow. Its client may well be idle, as after WATCH, and would hold up the others. */
  #nextReader(): IntakeReader | null {
    for (const reader of this.#waiting) if (reader.hasLargeRequest) return reader;
    return this.#overflows ? (this.#waiting.values().next().value ?? null) : null;
  }
}
