/**
 * This directory has all settings of a server process for V8's heap and glibc's allocator (`allocator.ts`). They affect the whole
 * process, so an embedded server uses none of them. See docs/adr/0016-state-off-the-heap.md.
 */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { beginCollection } from '../../base/begin-collection.ts';
import { memoryUsage } from '../../base/memory-usage.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { randomPrng } from '../../base/random-prng.ts';
import { limitSlabs } from '../../base/slabs.ts';
import { longWork } from '../../common/long-work.ts';
import { anonymousMemoryBytes } from '../../common/process-limits.ts';
import { raiseHeapLimits, sizeYoungGeneration, youngGeneration } from './heap-limits.ts';
import { collectWhenIdle } from './idle-collector.ts';
import { collectUnderPressure } from './pressure-collector.ts';

/** The heap size at which a server with little live data runs a full collection, as a share of its memory and at most. */
const UNCOLLECTED_SHARE = 1 / 4;
const UNCOLLECTED_BYTES_MAX = 256 * 1024 * 1024;
const SLAB_SHARE = 1 / 128;

let gc: (() => void) | undefined;

/** Blocks for a full collection until the dead buffers are freed, and discards optimized code. */
export function collectNow(): void {
  if (gc === undefined) {
    // On a busy machine, V8's thread frees them so late that they would count as live, and each collection would raise the next one's limit.
    setFlagsFromString('--no-concurrent-array-buffer-sweeping');
    setFlagsFromString('--expose-gc');
    gc = process.getBuiltinModule('node:vm').runInNewContext('gc') as () => void;
  }
  gc();
}

/** Makes full collections rare under load, and runs them when idle or short of memory. `bytesMax` is the server's memory. Call this once it listens. */
export function manageHeap(bytesMax: number, heldBytes: () => number): void {
  limitSlabs(SLAB_SHARE * bytesMax);
  // The objects of a write survive until its sync, so V8 would learn to allocate those of all requests in the old generation. There
  // they keep their arguments alive long after the reply, which makes each minor collection ten times as long.
  setFlagsFromString('--no-allocation-site-pretenuring');
  sizeYoungGeneration();
  const adjustLimits = raiseHeapLimits(Math.min(UNCOLLECTED_SHARE * bytesMax, UNCOLLECTED_BYTES_MAX));
  const checkPressure = collectUnderPressure({
    clock: nodeClock,
    bytesMax,
    usedBytes: anonymousMemoryBytes,
    bufferBytes: () => getHeapStatistics().external_memory,
    collect: collectNow,
  });
  longWork.beforeAllocation = checkPressure;
  longWork.onStep = () => {
    adjustLimits();
    checkPressure();
  };
  let last = performance.eventLoopUtilization();
  collectWhenIdle({
    clock: nodeClock,
    prng: randomPrng(),
    busyShare: () => {
      const before = last;
      last = performance.eventLoopUtilization();
      return performance.eventLoopUtilization(last, before).utilization;
    },
    bytes: () => {
      const { heapUsed, arrayBuffers } = memoryUsage();
      // V8 collects the young generation continuously.
      return heapUsed + arrayBuffers - youngGeneration().space_used_size;
    },
    heldBytes,
    collect: beginCollection,
  });
}
