/**
 * This directory has all settings of a server process for V8's heap and glibc's allocator (`allocator.ts`). They affect the whole
 * process, so an embedded server uses none of them. See docs/adr/0016-state-off-the-heap.md.
 */
import { getHeapSpaceStatistics } from 'node:v8';
import { beginCollection } from '../../base/begin-collection.ts';
import { memoryUsage } from '../../base/memory-usage.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { raiseHeapLimits } from './heap-limits.ts';
import { collectWhenIdle } from './idle-collector.ts';

/** The size of the young generation, which V8 collects continuously. */
const youngBytes = (): number =>
  getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space')?.space_used_size ?? 0;

/** Makes full collections rare under load, and runs them when idle. Call this once the server listens. */
export function manageHeap(uncollectedBytesMax: number, heldBytes: () => number): void {
  raiseHeapLimits(uncollectedBytesMax);
  let last = performance.eventLoopUtilization();
  collectWhenIdle({
    clock: nodeClock,
    busyShare: () => {
      const before = last;
      last = performance.eventLoopUtilization();
      return performance.eventLoopUtilization(last, before).utilization;
    },
    bytes: () => {
      const { heapUsed, arrayBuffers } = memoryUsage();
      return heapUsed + arrayBuffers - youngBytes();
    },
    heldBytes,
    collect: beginCollection,
  });
}
