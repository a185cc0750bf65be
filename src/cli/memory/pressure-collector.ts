import type { Clock } from '../../base/clock.ts';

const MIB = 1024 * 1024;
/** Garbage is collected above this share of the limit. The rest is for the pages of the program and of the files in use. */
const USED_SHARE_MAX = 0.65;
/** A collection is repeated only after the memory has grown by this share of the limit. */
const GROWTH_SHARE_MIN = 1 / 24;
/** The memory is measured before it could reach the next collection at this rate. */
const ALLOCATED_BYTES_PER_MS = MIB;
/** A timer waits at least this long, and twice as long while the memory does not change, so that an idle server rarely wakes up. */
const TIMER_MS_MIN = 5;
const IDLE_TIMER_MS = 100;

export interface PressureCollectorOptions {
  readonly clock: Clock;
  readonly bytesMax: number;
  /** The memory that the kernel cannot reclaim from the process. */
  readonly usedBytes: () => number;
  /** Runs a full garbage collection, and frees the dead buffers before it returns. */
  readonly collect: () => void;
}

/**
 * Collects garbage when the process nears its memory limit. V8 cannot see that limit for buffers, and lets dead ones take more than a small
 * server has. Returns a function that long work must call regularly, because no timer fires during it. Its argument announces an
 * allocation, because copies of large values take memory faster than `ALLOCATED_BYTES_PER_MS`.
 */
export function collectUnderPressure({
  clock,
  bytesMax,
  usedBytes,
  collect,
}: PressureCollectorOptions): (announcedBytes?: number) => void {
  /** The least memory since the last collection. */
  let lowestBytes = 0;
  let lastBytes = 0;
  let dueMs = 0;
  /** Returns true if it has collected. */
  const check = (): boolean => {
    lastBytes = usedBytes();
    lowestBytes = Math.min(lowestBytes, lastBytes);
    const collectAtBytes = (): number =>
      Math.max(USED_SHARE_MAX * bytesMax, lowestBytes + GROWTH_SHARE_MIN * bytesMax);
    const isDue = lastBytes >= collectAtBytes();
    if (isDue) {
      collect();
      lowestBytes = lastBytes = usedBytes();
    }
    dueMs = clock.monotonicMs() + (collectAtBytes() - lastBytes) / ALLOCATED_BYTES_PER_MS;
    return isDue;
  };
  const checkRegularly = (lastWaitMs: number): void => {
    const before = lastBytes;
    const isIdle = !check() && lastBytes === before;
    const idleMs = isIdle ? Math.min(2 * lastWaitMs, IDLE_TIMER_MS) : TIMER_MS_MIN;
    const waitMs = Math.max(dueMs - clock.monotonicMs(), idleMs);
    clock.setTimer(waitMs, () => checkRegularly(waitMs));
  };
  checkRegularly(TIMER_MS_MIN);
  return (announcedBytes = 0) => {
    dueMs -= announcedBytes / ALLOCATED_BYTES_PER_MS;
    if (clock.monotonicMs() >= dueMs) check();
  };
}
