import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import type { Clock } from '../../base/clock.ts';
import { longWork } from '../../common/long-work.ts';
import { nodeClock } from '../../base/node-clock.ts';

const HEAP_CHECK_MS = 5_000;
const HEAP_CHECK_STEPS = 32;
/** V8 would let a large heap grow fourfold, which is too much for a request that keeps hundreds of megabytes alive. */
const LONG_WORK_GROWTH_PERCENT = 30;

/** The parts of the process that are used here, so that tests can replace them. */
export interface HeapOwner {
  readonly clock: Clock;
  readonly heapBytes: () => number;
  readonly setFlag: (flag: string) => void;
  readonly longWork: typeof longWork;
}

const ownProcess: HeapOwner = {
  clock: nodeClock,
  heapBytes: () => getHeapStatistics().used_heap_size,
  setFlag: setFlagsFromString,
  longWork,
};

/**
 * Tunes V8's garbage collector for a server.
 *
 * Almost all of a server's memory is outside the JavaScript heap, but counts towards the limit that triggers a full
 * collection. V8 sets that limit to a small multiple of the few megabytes on the heap, so under load it would run five
 * useless collections per second. This function raises the multiple, and the server collects garbage when idle instead.
 * The young generation grows to full size under the first load and shrinks when idle.
 *
 * Call this after startup. Once a V8 flag differs from its default, whether set here or on the command line, Node.js
 * has to compile its built-in modules without their code cache.
 */
export function raiseHeapLimits(
  uncollectedBytesMax: number,
  { clock, heapBytes, setFlag, longWork }: HeapOwner = ownProcess,
): void {
  setFlag('--semi-space-growth-factor=16');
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
  longWork.onStep = () => {
    if (++steps % HEAP_CHECK_STEPS === 0) adjust(LONG_WORK_GROWTH_PERCENT);
  };
  adjustRegularly();
}
