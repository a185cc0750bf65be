import type { Clock } from '../../../base/clock.ts';
import type { Wal } from '../../../storage/wal/wal-types.ts';
import type { ReplicaOptions } from '../options.ts';

/** A lasting slowdown of a server's own machine. A stalled write has exceeded `diskStallMsMax` and twice the previous sync. */
export type Slowdown = 'disk-stalled' | 'throttled' | 'disk-slow';

/** As shares of `diskStallMsMax`: the length of a measurement window, and the time from which a sync is slow. */
const WINDOW_SHARE = 1 / 2;
const SLOW_SYNC_SHARE = 1 / 8;
/** A slowdown must show in this many consecutive windows. A single pause ends only one window, however long it is. */
const LASTING_WINDOWS = 3;
/** A disk is slow after this many slow syncs in a row, however rarely an idle server syncs. */
const SLOW_SYNCS = 3;
/** Fewer slow syncs than that extend timeouts only for this many windows. */
const HICCUP_WINDOWS = 30;
export const THROTTLED_PERCENT = 50;
/** An idle server sleeps through most of a pause, so it measures at every tick from this share on. */
const SUSPECT_PERCENT = 15;
/** A write counts as hung after this multiple of both `diskStallMsMax` and the previous sync. */
const HUNG_FACTOR = 5;
/** The syncs that a failover and the write after it can take, and the limit on the time that is allowed for them. */
const FAILOVER_SYNCS = 10;
const ALLOWANCE_MS_MAX = 60_000;

export interface VitalsParts {
  readonly clock: Pick<Clock, 'cpuMs'>;
  readonly wal: Pick<Wal, 'lastSyncMs' | 'syncCount'>;
  readonly options: Pick<ReplicaOptions, 'tickMs' | 'diskStallMsMax'>;
}

/** Measures how fast this server's disk and processor are. Times are monotonic. */
export class Vitals {
  readonly #parts: VitalsParts;
  readonly #diskStalledMs: () => number;
  #tickedMs = Infinity;
  #window = { sinceMs: Infinity, cpuMs: 0, lateMs: 0 };
  #throttledWindows = 0;
  #syncCount = 0;
  /** The current series of slow syncs, and the windows that have ended since its first one. */
  readonly #slow = { syncs: 0, windows: 0 };
  /** The share of the last window in which this process was due to run, but did not. */
  pausedPercent = 0;

  constructor(parts: VitalsParts, diskStalledMs: () => number) {
    this.#parts = parts;
    this.#diskStalledMs = diskStalledMs;
  }

  /** The duration of the last sync, or of the one in flight if that is longer. */
  get syncMs(): number {
    return Math.max(this.#parts.wal.lastSyncMs, this.#diskStalledMs());
  }

  /** The time to add to a timeout that is meant for fast disks. It is 0 for a hung disk, because waiting would not help. */
  get allowanceMs(): number {
    const isOver = this.#slow.syncs < SLOW_SYNCS && this.#slow.windows > HICCUP_WINDOWS;
    const syncMs = isOver ? this.#diskStalledMs() : this.syncMs;
    return this.#isSlow(syncMs) && !this.isDiskHung ? Math.min(FAILOVER_SYNCS * syncMs, ALLOWANCE_MS_MAX) : 0;
  }

  get slowdown(): Slowdown | null {
    const { wal, options } = this.#parts;
    if (this.#diskStalledMs() > Math.max(options.diskStallMsMax, 2 * wal.lastSyncMs)) return 'disk-stalled';
    if (this.#throttledWindows >= LASTING_WINDOWS) return 'throttled';
    return this.#slow.syncs >= SLOW_SYNCS && this.#slow.windows >= LASTING_WINDOWS ? 'disk-slow' : null;
  }

  /** Whether a slowdown may have begun. */
  get isSuspect(): boolean {
    return this.pausedPercent >= SUSPECT_PERCENT || this.#isSlow(this.#diskStalledMs());
  }

  /** Whether the disk has stopped working, as opposed to being slow. */
  get isDiskHung(): boolean {
    const { wal, options } = this.#parts;
    return this.#diskStalledMs() > HUNG_FACTOR * Math.max(options.diskStallMsMax, wal.lastSyncMs);
  }

  /** `ticksMax` is the number of ticks that were allowed to pass since the last call. */
  tick(nowMs: number, ticksMax: number): void {
    const { clock, options } = this.#parts;
    const window = this.#window;
    const lateMs = nowMs - this.#tickedMs - ticksMax * options.tickMs;
    this.#tickedMs = nowMs;
    if (lateMs > options.tickMs) window.lateMs += lateMs;
    this.#countSlowSyncs();
    const isFirst = window.sinceMs === Infinity;
    const elapsedMs = nowMs - window.sinceMs;
    if (!isFirst && elapsedMs < WINDOW_SHARE * options.diskStallMsMax) return;
    const cpuMs = clock.cpuMs?.() ?? 0;
    this.#window = { sinceMs: nowMs, cpuMs, lateMs: 0 };
    if (isFirst) return;
    // The ticks of a busy server are late too, but it uses the processor meanwhile.
    const pausedMs = Math.min(window.lateMs, elapsedMs - (cpuMs - window.cpuMs));
    this.pausedPercent = Math.max(0, Math.round((100 * pausedMs) / elapsedMs));
    this.#throttledWindows = this.pausedPercent >= THROTTLED_PERCENT ? this.#throttledWindows + 1 : 0;
    if (this.#slow.syncs > 0) this.#slow.windows++;
  }

  #countSlowSyncs(): void {
    const { syncCount, lastSyncMs } = this.#parts.wal;
    if (!this.#isSlow(lastSyncMs)) this.#slow.syncs = this.#slow.windows = 0;
    else if (syncCount !== this.#syncCount) this.#slow.syncs++;
    this.#syncCount = syncCount;
  }

  #isSlow(syncMs: number): boolean {
    return syncMs > SLOW_SYNC_SHARE * this.#parts.options.diskStallMsMax;
  }
}
