import { constants, PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8';
import type { Clock } from '../../base/clock.ts';
import { nodeClock } from '../../base/node-clock.ts';

const HEAP_CHECK_MS = 5_000;
const HEAP_CHECK_STEPS = 32;
/** V8 would let a large heap grow fourfold, which is too much for a request that keeps hundreds of megabytes alive. */
const LONG_WORK_GROWTH_PERCENT = 30;
/** Beyond this size, the young generation grows only while it is collected more often. A larger one would only hold garbage. */
const LIGHT_YOUNG_BYTES = 6 * 1024 * 1024;
const BUSY_SCAVENGE_INTERVAL_MS = 250;
const GROWTH_FACTORS = { small: 2, busy: 16, enough: 1 };
/** The number of collections over which the interval is averaged. */
const SCAVENGES_AVERAGED = 4;

export const youngGeneration = (): { readonly space_size: number; readonly space_used_size: number } =>
  getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space') ?? {
    space_size: 0,
    space_used_size: 0,
  };

function onScavenge(listener: () => void): void {
  new PerformanceObserver((list) => {
    for (const { detail } of list.getEntries() as { detail?: { kind: number; flags: number } }[])
      if (detail?.kind === constants.NODE_PERFORMANCE_GC_MINOR) listener();
  }).observe({ type: 'gc' });
}

/** The parts of the process that are used here, so that tests can replace them. */
export interface HeapOwner {
  readonly clock: Clock;
  readonly heapBytes: () => number;
  readonly youngBytes: () => number;
  /** Registers a listener for collections of the young generation. */
  readonly onScavenge: (listener: () => void) => void;
  readonly setFlag: (flag: string) => void;
}

const ownProcess: HeapOwner = {
  clock: nodeClock,
  heapBytes: () => getHeapStatistics().used_heap_size,
  youngBytes: () => youngGeneration().space_size,
  onScavenge,
  setFlag: setFlagsFromString,
};

/** Lets the young generation grow to full size under a heavy load, and keeps it small under a light one. V8 shrinks it when idle. */
export function sizeYoungGeneration(owner: HeapOwner = ownProcess): void {
  const timesMs: number[] = [];
  let growth = 0;
  owner.onScavenge(() => {
    const nowMs = owner.clock.monotonicMs();
    const sinceMs = timesMs.push(nowMs) > SCAVENGES_AVERAGED ? timesMs.shift() : undefined;
    const isBusy = sinceMs !== undefined && nowMs - sinceMs < SCAVENGES_AVERAGED * BUSY_SCAVENGE_INTERVAL_MS;
    const { small, busy, enough } = GROWTH_FACTORS;
    const wanted = owner.youngBytes() < LIGHT_YOUNG_BYTES ? small : isBusy ? busy : enough;
    if (wanted !== growth) owner.setFlag(`--semi-space-growth-factor=${(growth = wanted)}`);
  });
}

/**
 * Tunes V8's garbage collector for a server.
 *
 * Almost all of a server's memory is outside the JavaScript heap, but counts towards the limit that triggers a full
 * collection. V8 sets that limit to a small multiple of the few megabytes on the heap, so under load it would run five
 * useless collections per second. This function raises the multiple, and the server collects garbage when idle instead.
 *
 * Returns a function for each step of long work. Call this after startup. Once a V8 flag differs from its default, whether
 * set here or on the command line, Node.js has to compile its built-in modules without their code cache.
 */
export function raiseHeapLimits(
  uncollectedBytesMax: number,
  { clock, heapBytes, setFlag }: HeapOwner = ownProcess,
): () => void {
  let [percent, steps] = [-1, 0];
  const adjust = (largeHeapPercent: number): void => {
    const factor = Math.floor(uncollectedBytesMax / heapBytes());
    const wanted = factor > 1 ? 100 * (factor - 1) : largeHeapPercent;
    if (wanted !== percent) setFlag(`--heap-growing-percent=${(percent = wanted)}`);
  };
  const adjustRegularly = (): void => {
    // 0 restores V8's own choice.
    adjust(0);
    clock.setTimer(HEAP_CHECK_MS, adjustRegularly);
  };
  adjustRegularly();
  return () => {
    if (++steps % HEAP_CHECK_STEPS === 0) adjust(LONG_WORK_GROWTH_PERCENT);
  };
}

/** For a process with little live data, whose memory matters more than its speed. Call this after startup, like `raiseHeapLimits`. */
export function keepHeapSmall(): void {
  setFlagsFromString(`--semi-space-growth-factor=${GROWTH_FACTORS.enough}`);
  setFlagsFromString('--optimize-for-size');
}
