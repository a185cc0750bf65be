// Prints the JavaScript heap bytes that a request allocates on three servers, including the clients and the
// simulated disks and network. Run it with --expose-gc and a young generation large enough to avoid
// collections.
import { PerformanceObserver } from 'node:perf_hooks';
import { startPattern, type Pattern } from './patterns.ts';
import { ReadView } from '#dist/server/service/read-view.js';
import { Service } from '#dist/server/service/service.js';

export interface Allocations {
  /** Bytes per request. */
  readonly heapBytes: number;
  /** Garbage collections during the measurement. Any collection invalidates it. */
  readonly collections: number;
}

const [work = 'write', connections = '1', depth = '1', requests = '1', waste = '0'] = process.argv.slice(2);
const pattern: Pattern = {
  work: work as Pattern['work'],
  connections: Number(connections),
  depth: Number(depth),
};
const kept: unknown[] = [];

/** Simulates a regression by allocating `waste` extra objects per operation. */
function squander(what: unknown): void {
  for (let i = 0; i < Number(waste); i++) kept.push({ what, i });
}

if (Number(waste) > 0) {
  // oxlint-disable-next-line typescript/unbound-method -- called with the objects that they belong to
  const [{ write }, { get }] = [Service.prototype, ReadView.prototype];
  Service.prototype.write = function wasting(ops, ...rest) {
    for (const op of ops) squander(op);
    write.call(this, ops, ...rest);
  };
  ReadView.prototype.get = function wasting(key) {
    squander(key);
    return get.call(this, key);
  };
}

const cluster = startPattern(pattern);
let lastCollectionMs = 0;
const observer = new PerformanceObserver((list) => {
  for (const { startTime } of list.getEntries()) lastCollectionMs = startTime;
});
observer.observe({ entryTypes: ['gc'] });

// Warm up first, because compiling and optimizing also allocate.
cluster.runFor(Number(requests));
const collect = globalThis.gc;
if (collect === undefined) throw new Error('node must be started with --expose-gc');
collect();
const start = cluster.replies;
const startMs = performance.now();
const before = process.memoryUsage().heapUsed;
cluster.runFor(Number(requests));
const heapBytes = (process.memoryUsage().heapUsed - before) / (cluster.replies - start);
const endMs = performance.now();
setImmediate(() => {
  const collections = lastCollectionMs > startMs && lastCollectionMs < endMs ? 1 : 0;
  console.log(JSON.stringify({ heapBytes, collections } satisfies Allocations));
});
