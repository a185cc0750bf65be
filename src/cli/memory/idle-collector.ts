import type { Clock } from '../../base/clock.ts';
import type { Prng } from '../../base/prng.ts';

const INTERVAL_MS = 1_000;
/** The interval doubles after each check that finds nothing to collect, up to this limit. */
const IDLE_INTERVAL_MS_MAX = 4_000;
/** Below this event-loop utilization the process is idle, and a collection (tens of milliseconds) delays no client. */
const IDLE_SHARE_MAX = 0.05;
/**
 * Under a light load, collections are between this long and twice as long apart, at random, so that the servers of a cluster do
 * not pause together. After 100 s without one, V8 would compact the heap, which pauses for four times as long.
 */
const LIGHT_PAUSE_MS = 20_000;
/**
 * Above this event-loop utilization nothing is collected. A collection by itself stays below this limit in
 * the second after it starts.
 */
const LIGHT_SHARE_MAX = 0.6;
/**
 * The minimum amount of garbage worth collecting. A lightly used cluster accumulates this much in about 15
 * minutes, because V8 treats objects referenced by old-generation garbage as live, and every table that a
 * `Map` or `Set` has outgrown or cleared references its successor.
 */
const GARBAGE_BYTES_MIN = 8 * 1024 * 1024;

export interface IdleCollectorOptions {
  readonly clock: Clock;
  readonly prng: Prng;
  /** The event-loop utilization since the previous call, from 0 to 1. */
  readonly busyShare: () => number;
  /** All bytes that the garbage collector manages, live or dead, excluding the young generation. */
  readonly bytes: () => number;
  /** The part of `bytes` that is known to be in use. */
  readonly heldBytes: () => number;
  readonly collect: () => void;
}

/**
 * Starts collecting garbage whenever the process is idle after a load. Node.js by itself collects only when
 * allocation continues. Much of the garbage appears some time after the load, when the checkpoint completes
 * and releases its buffers.
 */
export function collectWhenIdle(options: IdleCollectorOptions): void {
  const { clock, prng, busyShare, bytes, heldBytes, collect } = options;
  /** The live bytes other than `heldBytes`, as measured at the last collection. */
  let otherBytes = 0;
  /**
   * `heldBytes` at the start of a collection whose result is not yet known, because buffers are freed in the
   * background.
   */
  let heldThen: number | null = null;
  /** The event-loop utilization at the previous check. */
  let share = 0;
  let intervalMs = INTERVAL_MS;
  const drawDueMs = (): number => clock.monotonicMs() + LIGHT_PAUSE_MS * (1 + prng.float());
  let dueMs = drawDueMs();
  /** Returns true if there was too little garbage to collect. */
  const check = (): boolean => {
    const then = heldThen;
    heldThen = null;
    const shareBefore = share;
    share = busyShare();
    // Skip both during and just after a load. New garbage would distort the result of the last collection,
    // and after a short pause the load would resume before a new collection could be measured.
    const mostShare = Math.max(share, shareBefore);
    if (mostShare > LIGHT_SHARE_MAX) return false;
    const all = bytes();
    const held = heldBytes();
    otherBytes = Math.min(then === null ? otherBytes : all - then, all - held);
    if (all - held - otherBytes < GARBAGE_BYTES_MIN) return true;
    if (mostShare > IDLE_SHARE_MAX && clock.monotonicMs() < dueMs) return false;
    dueMs = drawDueMs();
    collect();
    heldThen = held;
    // Reset the measurement so that the collection does not count as load.
    busyShare();
    return false;
  };
  const scheduleCheck = (): void => {
    clock.setTimer(intervalMs, () => {
      intervalMs = check() ? Math.min(2 * intervalMs, IDLE_INTERVAL_MS_MAX) : INTERVAL_MS;
      scheduleCheck();
    });
  };
  scheduleCheck();
}
