/** Decides whether a second write of the log may start while one is in flight (docs/adr/0077-overlapping-writes.md). */

/** On a faster disk, the wait costs less than another write. A slower one is overloaded, and more writes would not help. */
const WRITE_MS = { min: 1, max: 50 } as const;
/** A second write that takes this many times as long as a lone one has probably waited for the first. */
const LATE_FACTOR = 1.4;
/** On a disk that serves one write at a time, at least 60% of second writes are late. */
const SAMPLE = { writes: 32, lateMax: 14 } as const;
const SUSPENDED_MS = 10_000;
/** The weight of each lone write in their average duration. */
const WEIGHT = 1 / 8;

export class WriteOverlap {
  #loneMs = 0;
  #sample = { writes: 0, late: 0 };
  #suspendedUntilMs = 0;

  pays(nowMs: number): boolean {
    return this.#loneMs >= WRITE_MS.min && nowMs >= this.#suspendedUntilMs;
  }

  /** Records a synced write. `isSecond` is true if it started while another was in flight. */
  wrote(tookMs: number, isSecond: boolean, nowMs: number): void {
    if (tookMs > WRITE_MS.max) this.#suspendedUntilMs = nowMs + SUSPENDED_MS;
    if (isSecond) return this.#wroteSecond(tookMs, nowMs);
    // One stall must not make a fast disk look slow.
    this.#loneMs += WEIGHT * (Math.min(tookMs, 2 * this.#loneMs + WRITE_MS.min) - this.#loneMs);
  }

  #wroteSecond(tookMs: number, nowMs: number): void {
    const sample = this.#sample;
    if (tookMs > LATE_FACTOR * this.#loneMs) sample.late++;
    if (++sample.writes < SAMPLE.writes) return;
    if (sample.late > SAMPLE.lateMax) this.#suspendedUntilMs = nowMs + SUSPENDED_MS;
    this.#sample = { writes: 0, late: 0 };
  }
}
