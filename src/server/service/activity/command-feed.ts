import type { Clock } from '../../../base/clock.ts';
import { RingQueue } from '../../../base/ring-queue.ts';
import { copyText } from '../../../api/redis/encoding.ts';
import { shortened } from './executed.ts';

/** The feed stops if no server has read it for this long. */
const LEASE_MS = 5_000;
const BUFFERED_BYTES_MAX = 4 * 1_024 * 1_024;
const ARGUMENTS_MAX = 128;
const ARGUMENT_BYTES_MAX = 1_024;

export interface FeedPage {
  readonly lines: readonly string[];
  /** The cursor for the next page. */
  readonly next: number;
  /** The number of lines that were dropped before this page. */
  readonly lost: number;
}

const ESCAPES: Readonly<Record<string, string>> = {
  ...{ '\\': '\\\\', '"': '\\"', '\n': '\\n', '\r': '\\r' },
  ...{ '\t': '\\t', '\x07': '\\a', '\b': '\\b' },
};

const escaped = (byte: string): string =>
  ESCAPES[byte] ?? `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`;

/** A line of MONITOR. Lines sort by their time. */
export function feedLine(atUs: number, database: number, source: string, args: readonly string[]): string {
  const time = `${Math.floor(atUs / 1e6)}.${String(atUs % 1e6).padStart(6, '0')}`;
  const quoted = args.map((arg) => `"${arg.replaceAll(/[^ !#-[\]-~]/g, escaped)}"`);
  return `${time} [${database} ${source}] ${quoted.join(' ')}`;
}

/** Whether a line has the source `<protocol>:<address>`, which those of Redis clients and the notices of MONITOR lack. */
export const isOfOtherProtocol = (line: string): boolean => /^\S+ \[0 (?!kvraft:0\])[a-z][a-z-]*:/.test(line);

/** The recent commands of this server's clients. It is filled only while a client of some server runs MONITOR. */
export class CommandFeed {
  isOn = false;
  readonly #clock: Clock;
  readonly #lines = new RingQueue<string>();
  #bytes = 0;
  #next = 0;
  #endMs = 0;
  #lastUs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The arguments must not contain credentials. */
  add(database: number, source: string, args: readonly string[]): void {
    if (this.#clock.monotonicMs() >= this.#endMs) return this.#stop();
    // The clock counts milliseconds. The microseconds keep the lines in order.
    this.#lastUs = Math.max(this.#lastUs + 1, Math.floor(this.#clock.wallMs()) * 1_000);
    const shown = shortened(args, ARGUMENTS_MAX, ARGUMENT_BYTES_MAX);
    const line = copyText(feedLine(this.#lastUs, database, source, shown));
    this.#lines.push(line);
    this.#next++;
    this.#bytes += line.length;
    while (this.#bytes > BUFFERED_BYTES_MAX) this.#bytes -= this.#lines.shift()?.length ?? 0;
  }

  /** Returns the lines from a cursor, or none without one, and keeps the feed on. */
  read(cursor = this.#next): FeedPage {
    this.isOn = true;
    this.#endMs = this.#clock.monotonicMs() + LEASE_MS;
    // A cursor from before a restart can be ahead.
    const wanted = cursor > this.#next ? this.#next : this.#next - cursor;
    const length = Math.min(wanted, this.#lines.length);
    const first = this.#lines.length - length;
    const lines = Array.from({ length }, (_, at) => this.#lines.at(first + at) as string);
    return { lines, next: this.#next, lost: wanted - length };
  }

  #stop(): void {
    this.isOn = false;
    this.#lines.clear();
    this.#bytes = 0;
  }
}
