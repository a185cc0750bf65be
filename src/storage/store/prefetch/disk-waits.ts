import type { Clock } from '../../../base/clock.ts';

/** Reads are slow if at most this many of them wait for this long in total. From memory, they take a tenth of that. */
const WINDOW = { reads: 40, waitMs: 1 } as const;
/** Reads count as slow for this long after the last slow window. */
const SLOW_FOR_MS = 1_000;

/** Returns a number that grows whenever this process reads from a disk. */
export function diskReadsOfProcess(): number {
  const { fsRead, majorPageFault } = process.resourceUsage();
  return fsRead + majorPageFault;
}

/**
 * Detects that reads miss the page cache. A busy processor also makes some windows slow. So between two slow windows, the reads must
 * be slow on average, and the kernel must confirm that the process has read from a disk.
 */
export class DiskWaits {
  readonly #clock: Clock;
  readonly #diskReads: () => number;
  #reads = 0;
  #waitMs = 0;
  /** The reads since the last slow window, and their total duration. */
  #sinceSlow = { reads: 0, waitMs: 0 };
  /** When the last slow window ended, and the kernel's count at that time. */
  #lastSlow = { atMs: -Infinity, diskReads: 0 };
  #isSlow = false;
  #slowUntilMs = 0;

  constructor(clock: Clock, diskReads: () => number) {
    this.#clock = clock;
    this.#diskReads = diskReads;
  }

  get isSlow(): boolean {
    return this.#isSlow && (this.#isSlow = this.#clock.monotonicMs() < this.#slowUntilMs);
  }

  /** Records one read. */
  add(waitMs: number): void {
    this.#sinceSlow.reads++;
    this.#sinceSlow.waitMs += waitMs;
    this.#waitMs += waitMs;
    if (this.#waitMs >= WINDOW.waitMs) this.#confirm();
    else if (++this.#reads < WINDOW.reads) return;
    this.#reads = this.#waitMs = 0;
  }

  #confirm(): void {
    const before = this.#lastSlow;
    const now = { atMs: this.#clock.monotonicMs(), diskReads: this.#diskReads() };
    const { reads, waitMs } = this.#sinceSlow;
    this.#lastSlow = now;
    this.#sinceSlow = { reads: 0, waitMs: 0 };
    if (waitMs / reads < WINDOW.waitMs / WINDOW.reads) return;
    if (now.atMs - before.atMs > SLOW_FOR_MS || now.diskReads === before.diskReads) return;
    this.#isSlow = true;
    this.#slowUntilMs = now.atMs + SLOW_FOR_MS;
  }
}
