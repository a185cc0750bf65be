import { getHeapSpaceStatistics } from 'node:v8';
import { beginCollection } from '../base/begin-collection.ts';
import { memoryUsage } from '../base/memory-usage.ts';
import { nodeClock } from '../base/node-clock.ts';
import type { RunningServer, ServerSetup } from '../server/server.ts';
import { collectWhenIdle } from './idle-collector.ts';
import { createLogger } from './logger.ts';
import { die, stopOnSignals } from './process-lifecycle.ts';

/** What a server is given by the process that it runs in. */
export type ServerIncarnation = Pick<ServerSetup, 'logger' | 'onFatal'>;

/** Has this process be a server until it is told to stop, or the server cannot go on. */
export async function serve(
  id: number,
  logLevel: string,
  start: (life: ServerIncarnation) => Promise<RunningServer>,
): Promise<void> {
  const logger = await createLogger({ server: id, level: logLevel });
  // What is wrong with the data may show only when it is read: that ends the server like a disk that failed.
  process.on('uncaughtException', (error) => die(logger, error));
  const runs = stopOnSignals(logger);
  const server = await start({ logger, onFatal: (error) => die(logger, error) });
  runs(server);
  collectGarbage(server);
}

/** New objects, whose garbage is collected all the time. */
const youngBytes = (): number =>
  getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space')?.space_used_size ?? 0;

function collectGarbage(server: RunningServer): void {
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
