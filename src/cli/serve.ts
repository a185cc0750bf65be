import { getHeapSpaceStatistics } from 'node:v8';
import { beginCollection } from '../base/begin-collection.ts';
import { memoryUsage } from '../base/memory-usage.ts';
import { nodeClock } from '../base/node-clock.ts';
import type { RunningServer, ServerSetup } from '../server/server.ts';
import { raiseHeapLimits } from './heap-limits.ts';
import { collectWhenIdle } from './idle-collector.ts';
import { createLogger } from './logger.ts';
import { die, stopOnSignals, type Running } from './process-lifecycle.ts';

/** The logger and fatal-error handler that the process provides to its server. */
export type ServerIncarnation = Pick<ServerSetup, 'logger' | 'onFatal'>;

type Served = Running & Pick<RunningServer, 'heldBytes'>;

/** Runs a server in this process until it receives a stop signal or fails. */
export async function serve(
  id: number,
  logLevel: string,
  start: (incarnation: ServerIncarnation) => Promise<Served>,
): Promise<void> {
  const logger = await createLogger({ server: id, level: logLevel });
  // Corrupt data may be detected only when it is read. That stops the server, as a disk failure does.
  process.on('uncaughtException', (error) => die(logger, error));
  const runs = stopOnSignals(logger);
  const server = await start({ logger, onFatal: (error) => die(logger, error) });
  runs(server);
  raiseHeapLimits();
  collectGarbage(server);
}

/** The size of the young generation, which V8 collects continuously. */
const youngBytes = (): number =>
  getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space')?.space_used_size ?? 0;

function collectGarbage(server: Served): void {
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
    heldBytes: () => server.heldBytes,
    collect: beginCollection,
  });
}
