import { parentPort, workerData } from 'node:worker_threads';
import { assert } from '../../base/assert.ts';
import { isSystemError, messageOf, refusedBySystem } from '../../common/errors.ts';
import { silentLogger } from '../../base/logger.ts';
import { containUncaught } from '../integrity/uncaught.ts';
import type { RunningServer } from '../runtime/setup.ts';
import { startServer } from '../runtime/start-server.ts';
import { PortConnectionStream } from './port-connection-stream.ts';
import { WorkerLogger } from './worker-logger.ts';
import { errorFields, type HostMessage, type WorkerMessage, type WorkerSetup } from './worker-messages.ts';

/*
 * The worker thread of an embedded server. It reads its sockets, writes its log and meets its deadlines even
 * while the host program blocks the main event loop.
 */

const port = parentPort;
assert(port !== null, 'runs as a worker thread');
const { config, serverId, rebuild, logs } = workerData as WorkerSetup;

const post = (message: WorkerMessage): void => port.postMessage(message);
const logger = new WorkerLogger((level, fields, message) => post({ type: 'log', level, fields, message }));

/** Exits the thread at once, so that nothing more is acknowledged. Messages already posted are still delivered. */
function fail(error: unknown): never {
  post({ type: 'failed', error: errorFields(error) });
  process.exit(1);
}

/** Reports a system error during startup, such as a port in use, as a problem that the host program must fix. */
function refuse(error: unknown): never {
  fail(isSystemError(error) ? refusedBySystem(messageOf(error), error) : error);
}

// In a worker, this handler catches only the worker's exceptions, not the host program's.
process.on('uncaughtException', (error) => containUncaught(error) || fail(error));

let server: RunningServer | null = null;

port.on('message', (message: HostMessage) => {
  switch (message.type) {
    case 'status':
      if (server !== null) post({ type: 'status', id: message.id, status: server.status() });
      return;
    case 'connect':
      PortConnectionStream.serve(message.port, (stream) => server?.accept(stream) ?? null);
      return;
    case 'logs-read':
      return logger.read(message.count);
    case 'stop':
      void stop();
  }
});

/** A server that is still starting has acknowledged nothing, so its thread exits at once. */
async function stop(): Promise<void> {
  await server?.stop();
  process.exit(0);
}

server = await startServer({
  config,
  serverId,
  rebuild,
  logger: logs ? logger : silentLogger,
  onFatal: fail,
}).catch(refuse);
post({ type: 'started' });
