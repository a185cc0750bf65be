import type { Scheduler } from './scheduler.ts';

/** The number of trailing lines that are kept. */
const LINES_KEPT = 60;
const FNV_PRIME = 0x01000193;

type Line = readonly [atMs: number, text: string | (() => string)];

/**
 * The ordered trace of one run. Lines are formatted lazily. A digest of all events shows whether two runs
 * were identical.
 */
export class Transcript {
  readonly #scheduler: Scheduler;
  /** Receives every line as it is added. If null, only the last lines are kept. */
  readonly #sink: ((line: string) => void) | null;
  #lines: Line[] = [];
  #digest = 0x811c9dc5;
  #count = 0;

  constructor(scheduler: Scheduler, sink: ((line: string) => void) | null) {
    this.#scheduler = scheduler;
    this.#sink = sink;
  }

  /** The number of events so far. */
  get count(): number {
    return this.#count;
  }

  /** A hash of all events and their times, as 8 hexadecimal digits. */
  get digest(): string {
    return (this.#digest >>> 0).toString(16).padStart(8, '0');
  }

  /** Adds an infrequent event, whose text is hashed into the digest. */
  add(text: string): void {
    for (let i = 0; i < text.length; i++) this.#mix(text.charCodeAt(i));
    this.#push(text);
  }

  /** Adds a frequent event. `checksum` represents it in the digest, and its text is built only if it is read. */
  addLater(checksum: number, text: () => string): void {
    this.#mix(checksum);
    this.#push(text);
  }

  /** The last lines. */
  tail(): string[] {
    return this.#lines.slice(-LINES_KEPT).map(format);
  }

  #push(text: Line[1]): void {
    this.#count++;
    const atMs = this.#scheduler.nowMs;
    this.#mix(Math.round(atMs * 1_000));
    if (this.#sink !== null) this.#sink(format([atMs, text]));
    this.#lines.push([atMs, text]);
    if (this.#lines.length > 4 * LINES_KEPT) this.#lines = this.#lines.slice(-LINES_KEPT);
  }

  #mix(value: number): void {
    this.#digest = Math.imul(this.#digest ^ value, FNV_PRIME);
  }
}

const format = ([atMs, text]: Line): string =>
  `${atMs.toFixed(3).padStart(11)} ${typeof text === 'string' ? text : text()}`;
