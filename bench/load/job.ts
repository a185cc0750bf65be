import type { LatencySummary } from './histogram.ts';
import type { Violation } from './ledger.ts';

/** The number of client threads of each single-server kvraft system. */
export const singleServerThreads = { 'alone-0': 0, 'alone-1': 1, 'alone-2': 2 } as const;

export const systemNames = [
  'kvraft',
  'kvraft-users',
  'kvraft-etcd',
  'kvraft-redis',
  'kvraft-leases',
  'kvraft-backup',
  'kvraft-single',
  'baseline',
  'alone-0',
  'alone-1',
  'alone-2',
  'floor',
  'floor-reads',
  'etcd',
  'nats',
  'valkey',
  'valkey-async',
  'valkey-alone',
  'kvrocks',
  'memcached',
] as const;

export type SystemName = (typeof systemNames)[number];

/** The fields common to all jobs. A job is sent to the load generator process. */
interface JobBase {
  /** In a `mix`, even connections read and odd connections write. */
  readonly work: 'write' | 'read' | 'mix';
  /** Connections are assigned to these ports round-robin. */
  readonly ports: readonly number[];
  readonly connections: number;
  /** The maximum number of requests in flight per connection. */
  readonly depth: number;
  /** The size of the key space. */
  readonly keys: number;
  readonly valueBytes: number;
  readonly warmUpMs: number;
  readonly measureMs: number;
  /** Processes whose CPU time is measured. */
  readonly pids: readonly number[];
  /** A directory on the device whose writes are counted. */
  readonly folder?: string;
}

/** A connection sends its next request when a reply arrives. */
export interface ClosedLoopJob extends JobBase {
  readonly kind: 'closed';
}

/** Requests are sent on a schedule, regardless of replies. Latency counts from the scheduled time. */
export interface OpenLoopJob extends JobBase {
  readonly kind: 'open';
  /** Requests per second, for all connections combined. */
  readonly rate: number;
  /** In a `mix`, the probability that a request is a write. The default is one half. */
  readonly writeShare?: number;
  /** A request that is sent late by up to this time counts from when it is sent. The default is 0. */
  readonly graceMs?: number;
  /** Width of the intervals of the time series. */
  readonly intervalMs: number;
  /** A process to kill with SIGKILL, `afterMs` into the measurement. */
  readonly kill: { readonly pid: number; readonly afterMs: number } | null;
}

/** Accesses every `stride`-th key once, as fast as `connections` and `depth` allow. Reads verify the values. */
export interface SweepJob extends Omit<JobBase, 'warmUpMs' | 'measureMs'> {
  readonly kind: 'sweep';
  readonly stride: number;
}

export type LoadJob = ClosedLoopJob | OpenLoopJob | SweepJob;

/** One interval of a time series. */
export interface Interval {
  readonly atMs: number;
  readonly replies: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
}

export interface KillResult {
  /** The time of the kill, on the same scale as `Interval.atMs`. */
  readonly atMs: number;
  /** The time from the kill to the first acknowledgement of a later request, or null if there was none. */
  readonly toNextMs: number | null;
}

/** CPU seconds used by the threads of a process. */
export interface ThreadTimes {
  readonly mainSeconds: number;
  /** CPU seconds of the busiest thread other than the main thread. */
  readonly otherSecondsMax: number;
}

export interface LoadResult {
  /** When the measurement began, in milliseconds since 1970. */
  readonly startMs: number;
  /** The actual duration of the measurement. */
  readonly elapsedMs: number;
  readonly replies: number;
  readonly repliesPerSecond: number;
  readonly latency: LatencySummary;
  readonly writeLatency: LatencySummary;
  readonly readLatency: LatencySummary;
  /** Open loop only: how late the generator sent requests. The latency includes what exceeds `graceMs`. */
  readonly sendDelay: LatencySummary | null;
  /** Failed requests. They are tolerated only in jobs that kill a process. */
  readonly failed: number;
  readonly missing: number;
  /** CPU seconds of each of `pids`, and of the generator itself. */
  readonly cpuSeconds: readonly number[];
  readonly generatorCpuSeconds: number;
  /** The bytes written to the device of `folder`, or null if they are unknown. */
  readonly deviceBytes: number | null;
  /** Thread times of each of `pids`. */
  readonly threads: readonly ThreadTimes[];
  readonly intervals: readonly Interval[];
  readonly kill: KillResult | null;
  /** Read sweeps only: the number of keys checked, and the first violations. */
  readonly checked: number;
  readonly violations: readonly Violation[];
}
