import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8';
import type { Clock } from '../../base/clock.ts';
import { nodeClock } from '../../base/node-clock.ts';

const HEAP_CHECK_MS = 5_000;
const HEAP_CHECK_STEPS = 32;
/** V8 would let a large heap grow fourfold, which is too much for a request that keeps hundreds of megabytes alive. */
const LONG_WORK_GROWTH_PERCENT = 30;
/** Below this load, a young generation of this size grows no further. A larger one would only hold garbage. */
const LIGHT_SHARE_MAX = 0.3;
const LIGHT_YOUNG_BYTES = 6 * 1024 * 1024;
const YOUNG_GROWTH_FACTOR = 4;

export const youngGeneration = (): { readonly space_size: number; readonly space_used_size: number } =>
  getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space') ?? {
    space_size: 0,
    space_used_size: 0,
  };

/**
 * Returns a function that gives the load since its previous call, from 0 to 1. The event loop alone also looks busy while the process
 * waits for a processor, and the processor time alone while other threads compile.
 */
function loadMeter(): () => number {
  let last = { cpu: process.cpuUsage(), loop: performance.eventLoopUtilization() };
  return () => {
    const before = last;
    last = { cpu: process.cpuUsage(), loop: performance.eventLoopUtilization() };
    const { idle, active } = performance.eventLoopUtilization(last.loop, before.loop);
    const cpuMs = (last.cpu.user + last.cpu.system - before.cpu.user - before.cpu.system) / 1_000;
    return Math.min(active, cpuMs) / Math.max(idle + active, 1);
  };
}

/** The parts of the process that are used here, so that tests can replace them. */
export interface HeapOwner {
  readonly clock: Clock;
  readonly heapBytes: () => number;
  readonly youngBytes: () => number;
  readonly busyShare: () => number;
  readonly setFlag: (flag: string) => void;
}

const ownProcess = (): HeapOwner => ({
  clock: nodeClock,
  heapBytes: () => getHeapStatistics().used_heap_size,
  youngBytes: () => youngGeneration().space_size,
  busyShare: loadMeter(),
  setFlag: setFlagsFromString,
});

/**
 * Tunes V8's garbage collector for a server.
 *
 * Almost all of a server's memory is outside the JavaScript heap, but counts towards the limit that triggers a full
 * collection. V8 sets that limit to a small multiple of the few megabytes on the heap, so under load it would run five
 * useless collections per second. This function raises the multiple, and the server collects garbage when idle instead.
 * The young generation grows to full size under a heavy load, and shrinks when idle.
 *
 * Returns a function for each step of long work. Call this after startup. Once a V8 flag differs from its default, whether set here or on the command line, Node.js
 * has to compile its built-in modules without their code cache.
 */
export function raiseHeapLimits(
  uncollectedBytesMax: number,
  { clock, heapBytes, youngBytes, busyShare, setFlag }: HeapOwner = ownProcess(),
): () => void {
  let [percent, growth, steps] = [-1, 0, 0];
  const adjust = (largeHeapPercent: number): void => {
    const factor = Math.floor(uncollectedBytesMax / heapBytes());
    const wanted = factor > 1 ? 100 * (factor - 1) : largeHeapPercent;
    if (wanted !== percent) setFlag(`--heap-growing-percent=${(percent = wanted)}`);
  };
  const adjustRegularly = (): void => {
    const isEnough = busyShare() < LIGHT_SHARE_MAX && youngBytes() >= LIGHT_YOUNG_BYTES;
    const wanted = isEnough ? 1 : YOUNG_GROWTH_FACTOR;
    if (wanted !== growth) setFlag(`--semi-space-growth-factor=${(growth = wanted)}`);
    // 0 restores V8's own choice.
    adjust(0);
    clock.setTimer(HEAP_CHECK_MS, adjustRegularly);
  };
  adjustRegularly();
  return () => {
    if (++steps % HEAP_CHECK_STEPS === 0) adjust(LONG_WORK_GROWTH_PERCENT);
  };
}
