import { parentPort, workerData } from 'node:worker_threads';
import { assert } from '../../../base/assert.ts';
import { nodeClock } from '../../../base/node-clock.ts';
import { openTls } from '../../../common/tls/open-tls.ts';
import { ClientSockets } from './client-sockets.ts';
import { SocketSlots } from './socket-slots.ts';
import { WAKE, type ThreadSetup } from './thread-worker.ts';

/* The entry point of a client thread. When it is terminated or fails, all its sockets close. */

const port = parentPort;
assert(port !== null, 'runs as a worker thread');
const { memory, slots, thread, tls, wantsCertificate } = workerData as ThreadSetup;

const sockets = new ClientSockets({
  clock: nodeClock,
  memory,
  slots: new SocketSlots(slots, thread),
  wake: () => port.postMessage(WAKE),
  // The serving thread reads the same files and does the logging for them.
  tls: await openTls(tls),
  wantsCertificate,
});
port.on('message', () => sockets.woken());
