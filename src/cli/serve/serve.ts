import { launch, type LaunchOptions, type Source } from '../../operations/serve/launch.ts';
import { containUncaught } from '../../server/integrity/uncaught.ts';
import type { RunningServer, ServerIncarnation } from '../../server/runtime/setup.ts';
import { createLogger } from '../terminal/logger.ts';
import { manageHeap } from '../memory/heap.ts';
import { die, stopOnSignals, type Running } from './process-lifecycle.ts';

type Served = Running & Pick<RunningServer, 'heldBytes' | 'memory'>;

interface LogOptions {
  readonly logLevel: string;
  readonly logFile?: string | undefined;
}

/** Runs the server of a source in this process until it receives a stop signal or fails. Resolves once it listens. */
export const serve = (source: Source, options: LogOptions & LaunchOptions): Promise<RunningServer> =>
  supervise(source.serverId, options, (incarnation) => launch(source, incarnation, options));

/** Like `serve`, for a command that has work of its own around the server's start and stop. */
export async function supervise<Server extends Served>(
  id: number | undefined,
  { logLevel, logFile }: LogOptions,
  start: (incarnation: ServerIncarnation) => Promise<Server>,
): Promise<Server> {
  const logger = await createLogger({
    ...(id !== undefined && { server: id }),
    level: logLevel,
    file: logFile,
  });
  process.on('uncaughtException', (error) => containUncaught(error) || die(logger, error));
  const runs = stopOnSignals(logger);
  const server = await start({ logger, onFatal: (error) => die(logger, error) });
  runs(server);
  manageHeap(server.memory.bytesMax, () => server.heldBytes);
  return server;
}
