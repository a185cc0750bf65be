// Prints how many bytes of the JavaScript heap a request takes of three servers together, the clients and the simulated
// disks and network among them. To be run with --expose-gc and a young generation that holds it all.
import { PerformanceObserver } from 'node:perf_hooks';
import { startPattern, type Pattern } from './patterns.ts';
import { ReadView } from '#dist/service/read-view.js';
import { Service } from '#dist/service/service.js';

export interface Allocations {
  /** Bytes for each request. */
  readonly heapBytes: number;
  /** Collections that ran meanwhile and spoil the count. */
  readonly collections: number;
}

const [work = 'write', connections = '1', depth = '1', requests = '1', waste = '0'] = process.argv.slice(2);
const pattern: Pattern = {
  work: work as Pattern['work'],
  connections: Number(connections),
  depth: Number(depth),
};
const kept: unknown[] = [];

/** A fault of the code under guard, where a test asks for one: so many objects more for each operation. */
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

// Code is compiled and optimised by now, which allocates, too.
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
