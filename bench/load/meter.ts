import { cpuSeconds, threadSeconds } from '#test/support/process-usage.js';
import { deviceBytes } from './device-bytes.ts';
import { Histogram } from './histogram.ts';
import type { Interval, KillResult, LoadResult, ThreadTimes } from './job.ts';

/** Collects statistics during the measured part of a load. Times come from `performance.now()`. */
export class Meter {
  readonly #pids: readonly number[];
  readonly #folder: string | undefined;
  readonly #latency = new Histogram();
  readonly #writeLatency = new Histogram();
  readonly #readLatency = new Histogram();
  readonly #sendDelay = new Histogram();
  readonly #intervalMs: number;
  readonly #interval = new Histogram();
  readonly #intervals: Interval[] = [];
  #cpuBefore: number[] = [];
  #cpuSeconds: number[] = [];
  #threadsBefore: ReadonlyMap<number, number>[] = [];
  #threads: ThreadTimes[] = [];
  #deviceBefore: number | null = null;
  #deviceBytes: number | null = null;
  #ownBefore = process.cpuUsage();
  #ownSeconds = 0;
  #startMs = 0;
  #elapsedMs = 0;
  #running = false;
  #killedMs: number | null = null;
  #nextMs: number | null = null;
  failed = 0;
  missing = 0;

  /** An `intervalMs` of 0 disables the time series. */
  constructor(pids: readonly number[], intervalMs: number, folder?: string) {
    this.#folder = folder;
    this.#pids = pids;
    this.#intervalMs = intervalMs;
  }

  start(nowMs: number): void {
    this.#cpuBefore = this.#pids.map(cpuSeconds);
    this.#threadsBefore = this.#pids.map(threadSeconds);
    this.#deviceBefore = this.#written();
    this.#ownBefore = process.cpuUsage();
    this.#startMs = nowMs;
    this.#running = true;
  }

  stop(nowMs: number): void {
    this.#running = false;
    this.#elapsedMs = nowMs - this.#startMs;
    const { user, system } = process.cpuUsage(this.#ownBefore);
    this.#ownSeconds = (user + system) / 1e6;
    if (this.#deviceBefore !== null) this.#deviceBytes = (this.#written() ?? 0) - this.#deviceBefore;
    // A killed process reports 0, which would give a negative difference.
    this.#cpuSeconds = this.#pids.map((pid, i) => Math.max(0, cpuSeconds(pid) - (this.#cpuBefore[i] ?? 0)));
    this.#threads = this.#pids.map((pid, i) => this.#threadTimes(pid, this.#threadsBefore[i] ?? new Map()));
    if (this.#intervalMs > 0) this.#closeIntervals(nowMs);
  }

  #written(): number | null {
    return this.#folder === undefined ? null : deviceBytes(this.#folder);
  }

  #threadTimes(pid: number, before: ReadonlyMap<number, number>): ThreadTimes {
    const used = new Map(
      [...threadSeconds(pid)].map(([id, seconds]) => [id, seconds - (before.get(id) ?? 0)]),
    );
    const mainSeconds = used.get(pid) ?? 0;
    used.delete(pid);
    return { mainSeconds, otherSecondsMax: Math.max(0, ...used.values()) };
  }

  killed(nowMs: number): void {
    this.#killedMs = nowMs;
  }

  sent(delayMs: number): void {
    if (this.#running) this.#sendDelay.record(delayMs);
  }

  replied(nowMs: number, sinceMs: number, isWrite: boolean): void {
    if (!this.#running) return;
    this.#latency.record(nowMs - sinceMs);
    (isWrite ? this.#writeLatency : this.#readLatency).record(nowMs - sinceMs);
    if (this.#intervalMs > 0) {
      this.#closeIntervals(nowMs);
      this.#interval.record(nowMs - sinceMs);
    }
    if (this.#killedMs !== null && this.#nextMs === null && sinceMs > this.#killedMs) this.#nextMs = nowMs;
  }

  /** Closes all intervals before `nowMs`, including empty ones. */
  #closeIntervals(nowMs: number): void {
    for (;;) {
      const atMs = this.#intervals.length * this.#intervalMs;
      if (nowMs - this.#startMs < atMs + this.#intervalMs) return;
      const { count, maxMs } = this.#interval;
      const [p50Ms, p99Ms] = [this.#interval.percentile(0.5), this.#interval.percentile(0.99)];
      this.#intervals.push({ atMs, replies: count, p50Ms, p99Ms, maxMs });
      this.#interval.clear();
    }
  }

  result(): Omit<LoadResult, 'checked' | 'violations'> {
    const latency = this.#latency.summary();
    return {
      startMs: performance.timeOrigin + this.#startMs,
      elapsedMs: this.#elapsedMs,
      replies: latency.count,
      repliesPerSecond: latency.count / (this.#elapsedMs / 1000),
      latency,
      writeLatency: this.#writeLatency.summary(),
      readLatency: this.#readLatency.summary(),
      sendDelay: this.#sendDelay.count > 0 ? this.#sendDelay.summary() : null,
      failed: this.failed,
      missing: this.missing,
      cpuSeconds: this.#cpuSeconds,
      deviceBytes: this.#deviceBytes,
      threads: this.#threads,
      generatorCpuSeconds: this.#ownSeconds,
      intervals: this.#intervals,
      kill: this.#kill(),
    };
  }

  #kill(): KillResult | null {
    if (this.#killedMs === null) return null;
    const toNextMs = this.#nextMs === null ? null : this.#nextMs - this.#killedMs;
    return { atMs: this.#killedMs - this.#startMs, toNextMs };
  }
}
