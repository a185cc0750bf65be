import { containUncaught } from '../../server/integrity/uncaught.ts';
import type { RunningServer, ServerIncarnation } from '../../server/runtime/server.ts';
import { createLogger } from '../terminal/logger.ts';
import { manageHeap } from '../memory/heap.ts';
import { die, stopOnSignals, type Running } from './process-lifecycle.ts';

type Served = Running & Pick<RunningServer, 'heldBytes' | 'memory'>;

/** Runs a server in this process until it receives a stop signal or fails. */
export async function serve(
  id: number,
  logLevel: string,
  start: (incarnation: ServerIncarnation) => Promise<Served>,
  logFile?: string,
): Promise<void> {
  const logger = await createLogger({ server: id, level: logLevel, file: logFile });
  process.on('uncaughtException', (error) => containUncaught(error) || die(logger, error));
  const runs = stopOnSignals(logger);
  const server = await start({ logger, onFatal: (error) => die(logger, error) });
  runs(server);
  manageHeap(server.memory.bytesMax, () => server.heldBytes);
}
