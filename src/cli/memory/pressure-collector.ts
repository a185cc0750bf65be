import type { Clock } from '../../base/clock.ts';

const MIB = 1024 * 1024;
/** Garbage is collected above this share of the limit. The rest is for the pages of the program and of the files in use. */
const USED_SHARE_MAX = 0.65;
/** A collection is repeated only after the memory has grown by this share of the limit. */
const GROWTH_SHARE_MIN = 1 / 24;
/**
 * Within `freeBytesMax` of the limit, garbage is also collected when the buffers have grown by `growthShare`. The allocator keeps
 * the memory of small ones, so a late collection returns nothing, and the next garbage fills that memory unnoticed.
 */
const BUFFERS = { freeBytesMax: 160 * MIB, growthShare: 1 / 12 };
/** The memory is measured before it could reach the next collection at this rate. */
const ALLOCATED_BYTES_PER_MS = MIB;
/** A timer waits at least this long, and twice as long while the memory does not change, so that an idle server rarely wakes up. */
const TIMER_MS_MIN = 5;
const IDLE_TIMER_MS = 100;
/** Smaller changes, as from heartbeats, count as none. */
const IDLE_BYTES = 128 * 1024;

export interface PressureCollectorOptions {
  readonly clock: Clock;
  readonly bytesMax: number;
  /** The memory that the kernel cannot reclaim from the process. */
  readonly usedBytes: () => number;
  /** The size of all buffers, live or dead. */
  readonly bufferBytes: () => number;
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
  bufferBytes,
  collect,
}: PressureCollectorOptions): (announcedBytes?: number) => void {
  /** The least sizes since the last collection. */
  let [lowestBytes, lowestBufferBytes] = [0, 0];
  let [lastBytes, lastBufferBytes] = [0, 0];
  let dueMs = 0;
  /** Returns how much can be allocated before the next collection. */
  const measure = (): number => {
    lastBufferBytes = bufferBytes();
    lastBytes = usedBytes();
    lowestBytes = Math.min(lowestBytes, lastBytes);
    lowestBufferBytes = Math.min(lowestBufferBytes, lastBufferBytes);
    return Math.min(
      Math.max(USED_SHARE_MAX * bytesMax, lowestBytes + GROWTH_SHARE_MIN * bytesMax) - lastBytes,
      Math.max(
        bytesMax - BUFFERS.freeBytesMax - lastBytes,
        lowestBufferBytes + BUFFERS.growthShare * bytesMax - lastBufferBytes,
      ),
    );
  };
  /** Returns true if it has collected. */
  const check = (): boolean => {
    let leftBytes = measure();
    const isDue = leftBytes <= 0;
    if (isDue) {
      collect();
      lowestBytes = lowestBufferBytes = Infinity;
      leftBytes = measure();
    }
    dueMs = clock.monotonicMs() + leftBytes / ALLOCATED_BYTES_PER_MS;
    return isDue;
  };
  const checkRegularly = (lastWaitMs: number): void => {
    const before = lastBytes + lastBufferBytes;
    const isIdle = !check() && Math.abs(lastBytes + lastBufferBytes - before) < IDLE_BYTES;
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
