import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import type { Clock } from '../base/clock.ts';
import { nodeClock } from '../base/node-clock.ts';
import { OLD_SPACE_FLAG, OLD_SPACE_MIB, SEMI_SPACE_FLAG } from './node-flags.ts';

const HEAP_CHECK_MS = 5_000;

/** The parts of the process that are used here, so that tests can replace them. */
export interface HeapOwner {
  readonly execArgv: readonly string[];
  readonly clock: Clock;
  readonly heapBytes: () => number;
  readonly setFlag: (flag: string) => void;
}

const ownProcess: HeapOwner = {
  execArgv: process.execArgv,
  clock: nodeClock,
  heapBytes: () => getHeapStatistics().used_heap_size,
  setFlag: setFlagsFromString,
};

/**
 * Makes up for `NODE_FLAGS` in a server that was started without them and could not re-execute itself. The initial size of the old
 * generation is fixed by now. But V8 sets each later limit to a multiple of the live heap, and that factor can change. This affects
 * the whole process, so an embedded server never calls it.
 */
export function raiseHeapLimits({ execArgv, clock, heapBytes, setFlag }: HeapOwner = ownProcess): void {
  if (execArgv.includes(OLD_SPACE_FLAG)) return;
  setFlag(SEMI_SPACE_FLAG);
  const adjust = (): void => {
    const factor = Math.floor((OLD_SPACE_MIB * 2 ** 20) / heapBytes());
    // For a large heap this is 0, which restores V8's own choice.
    setFlag(`--heap-growing-percent=${100 * Math.max(0, factor - 1)}`);
    clock.setTimer(HEAP_CHECK_MS, adjust);
  };
  adjust();
}
