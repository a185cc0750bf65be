/** The process of a server. */
import { performance } from 'node:perf_hooks';
import { memoryUsage } from '../../../base/memory-usage.ts';
import { MS_PER_S } from '../../metrics/prometheus-text.ts';
import { all, type Fields, type Metrics } from '../subsystem.ts';

export interface ProcessFields {
  readonly pid: number;
  readonly rssBytes: number;
  readonly uptimeMs: number;
  /** True in a terminating Kubernetes pod that still serves. Otherwise absent. */
  readonly isDraining?: boolean;
}

export const fields: Fields<ProcessFields> = {
  pid: { read: () => process.pid, othersSee: all },
  rssBytes: { read: () => memoryUsage().rss, othersSee: all },
  uptimeMs: { read: ({ clock, startedMs }) => Math.round(clock.monotonicMs() - startedMs), othersSee: all },
  isDraining: { read: ({ isDraining }) => isDraining?.() || undefined, othersSee: all },
};

const US_PER_S = 1_000_000;

/** The metrics have their conventional names where those exist. */
export const metrics: Metrics = (to) => {
  const { user, system } = process.cpuUsage();
  const { rss, heapUsed, external, arrayBuffers } = memoryUsage();
  const busyS = performance.eventLoopUtilization().active / MS_PER_S;
  to.counter('process_cpu_seconds_total', 'CPU time of all threads.', (user + system) / US_PER_S);
  to.gauge('process_resident_memory_bytes', 'Resident memory size.', rss);
  to.gauge('nodejs_heap_size_used_bytes', 'JavaScript heap in use.', heapUsed);
  to.gauge('nodejs_external_memory_bytes', 'Buffers, mapped files and reserved memory.', external);
  to.gauge('nodejs_array_buffers_bytes', 'Memory used by buffers.', arrayBuffers);
  to.counter('kvraft_event_loop_busy_seconds_total', 'Time that the event loop has been busy.', busyS);
};
