import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import type { Clock } from '../base/clock.ts';
import { nodeClock } from '../base/node-clock.ts';

/** The heap size at which a server with little live data runs a full collection. */
const HEAP_LIMIT_BYTES = 256 * 2 ** 20;
const HEAP_CHECK_MS = 5_000;

/** The parts of the process that are used here, so that tests can replace them. */
export interface HeapOwner {
  readonly clock: Clock;
  readonly heapBytes: () => number;
  readonly setFlag: (flag: string) => void;
}

const ownProcess: HeapOwner = {
  clock: nodeClock,
  heapBytes: () => getHeapStatistics().used_heap_size,
  setFlag: setFlagsFromString,
};

/**
 * Tunes V8's garbage collector for a server. This affects the whole process, so an embedded server never calls it.
 *
 * Almost all of a server's memory is outside the JavaScript heap, but counts towards the limit that triggers a full
 * collection. V8 sets that limit to a small multiple of the few megabytes on the heap, so under load it would run five
 * useless collections per second. This function raises the multiple, and the server collects garbage when idle instead.
 * The young generation grows to full size under the first load and shrinks when idle.
 *
 * Call this after startup. Once a V8 flag differs from its default, whether set here or on the command line, Node.js
 * has to compile its built-in modules without their code cache.
 */
export function raiseHeapLimits({ clock, heapBytes, setFlag }: HeapOwner = ownProcess): void {
  setFlag('--semi-space-growth-factor=16');
  const adjust = (): void => {
    const factor = Math.floor(HEAP_LIMIT_BYTES / heapBytes());
    // For a large heap this is 0, which restores V8's own choice.
    setFlag(`--heap-growing-percent=${100 * Math.max(0, factor - 1)}`);
    clock.setTimer(HEAP_CHECK_MS, adjust);
  };
  adjust();
}
